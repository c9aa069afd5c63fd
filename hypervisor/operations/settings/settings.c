// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/settings/settings.h"

#include <strings.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/vm_presence.h"
#include "hypervisor/manage/tolerance/standby.h"
#include "hypervisor/operations/boot/pending.h"
#include "hypervisor/operations/change.h"
#include "hypervisor/operations/devices/cdrom.h"
#include "hypervisor/vm/files/revision.h"
#include "hypervisor/vm/files/vm_changes.h"
#include "hypervisor/vm/files/vm_pending.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/nvram/uefi_files.h"
#include "hypervisor/vm/vm_access.h"

enum { WHY_BYTES = 2 * PATH_MAX };

// --- files ---------------------------------------------------------------------------------------

// `present` is NULL, or the VM as it runs, whose files must stay.
static bool take_boot_files(struct vm *vm, const struct vm *present,
                            const struct settings_wish *wish, struct text *why)
{
    const struct boot_options *wanted = &wish->machine.boot;
    struct boot_options *boot = &vm->machine.boot;
    const struct {
        const char *member, *from, **name;
    } files[] = {
        {"kernel", wanted->kernel, &boot->kernel},
        {"firmware", vm->machine.hardware.uefi == HARDWARE_UEFI_OFF ? wanted->firmware : NULL,
         &boot->firmware},
        {"initrd", wanted->initrd, &boot->initrd},
    };
    for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
        const char *name =
            present != NULL ? vm_pending_name_file(present, files[i].member) : files[i].member;
        if (files[i].from == NULL)
            continue;
        if (!machine_file_take_in(vm->directory, files[i].from, name, why))
            return false;
        *files[i].name = name;
    }
    return true;
}

static bool insert_media(struct vm *vm, const struct settings_wish *wish, struct text *why)
{
    for (unsigned i = 0; i < MACHINE_CDROMS_MAX; i++) {
        if (wish->has[SETTINGS_CDROM + i] &&
            !cdrom_insert(vm, i, wish->machine.cdroms[i].file, why))
            return false;
    }
    return true;
}

// --- what is asked -------------------------------------------------------------------------------

static bool has_firmware_action(const struct settings_wish *wish)
{
    return wish->firmware.resets_uefi || wish->firmware.resets_tpm ||
           wish->firmware.updates_certificates;
}

// Whether it does more than withdraw what is pending.
static bool has_settings(const struct settings_wish *wish)
{
    return !memory_is_zero(wish->has, sizeof(wish->has)) || wish->value_count > 0 ||
           has_firmware_action(wish) || wish->cloud_init.changes != NULL;
}

// Whether a running VM takes all of it at once.
static bool is_all_live(const struct vm *vm, const struct settings_wish *wish)
{
    bool is_live = !has_firmware_action(wish) && wish->cloud_init.changes == NULL;
    for (enum settings_field field = 0; field < SETTINGS_FIELDS; field++)
        is_live &= !wish->has[field] || field == SETTINGS_ON_HOST_SHUTDOWN ||
                   (field == SETTINGS_VCPUS && vm->machine.hardware.vcpus_max != 0);
    for (unsigned i = 0; i < wish->value_count; i++)
        is_live &= vm_change_is_live(wish->values[i].setting->member);
    return is_live && (has_settings(wish) || wish->withdrawn.count > 0);
}

static bool withdraw(struct vm *vm, const struct settings_wish *wish, struct text *why)
{
    CLEANUP_JSON struct json_object *pending = json_object_get(vm->pending);
    for (size_t i = 0; i < wish->withdrawn.count; i++) {
        const char *name = wish->withdrawn.each[i];
        // One change may take another with it, or be named twice.
        struct vm trial = {.pending = json_object_get(pending)};
        bool is_pending = vm_pending_withdraw(&trial, name);
        vm_pending_replace(&trial, NULL);
        if (!is_pending && strcasecmp(name, "all") != 0) {
            text_fail(why, CODE_SETTING,
                      "%s: no change of '%.60s' is pending; `lunvm show` lists them", vm->name,
                      name);
            return false;
        }
        if (is_pending)
            vm_pending_withdraw(vm, name);
        else
            vm_pending_replace(vm, NULL);
    }
    return true;
}

