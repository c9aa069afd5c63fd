// SPDX-License-Identifier: Apache-2.0
// A clone of a machine: its directory's files share their blocks with the other's, as of one
// moment, also while that runs; then it is as if that one's power had failed. A linked one gets the
// other's state, too.
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/text.h"
#include "fs/protocol/command_event.h"
#include "hypervisor/link/moving/linked_clone.h"
#include "hypervisor/operations/hold.h"
#include "hypervisor/storage/import/warm_record.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/tool/tool_cloud_init.h"
#include "hypervisor/tool/tool_engine.h"
#include "hypervisor/tool/tool_firmware.h"
#include "hypervisor/vm/catalog/clone_snapshot.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "hypervisor/vm/catalog/vm_disks.h"
#include "hypervisor/vm/files/label_options.h"
#include "hypervisor/vm/files/vm_pending.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/program.h"
#include "hypervisor/vm/vm.h"
#include "hypervisor/vm/vm_access.h"
#include "hypervisor/vm/vm_uuid.h"

static bool share(const char *from, const char *to, struct text *why)
{
    const char *const arguments[] = {"lunfs", "clone", from, to, NULL};
    TEXT(said, PATH_MAX); // its warning about MAC addresses does not apply: the clone gets new ones
    bool is_done = program_run_quietly(arguments, &said);
    if (!is_done)
        text_fail(why, said.code, "%s: cannot be cloned: %s", from, said.bytes);
    return is_done;
}

// What a path of the clone's description means in the original's directory, if root may use that.
static bool find_original(const struct vm *original, const struct vm *clone, const char *named,
                          char path[VM_PATH_BYTES], struct text *why)
{
    if (vm_inside(clone, named) != NULL)
        vm_path(original, vm_inside(clone, named), path);
    else
        text_copy(path, VM_PATH_BYTES, named);
    return vm_access_check(original, path, why) != VM_ACCESS_DENIED;
}

static bool make_private(const struct vm *clone, const char *name, struct text *why)
{
    CLEANUP_CLOSE int file = vm_open(clone, name, O_RDONLY, 0);
    if (file >= 0 && fchmod(file, 0600) == 0)
        return true;
    text_fail(why, code_of_errno(errno), "%s/%s: %s", clone->directory, name,
              path_beneath_error_text(-errno));
    return false;
}

static bool check_boot_file(const struct vm *original, const struct vm *clone, const char *file,
                            struct text *why)
{
    char path[VM_PATH_BYTES];
    return find_original(original, clone, file, path, why) && vm_access_grant(clone, file, why) &&
           vm_access_check(clone, file, why) != VM_ACCESS_DENIED;
}

static bool check_boot_files(const struct vm *original, const struct vm *clone, struct text *why)
{
    const struct boot_options *boot = &clone->machine.boot;
    const char *const boot_files[] = {boot->kernel, boot->initrd, boot->firmware,
                                      clone->machine.cdroms[0].file, clone->machine.cdroms[1].file};
    char pending[VM_PATH_BYTES];
    for (size_t i = 0; i < sizeof(boot_files) / sizeof(boot_files[0]); i++) {
        if (boot_files[i] != NULL && !check_boot_file(original, clone, boot_files[i], why))
            return false;
    }
    for (const char *const *member = vm_file_members; *member != NULL; member++) {
        if (vm_pending_find_file(clone, *member, pending) &&
            !check_boot_file(original, clone, pending, why))
            return false;
    }
    return true;
}

static bool take_in_disks(const struct vm *original, struct vm *clone, struct text *why)
{
    char path[VM_PATH_BYTES], real[PATH_MAX];
    for (unsigned i = 0; i < clone->disk_count; i++) {
        if (!find_original(original, clone, clone->disks[i], path, why))
            return false;
        vm_forget(clone, clone->disks[i]);
        if (!vm_holds(original, path) || path_named_resolve(path, R_OK, real) != 0 ||
            vm_inside(original, real) == NULL) {
            text_fail(why, CODE_DISK_OUTSIDE,
                      "%s: cannot be cloned: it is missing, or not a file on a volume", path);
            return false;
        }
        clone->disks[i] = vm_keep(clone, vm_inside(original, real));
        if (!make_private(clone, clone->disks[i], why))
            return false;
    }
    return true;
}

