// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/create/clone.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/host/path_beneath.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/link/moving/linked_clone.h"
#include "hypervisor/operations/boot/firmware.h"
#include "hypervisor/operations/change.h"
#include "hypervisor/operations/devices/nic.h"
#include "hypervisor/operations/hold.h"
#include "hypervisor/operations/target.h"
#include "hypervisor/storage/disk_capacity.h"
#include "hypervisor/storage/import/warm_record.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "hypervisor/vm/catalog/vm_disks.h"
#include "hypervisor/vm/files/vm_pending.h"
#include "hypervisor/vm/job/remains.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/program.h"
#include "hypervisor/vm/record/earlier_layout.h"
#include "hypervisor/vm/vm.h"
#include "hypervisor/vm/vm_access.h"
#include "hypervisor/vm/vm_uuid.h"
#include "vhd/host/file_posix.h"
#include "vhd/host/name.h"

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

struct cloning {
    const struct vm *vm;
    const struct clone_wish *wish;
    const char *snapshot; // NULL: the directory is all that the VM owns
    struct create_result *result;
    const struct remarks *remarks;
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

// A parent looks like an unused disk if its child could not be read at that moment.
static bool check_parents(const struct vm *clone, struct text *why)
{
    struct vhd_posix_opener opener;
    vhd_posix_opener_init(&opener, VHD_POSIX_NO_LOCK);
    for (unsigned i = 0; i < clone->disk_count; i++) {
        const char *disk = clone->disks[i];
        struct vhd_image *image;
        TEXT(problem, 2 * PATH_MAX);
        if (!disk_is_image(disk))
            continue;
        int result = vhd_chain_open(&opener.opener, disk, vhd_format_of_name(disk),
                                    VHD_CHAIN_SAME_UUID, &image, &problem);
        if (result == 0)
            vhd_image_close(image);
        if (result == -ERROR_IMAGE_PARENT)
            return failure(why, CODE_IMAGE, "%s: cannot be cloned: %s", basename(disk),
                           problem.bytes);
    }
    return true;
}

// They may hold what a revert or a detach was meant to take away from the guest.
static bool remove_unused_disks(const char *partial, struct text *why)
{
    struct vm clone;
    VM_DISKS(disks);
    if (!vm_load(&clone, partial, why))
        return false;
    bool is_done = vm_disks_read(&clone, &disks, why), has_image = false;
    for (size_t i = clone.disk_count; i < disks.count && is_done; i++) {
        const char *path = disks.each[i].path;
        has_image |= disk_is_image(path);
        is_done = disks.each[i].place != VM_DISK_INSIDE ||
                  vm_remove_file(&clone, vm_inside(&clone, path));
        if (!is_done)
            text_fail(why, code_of_errno(errno), "%s: %s", path, path_beneath_error_text(-errno));
    }
    is_done = is_done && (!has_image || check_parents(&clone, why)) &&
              (disks.records.is_earlier || vm_record_update(&clone, why));
    vm_unload(&clone);
    return is_done;
}

// Of their records only the roles stay, since a linked clone keeps the original's seed.
static bool save_with_new_disks(const struct vm *clone, struct text *why)
{
    DISK_RECORDS(records);
    if (!vm_record_read(clone, NULL, &records, why))
        return false;
    for (size_t i = records.count; i-- > 0;) {
        struct disk_record *record = &records.each[i];
        *record = (struct disk_record){.file = record->file, .is_seed = record->is_seed};
        persistent_id_make(record->id);
        if (*record->file == '/')
            disk_records_remove(&records, record);
    }
    return vm_record_save(clone, &records, why);
}

static bool fill(void *context, const char *partial, struct text *why)
{
    struct vm clone;
    const struct cloning *cloning = context;
    const struct clone_wish *wish = cloning->wish;
    const struct vm *vm = cloning->vm;
    char source[VM_PATH_BYTES];
    if (cloning->snapshot != NULL)
        snapshot_path(vm, cloning->snapshot, "", source);
    if (!share(cloning->snapshot != NULL ? source : vm->directory, partial, why) ||
        !vm_load(&clone, partial, why))
        return false;
    vm_remove_file(&clone, VM_LOCK);
    vm_remove_file(&clone, VM_STATE);        // it knows the other's disks
    vm_remove_file(&clone, EARLIER_SERIALS); // its disks are new ones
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
    bool is_done = check_boot_files(vm, &clone, why) &&
                   (cloning->snapshot != NULL ? make_disks_private(&clone, why)
                                              : take_in_disks(vm, &clone, why));
    for (unsigned i = 0; i < clone.machine.card_count && is_done; i++) {
        struct card_options *card = &clone.machine.cards[i];
        is_done = nic_choose_mac(card->mac, why) && vm_access_check_bridge(vm, card, why) &&
                  vm_access_grant_bridge(&clone, card, why);
    }
    // A linked clone continues with the disks as they are.
    if (is_done && !wish->is_linked)
        is_done = cloud_init_clone(&wish->cloud_init, &clone, wish->target, cloning->remarks, why);
    is_done = is_done && save_with_new_disks(&clone, why) && remove_unused_disks(partial, why) &&
              labels_begin(partial, &wish->labels, why);
    vm_unload(&clone);
    return is_done;
}

static bool make_directory(struct cloning *cloning, struct text *why)
{
    if (create_directory(cloning->wish->target, fill, cloning, cloning->result, cloning->remarks,
                         why))
        return true;
    text_set_code(why, CODE_FAILED);
    return false;
}

// A snapshot has all that the VM owns, as of one moment, and nothing else.
static bool make(struct cloning *cloning, struct text *why)
{
    const struct vm *vm = cloning->vm;
    VM_JOB(job);
    SNAPSHOT_ORDER(order);
    char random[PERSISTENT_ID_BYTES], *snapshot = job.record.snapshot;
    persistent_id_make(random);
    (void)snprintf(snapshot, sizeof(job.record.snapshot), "clone-%.8s", random);
    if (!snapshot_order_make(&order, vm, snapshot, why))
        return false;
    if (order.is_plain || vm_disks_find_foreign(vm) != NULL)
        return make_directory(cloning, why);
    if (!snapshot_prepare(vm, snapshot, why) || !vm_job_begin(&job, VM_JOB_SNAPSHOT, vm, why))
        return false;
    snapshot_prepare_maps(vm);
    cloning->snapshot = snapshot;
    bool is_done = hold_run_snapshot(vm, &order, why) && make_directory(cloning, why);
    cloning->snapshot = NULL;
    return remains_end_snapshot(&job, is_done);
}

static bool link_to(struct linked_original *original, const char *target, struct text *why)
{
    struct vm clone;
    if (!vm_load(&clone, target, why))
        return false;
    bool is_made = vm_take(&clone, why) && linked_clone_make(original, &clone);
    vm_unload(&clone);
    if (!is_made)
        text_add(why, "; %s was created with the disks only", target);
    return is_made;
}

static bool make_linked(struct vm *vm, struct cloning *cloning, struct text *why)
{
    CHANGE_SCOPE(vm);
    if (cloning->wish->cloud_init.changes != NULL) {
        text_fail(why, CODE_USAGE,
                  "a linked clone does not boot, so cloud-init cannot configure it");
        return false;
    }
    if (!target_require(vm, ENGINE_LINKED_CLONES, why))
        return false;
    if (!vm_is_saved(vm)) {
        text_fail(why, CODE_VM_NOT_SAVED,
                  "%s: a linked clone needs a saved VM; run `lunvm save` while the VM is running",
                  vm->name);
        return false;
    }
    if (!vm_take_in_turn(vm, why))
        return false;
    CLEANUP_FREE struct linked_original *original = memory_new(sizeof(*original));
    bool is_done = linked_original_open(original, vm, why) && make(cloning, why) &&
                   link_to(original, cloning->wish->target, why);
    linked_original_close(original);
    return is_done;
}

bool clone_run(struct vm *vm, const struct clone_wish *wish, struct create_result *result,
               const struct remarks *remarks, struct text *why)
{
    struct cloning cloning = {.vm = vm, .wish = wish, .result = result, .remarks = remarks};
    if (!machine_directory_check_new(wish->target, why))
        return false;
    if (wish->is_linked)
        return make_linked(vm, &cloning, why);
    CLEANUP_CLOSE int state = snapshot_lock_state(vm, false);
    if (state >= 0 && !vm_reload(vm, why))
        return false;
    firmware_flush(vm, remarks);
    return make(&cloning, why);
}
