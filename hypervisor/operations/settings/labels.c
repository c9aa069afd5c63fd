// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/settings/labels.h"

#include <string.h>
#include <strings.h>

#include "base/cleanup.h"
#include "base/host/node_name.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/vm_presence.h"
#include "hypervisor/manage/cluster/autostart.h"
#include "hypervisor/manage/ha/protection.h"
#include "hypervisor/operations/change.h"
#include "hypervisor/vm/catalog/vm_uses.h"
#include "hypervisor/vm/files/revision.h"
#include "hypervisor/vm/status/run_record.h"

enum { AUTOSTART_ORDER = 100 };

// --- folder and tags -----------------------------------------------------------------------------

void labels_wish_release(struct labels_wish *wish)
{
    paths_deinit(&wish->removed);
}

static bool apply(const struct labels_wish *wish, struct vm_labels *labels, struct text *why)
{
    if (wish->has_folder)
        text_copy(labels->folder, sizeof(labels->folder), wish->added.folder);
    for (size_t i = 0; i < wish->removed.count; i++)
        vm_labels_remove_tag(labels, wish->removed.each[i]);
    for (unsigned i = 0; i < wish->added.tag_count; i++) {
        if (!vm_labels_add_tag(labels, wish->added.tags[i], why))
            return false;
    }
    return true;
}

bool labels_change(const struct vm *vm, const struct labels_wish *wish, struct vm_labels *labels,
                   struct text *why)
{
    CLEANUP_CLOSE int lock = vm_labels_lock(vm, why);
    return lock >= 0 && vm_labels_read(vm, labels, why) && apply(wish, labels, why) &&
           vm_labels_write(vm, labels, why);
}

bool labels_begin(const char *partial, const struct labels_wish *wish, struct text *why)
{
    struct vm vm;
    struct vm_labels labels;
    if (!vm_load(&vm, partial, why))
        return false;
    bool is_done = vm_labels_read(&vm, &labels, why);
    struct vm_labels before = labels;
    labels.is_template = labels.has_delete_protection = false;
    memset(&labels.autostart, 0, sizeof(labels.autostart));
    is_done = is_done && apply(wish, &labels, why) &&
              (memcmp(&before, &labels, sizeof(labels)) == 0 || vm_labels_write(&vm, &labels, why));
    vm_unload(&vm);
    return is_done;
}

// --- template and deletion protection ------------------------------------------------------------

// Pacemaker would fail to start it on one host after the other. Only the VM's own role counts,
// because a stop of the whole cluster ends again.
static bool check_stays_off(const struct vm *vm, bool skips_ha, struct text *why)
{
    CLEANUP_PROTECTION struct protection protection = {.resource = NULL};
    if (!skips_ha && !protection_open(&protection, vm, why))
        return false;
    if (protection.resource == NULL)
        return true;
    const char *role = cib_get(protection.resource, CIB_META, "target-role");
    if (role != NULL && strcasecmp(role, "Stopped") == 0)
        return true;
    text_fail(why, CODE_VM_RUNNING, "Pacemaker is to start %s again; run `lunvm stop %s` first",
              vm->name, vm->name);
    return false;
}

// The VM's lock keeps it from being started meanwhile. Another VM that has one of its disks would
// go on changing the template.
bool labels_set_template(struct vm *vm, bool is_on, bool skips_ha, struct text *why)
{
    CHANGE_SCOPE(vm);
    struct vm_labels labels;
    CLEANUP_CLOSE int lock = vm_labels_lock(vm, why);
    if (lock < 0 || !vm_labels_read(vm, &labels, why))
        return false;
    if (labels.is_template == is_on)
        return true;
    if (is_on && (!vm_presence_take_stopped(vm, why) || !check_stays_off(vm, skips_ha, why) ||
                  !vm_uses_check_unshared(vm, why)))
        return false;
    const char *outside = is_on ? vm_find_outside_disk(vm) : NULL;
    if (outside != NULL) {
        text_fail(why, CODE_DISK_OUTSIDE,
                  "a template must hold all its disks; move %s into the VM's directory with "
                  "`lunvm disk move`",
                  outside);
        return false;
    }
    labels.is_template = is_on;
    return vm_labels_write(vm, &labels, why);
}

bool labels_set_delete_protection(const struct vm *vm, bool is_on, struct text *why)
{
    struct vm_labels labels;
    CLEANUP_CLOSE int lock = vm_labels_lock(vm, why);
    if (lock < 0 || !vm_labels_read(vm, &labels, why))
        return false;
    bool changes = labels.has_delete_protection != is_on;
    labels.has_delete_protection = is_on;
    return !changes || vm_labels_write(vm, &labels, why);
}

// --- start at boot -------------------------------------------------------------------------------

static bool check_can_start(const struct vm *vm, struct text *why)
{
    if (vm->origin.is_user_writable)
        text_fail(why, CODE_ACCESS,
                  "%s cannot start at boot, because a user other than root can change its "
                  "directory or its vm.json",
                  vm->name);
    else
        return vm_check_no_template(vm, why);
    return false;
}

static void say_who_starts(const struct vm *vm, const struct vm_autostart *setting,
                           const struct remarks *remarks)
{
    char host[HOST_NAME_MAX + 1];
    autostart_find_host(vm, setting, host);
    if (run_record_is_protected(vm))
        remark_problem(remarks,
                       "this has no effect while HA protects %s; see `lunvm ha set --at-boot`",
                       vm->name);
    else
        remark_note(remarks,
                    "%s starts when the host boots on which it has last run; now that is %s.",
                    vm->name, host);
}

bool labels_set_autostart(const struct vm *vm, const struct autostart_wish *wish,
                          const struct remarks *remarks, struct text *why)
{
    struct vm_labels labels;
    struct vm_autostart *setting = &labels.autostart;
    CLEANUP_CLOSE int lock =
        !wish->is_on || check_can_start(vm, why) ? vm_labels_lock(vm, why) : -1;
    if (lock < 0 || !vm_labels_read(vm, &labels, why))
        return false;
    if (!wish->is_on) {
        *setting = (struct vm_autostart){.is_on = false};
        return vm_labels_write(vm, &labels, why);
    }
    if (!setting->is_on)
        *setting = (struct vm_autostart){.is_on = true, .order = AUTOSTART_ORDER};
    if (wish->has_order)
        setting->order = (unsigned)wish->order;
    if (wish->has_delay)
        setting->delay_ms = wish->delay_ms;
    text_copy(setting->vm, sizeof(setting->vm), vm->id);
    node_name_own(setting->host);
    if (!vm_labels_write(vm, &labels, why))
        return false;
    say_who_starts(vm, setting, remarks);
    return true;
}

// --- notes ---------------------------------------------------------------------------------------

bool notes_replace(const struct vm *vm, const struct vm_notes *notes, const char *revision,
                   struct text *why)
{
    struct vm_notes stored;
    CLEANUP_CLOSE int lock = -1;
    return revision_lock(revision, vm, &lock, why) &&
           (revision == NULL || (vm_notes_read(vm, &stored, why) &&
                                 revision_check(revision, revision_of_text(stored.text),
                                                "the notes", vm->name, why))) &&
           vm_notes_write(vm, notes, why);
}