// The wish takes the place of what was pending for the same settings.
static void supersede(struct vm *vm, const struct settings_wish *wish)
{
    for (enum settings_field field = 0; field < SETTINGS_FIELDS; field++) {
        if (wish->has[field])
            vm_pending_withdraw(vm, settings_field_names[field]);
    }
    for (unsigned i = 0; i < wish->value_count; i++)
        vm_pending_withdraw(vm, wish->values[i].setting->option);
}

static bool load_next(struct vm *next, const struct vm *vm, struct text *why)
{
    TEXT(problem, WHY_BYTES);
    bool is_loaded = vm_pending_next(next, vm, &problem);
    if (!is_loaded)
        text_fail(why, CODE_DESCRIPTION,
                  "%s: its pending changes are invalid: %s; withdraw them with --cancel-pending",
                  vm->name, problem.bytes);
    return is_loaded;
}

// --- a VM that keeps its hardware ----------------------------------------------------------------

// The medium of a drive that stays is changed at once.
static bool keeps_drive(const struct vm *vm, const struct settings_wish *wish, unsigned drive)
{
    return wish->has[SETTINGS_CDROM + drive] && wish->machine.cdroms[drive].is_present &&
           vm->machine.cdroms[drive].is_present;
}

// A grant lasts only while the description has the path or device (vm_access.h).
static bool check_grants(const struct vm *vm, const struct vm *next, struct text *why)
{
    CLEANUP_JSON struct json_object *changes = vm_changes_between(vm, next, false);
    if (!vm->origin.is_user_writable ||
        (*json_text(changes, "passthrough") == '\0' && *json_text(changes, "cdrom") != '/' &&
         *json_text(changes, "second_cdrom") != '/'))
        return true;
    text_fail(why, CODE_PERMISSION,
              "%s: a user can change this VM's description, so a device or a CD image outside its "
              "directory cannot be pending; stop the VM first",
              vm->name);
    return false;
}

static bool postpone_firmware(struct vm *next, struct firmware_wish wish, struct text *why)
{
    const struct hardware *hardware = &next->machine.hardware;
    bool has_code = wish.code != NULL && hardware->uefi != HARDWARE_UEFI_OFF;
    const struct {
        const char *member;
        bool is_wanted;
    } actions[] = {{PENDING_UEFI_CODE, has_code},
                   {PENDING_RESET_UEFI, wish.resets_uefi},
                   {PENDING_RESET_TPM, wish.resets_tpm},
                   {PENDING_CERTIFICATES, wish.updates_certificates}};
    if (!firmware_check(next, wish, why) ||
        (has_code &&
         (uefi_choose_code(hardware, wish.code, why) == NULL ||
          !machine_file_take_in(next->directory, wish.code, VM_PENDING_UEFI_CODE, why))))
        return false;
    for (size_t i = 0; i < sizeof(actions) / sizeof(actions[0]); i++) {
        if (actions[i].is_wanted)
            vm_pending_set(next, actions[i].member, json_object_new_boolean(true));
    }
    return true;
}

// Copies the files that the next boot needs, and adds its actions.
static bool postpone(struct vm *next, const struct vm *vm, const struct settings_wish *wish,
                     struct text *why)
{
    for (unsigned i = 0; i < MACHINE_CDROMS_MAX; i++) {
        if (keeps_drive(vm, wish, i))
            next->machine.cdroms[i].file = vm->machine.cdroms[i].file;
        else if (wish->has[SETTINGS_CDROM + i] &&
                 !cdrom_insert(next, i, wish->machine.cdroms[i].file, why))
            return false;
    }
    return check_grants(vm, next, why) && cloud_init_postpone(&wish->cloud_init, next, why) &&
           postpone_firmware(next, wish->firmware, why) && take_boot_files(next, vm, wish, why);
}

// The next boot must not end the fault tolerance unnoticed.
static bool suits_standby(const struct vm *vm, const struct vm *next,
                          const struct settings_wish *wish, struct text *why)
{
    TEXT(obstacle, WHY_BYTES);
    if ((keeps_drive(vm, wish, 0) || keeps_drive(vm, wish, 1)) &&
        !standby_check_none(vm, "change a CD", why))
        return false;
    if (!has_settings(wish) || standby_check_vm(next, &obstacle))
        return true;
    text_fail(why, CODE_HAS_STANDBY,
              "%s could have no standby after its next boot: %s; run `lunvm ft disable` first",
              vm->name, obstacle.bytes);
    return false;
}