struct wish {
    const struct cli_call *call;
    const struct vm *vm;
    bool is_linked;
    const char *target;                       // of a clone that is not linked,
    const struct cloud_init_wish *cloud_init; // as this
    const char *snapshot;                     // NULL: the directory is all that the VM owns
};

static bool make_disks_private(const struct vm *clone, struct text *why)
{
    bool is_done = true;
    for (unsigned i = 0; i < clone->disk_count && is_done; i++)
        is_done = make_private(clone, vm_inside(clone, clone->disks[i]) ?: "", why);
    return is_done;
}

// Its guest would go on with the original's addresses.
static void fit_for_link(struct vm *clone)
{
    clone->machine.card_count = 0;
    if (clone->machine.pages == GUEST_PAGES_HUGETLB)
        clone->machine.pages = GUEST_PAGES_THP;
}

static bool fill(void *context, const char *partial, struct text *why)
{
    static struct vm clone;
    const struct wish *wish = context;
    const struct vm *vm = wish->vm;
    char source[VM_PATH_BYTES];
    if (wish->snapshot != NULL)
        snapshot_path(vm, wish->snapshot, "", source);
    if (!share(wish->snapshot != NULL ? source : vm->directory, partial, why) ||
        !vm_load(&clone, partial, why))
        return false;
    vm_remove_file(&clone, VM_LOCK);
    vm_remove_file(&clone, VM_STATE);   // it knows the other's disks
    vm_remove_file(&clone, VM_SERIALS); // its disks are new ones
    vm_remove_file(&clone, VM_GENERATION);
    vm_remove_file(&clone, VM_SNAPSHOT_TREE);
    vm_remove_file(&clone, VM_TOLERANCE);
    vm_remove_file(&clone, WARM_ORIGIN_STEM ".json"); // no import has made the clone
    memset(clone.machine.former_cards, 0, sizeof(clone.machine.former_cards));
    vm_uuid_renew(&clone.machine.hardware);
    clone.machine.hardware.passed_count = 0; // a device is for one VM
    vm_pending_drop(&clone, "uuid");
    vm_pending_drop(&clone, "passthrough");
    vm_pending_drop(&clone, PENDING_CLOUD_INIT); // it has the original's host name and addresses
    vm_remove_file(&clone, VM_PENDING_USER_DATA);
    *clone.pending_problem = '\0';
    if (wish->is_linked)
        fit_for_link(&clone);
    // The copy is checked, because the original may have changed since it was loaded.
    clone.origin.is_user_writable |= vm->origin.is_user_writable;
    bool is_done =
        check_boot_files(vm, &clone, why) &&
        (wish->snapshot != NULL ? make_disks_private(&clone, why) : take_in_disks(vm, &clone, why));
    vm_remove_file(&clone, VM_DISK_LIST);
    for (unsigned i = 0; i < clone.machine.card_count && is_done; i++) {
        struct card_options *card = &clone.machine.cards[i];
        is_done = tool_choose_mac(card->mac) && vm_access_check_bridge(vm, card, why) &&
                  vm_access_grant_bridge(&clone, card, why);
    }
    // A linked clone continues with the disks as they are.
    if (is_done && !wish->is_linked)
        is_done = cloud_init_clone(wish->cloud_init, &clone, wish->target, &tool_remarks, why);
    is_done =
        is_done && vm_save(&clone, partial, why) && label_options_begin(wish->call, partial, why);
    vm_unload(&clone);
    return is_done;
}

// A snapshot has all that the VM owns, as of one moment, and nothing else.
static int make(struct wish *wish, const char *target)
{
    struct clone_snapshot snapshot;
    SNAPSHOT_ORDER(order);
    TEXT(why, 2 * PATH_MAX);
    clone_snapshot_sweep(wish->vm);
    clone_snapshot_choose_name(&snapshot);
    if (!snapshot_order_make(&order, wish->vm, snapshot.name, &why))
        return tool_fail_why(CODE_STORAGE, &why);
    if (order.is_plain || vm_disks_find_foreign(wish->vm) != NULL)
        return tool_make_machine(target, fill, wish);
    if (!snapshot_prepare(wish->vm, snapshot.name, &why) ||
        !clone_snapshot_begin(&snapshot, wish->vm, &why))
        return tool_fail_why(CODE_STORAGE, &why);
    snapshot_prepare_maps(wish->vm);
    wish->snapshot = snapshot.name;
    int status = hold_run_snapshot(wish->vm, &order, &why) ? tool_make_machine(target, fill, wish)
                                                           : tool_fail_why(CODE_STORAGE, &why);
    wish->snapshot = NULL;
    clone_snapshot_end(&snapshot, wish->vm);
    return status;
}