// `changed` becomes `vm` with what applies at once, and with the rest pending.
static bool work_out(struct vm *changed, const struct vm *vm, const struct settings_wish *wish,
                     const struct remarks *remarks, struct text *why)
{
    struct vm next;
    if (!withdraw(changed, wish, why) || !load_next(&next, changed, why))
        return false;
    const struct hardware before = next.machine.hardware;
    TEXT(ignored, 1); // the failure is the answer
    bool has_standby = change_is_live(vm) && !standby_check_none(vm, "change", &ignored);
    bool may_add_memory = change_is_live(vm) && !has_standby && wish->has[SETTINGS_MEMORY];
    bool is_done = settings_alter(&next, wish, remarks, why) &&
                   (!has_standby || suits_standby(vm, &next, wish, why)) &&
                   postpone(&next, vm, wish, why) &&
                   vm_pending_aim_at(changed, &next, may_add_memory, why);
    if (is_done)
        settings_warn_of_board(&next, &before, true, remarks);
    if (is_done && (settings_wish_has(wish, "uefi") || settings_wish_has(wish, "disk_bus")))
        firmware_warn_of_bus(&next, remarks);
    vm_unload(&next);
    return is_done;
}

static bool add_vcpus(const struct vm *vm, unsigned count, struct text *why)
{
    struct json_object *arguments = json_object_new_object();
    json_add_signed(arguments, "count", count);
    return change_tell(vm, "set-vcpus", arguments, why);
}

static bool change_media(struct vm *changed, const struct settings_wish *wish, bool is_running,
                         struct text *why)
{
    for (unsigned i = 0; i < MACHINE_CDROMS_MAX; i++) {
        if (keeps_drive(changed, wish, i) &&
            (!cdrom_insert(changed, i, wish->machine.cdroms[i].file, why) ||
             (is_running && !cdrom_tell_supervisor(changed, i, false, why))))
            return false;
    }
    return true;
}

// vCPUs and media have commands of their own. vCPUs that cannot be added stay pending.
static bool change_devices(struct vm *changed, const struct settings_wish *wish, struct text *why)
{
    const struct machine_options *machine = &changed->machine;
    unsigned count = wish->machine.vcpu_count;
    bool adds = wish->has[SETTINGS_VCPUS] && count > machine->vcpu_count &&
                count <= machine->hardware.vcpus_max;
    return (!adds || add_vcpus(changed, count, why)) && change_media(changed, wish, true, why);
}

// Goes by what is stored now, so it also cleans up after a failure, which has no `result`.
static void finish(const struct vm *vm, struct settings_result *result,
                   const struct remarks *remarks)
{
    struct vm stored;
    TEXT(ignored, 1); // the change has had its result
    if (!vm_load(&stored, vm->directory, &ignored))
        return;
    vm_pending_remove_files(&stored);
    if (result != NULL) {
        pending_note(&stored, "Pending until the next boot: ", remarks);
        result->pending = vm_pending_list(&stored);
    }
    vm_unload(&stored);
}

static bool set_pending(const struct vm *vm, const struct settings_wish *wish,
                        struct settings_result *result, const struct remarks *remarks,
                        struct text *why)
{
    struct vm changed;
    if (!vm_derive(&changed, vm, vm_describe(vm), why))
        return false;
    const struct boot_options *boot = &wish->machine.boot;
    bool has_files = boot->kernel != NULL || boot->initrd != NULL || boot->firmware != NULL ||
                     wish->cloud_init.changes_data;
    if (has_files)
        vm_pending_handle_copies(vm, PENDING_COPIES_KEEP);
    bool is_ready = work_out(&changed, vm, wish, remarks, why);
    bool is_done = is_ready && (change_is_live(vm) ? change_running(vm, &changed, remarks, why)
                                                   : change_media(&changed, wish, false, why) &&
                                                         vm_save(&changed, changed.directory, why));
    if (has_files) {
        CLEANUP_JSON struct json_object *before = vm_describe(vm);
        bool undoes = !is_ready || (!is_done && change_is_uncommitted(vm, before));
        vm_pending_handle_copies(vm, undoes ? PENDING_COPIES_RESTORE : PENDING_COPIES_DROP);
    }
    is_done = is_done && (!change_is_live(vm) || change_devices(&changed, wish, why));
    vm_unload(&changed);
    finish(vm, is_done ? result : NULL, remarks);
    return is_done;
}