static int link_to(struct linked_original *original, const char *target, struct text *why)
{
    static struct vm clone;
    if (!vm_load(&clone, target, why))
        return tool_fail_why(CODE_STORAGE, why);
    bool is_made = vm_take(&clone, why) && linked_clone_make(original, &clone);
    vm_unload(&clone);
    return is_made ? TOOL_EXIT_OK
                   : tool_fail(code_or(why, CODE_STORAGE), "%s; %s was created with the disks only",
                               why->bytes, target);
}

static int clone_linked(struct vm *vm, const struct cli_call *call, const char *target)
{
    static struct linked_original original;
    TEXT(why, PATH_MAX + 300);
    if (tool_engine_require(vm, ENGINE_LINKED_CLONES) != TOOL_EXIT_OK)
        return TOOL_EXIT_FAILURE;
    if (!vm_is_saved(vm))
        return tool_fail(
            CODE_VM_NOT_SAVED,
            "%s: a linked clone needs a saved VM; run `lunvm save` while the VM is running",
            vm->name);
    int status = vm_take_in_turn(vm, &why) && linked_original_open(&original, vm, &why)
                     ? make(&(struct wish){.call = call, .vm = vm, .is_linked = true}, target)
                     : tool_fail_why(CODE_STORAGE, &why);
    if (status == TOOL_EXIT_OK)
        status = link_to(&original, target, &why);
    linked_original_close(&original);
    return status;
}

static int clone_with(struct vm *vm, const struct tool_options *options,
                      const struct cloud_init_wish *cloud_init)
{
    TEXT(why, PATH_MAX + 200);
    if (!machine_directory_check_unreserved(options->second, &why))
        return tool_fail_why(CODE_EXISTS, &why);
    if (tool_is_given(options, "linked") && cloud_init->changes != NULL)
        return tool_refuse("a linked clone does not boot, so cloud-init cannot configure it");
    if (tool_is_given(options, "linked"))
        return clone_linked(vm, options->call, options->second);
    CLEANUP_CLOSE int state = snapshot_lock_state(vm, false);
    if (state >= 0 && !vm_reload(vm, &why))
        return tool_fail_why(CODE_STORAGE, &why);
    firmware_flush(vm, &tool_remarks);
    return make(&(struct wish){options->call, vm, false, options->second, cloud_init, NULL},
                options->second);
}

static int clone_it(struct vm *vm, const struct tool_options *options)
{
    CLOUD_INIT_WISH(cloud_init);
    TEXT(why, PATH_MAX + 200);
    // Also if it fails: all who share a template see its events, but not each other's VMs.
    command_event_note_vm(options->second);
    if (!label_options_check(options->call, &why) ||
        !tool_cloud_init_parse(&cloud_init, options->call, &why))
        return tool_refuse("%s", why.bytes);
    int status = clone_with(vm, options, &cloud_init);
    cloud_init_release(&cloud_init);
    return status;
}

static int run_clone(const struct cli_call *call)
{
    return tool_on_vm(call, clone_it);
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_option clone_options[] = {
    {.name = "linked",
     .help = "Clone a saved VM with its memory; restored clones share the pages that they do not "
             "change, and have no NICs"},
    {0},
};

const struct cli_command tool_clone_command = {
    .name = "clone",
    .operands = "NAME NEW",
    .summary = "Create a VM that shares its disk blocks with another",
    .notes = "Without --linked the original may be running; the clone then boots as after a power "
             "failure.",
    .examples = "lunvm clone template web\n"
                "lunvm clone template test1 --linked && lunvm restore test1\n",
    .options = {clone_options, label_options, tool_cloud_init_options, tool_outcome_options},
    .run = run_clone,
};