// The lock puts commands in a row, so that each builds on what the last one has left pending.
static bool set_running(struct vm *vm, const struct settings_wish *wish,
                        struct settings_result *result, const struct remarks *remarks,
                        struct text *why)
{
    CLEANUP_CLOSE int lock = -1;
    return revision_lock(wish->revision, vm, &lock, why) &&
           revision_check_stored(wish->revision, vm, why) &&
           (!wish->has[SETTINGS_VCPUS] || wish->allows_pending ||
            add_vcpus(vm, wish->machine.vcpu_count, why)) &&
           vm_reload(vm, why) && set_pending(vm, wish, result, remarks, why);
}

// --- a stopped VM --------------------------------------------------------------------------------

static bool try_wish(const struct vm *vm, const struct settings_wish *wish,
                     const struct remarks *remarks, struct text *why)
{
    struct vm next;
    if (!load_next(&next, vm, why))
        return false;
    bool is_valid = settings_alter(&next, wish, remarks, why);
    vm_unload(&next);
    return is_valid;
}

// A saved VM keeps what is pending, but for the settings of the wish. Any other takes it first,
// unless the wish is going to be refused.
static bool begin_with_pending(struct vm *vm, const struct settings_wish *wish,
                               const struct remarks *remarks, struct text *why)
{
    struct vm next;
    if (!withdraw(vm, wish, why))
        return false;
    if (vm_is_saved(vm) || !vm_pending_is_due(vm)) {
        supersede(vm, wish);
        return true;
    }
    if (!try_wish(vm, wish, remarks, why) || !load_next(&next, vm, why))
        return false;
    pending_note(vm, "Applying what was pending: ", remarks);
    bool is_done = pending_carry_out(&next, remarks, why);
    vm_unload(&next);
    return is_done && vm_reload(vm, why);
}

static bool set_stopped(struct vm *vm, const struct settings_wish *wish,
                        const struct remarks *remarks, struct text *why)
{
    if (!begin_with_pending(vm, wish, remarks, why))
        return false;
    const struct hardware before = vm->machine.hardware;
    if (!settings_alter(vm, wish, remarks, why) ||
        !cloud_init_change(&wish->cloud_init, vm, remarks, why) ||
        (settings_wish_has(wish, "passthrough") && !vm_access_grant_devices(vm, why)) ||
        !insert_media(vm, wish, why) || !take_boot_files(vm, NULL, wish, why) ||
        !firmware_change(vm, wish->firmware, remarks, why) || !vm_save(vm, vm->directory, why))
        return false;
    vm_pending_remove_files(vm);
    cloud_init_finish(&wish->cloud_init, vm);
    firmware_warn_of_bus(vm, remarks);
    settings_warn_of_board(vm, &before, false, remarks);
    change_warn_of_saved_state(vm, remarks);
    return true;
}

static bool take(struct vm *vm, const struct settings_wish *wish, struct text *why)
{
    if (vm_presence_take_stopped(vm, why))
        return revision_check_stored(wish->revision, vm, why);
    if (why->code == CODE_VM_RUNNING && wish->has[SETTINGS_VCPUS])
        text_add(why, "; only a VM with --engine qemu and --vcpus-max gets vCPUs while it runs");
    if (why->code == CODE_VM_RUNNING && !wish->allows_pending)
        text_add(why, "; with --allow-pending, what cannot change now waits for its next boot");
    return false;
}

bool settings_apply(struct vm *vm, const struct settings_wish *wish, struct settings_result *result,
                    const struct remarks *remarks, struct text *why)
{
    CHANGE_SCOPE(vm);
    *result = (struct settings_result){.pending = NULL};
    if (change_is_running(vm) && (wish->allows_pending || is_all_live(vm, wish)))
        return set_running(vm, wish, result, remarks, why);
    if (!take(vm, wish, why))
        return false;
    bool only_withdraws = wish->withdrawn.count > 0 && !has_settings(wish);
    if (only_withdraws || (wish->allows_pending && (vm->pending != NULL || vm_is_saved(vm))))
        return set_pending(vm, wish, result, remarks, why);
    return set_stopped(vm, wish, remarks, why);
}
