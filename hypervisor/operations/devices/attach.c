// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/devices/attach.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/vm_presence.h"
#include "hypervisor/manage/tolerance/standby.h"
#include "hypervisor/operations/change.h"
#include "hypervisor/operations/devices/nic.h"
#include "hypervisor/operations/target.h"
#include "hypervisor/storage/cloud_init/cloud_init.h"
#include "hypervisor/storage/disk_writers.h"
#include "hypervisor/vm/card_pool.h"
#include "hypervisor/vm/catalog/vm_disks.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/catalog/vm_uses.h"
#include "hypervisor/vm/hardware/pci_places.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/vm_drives.h"
#include "hypervisor/vm/vm_nics.h"
#include "hypervisor/vm/vm_parts.h"
#include "hypervisor/vm/vm_settings.h"

// The bus of the disks that are attached.
static enum hardware_bus wanted_bus(const struct vm *vm, const struct attach_wish *wish)
{
    return wish->has_bus ? wish->bus : hardware_disk_bus(&vm->machine.hardware, vm->disk_count);
}

// The index of the NIC that `wanted` means, or -1. `network` gets its name.
static int find_card(const struct vm *vm, const struct card_options *wanted, struct text *network,
                     struct text *why)
{
    card_add_network(network, wanted);
    return vm_find_card(vm, network->bytes, why);
}

// --- a stopped VM --------------------------------------------------------------------------------

// It keeps its place in the list, by which cloud-init and declarations go.
static bool replace_card(struct vm *vm, const struct card_options *card, struct text *why)
{
    struct card_options *cards = vm->machine.cards;
    TEXT(mac, 20);
    card_add_mac(&mac, card->mac);
    int index = vm_find_card(vm, mac.bytes, why);
    if (index < 0)
        return false;
    vm_remove_card(vm, (unsigned)index);
    if (!vm_add_card(vm, card, why))
        return false;
    unsigned last = vm->machine.card_count - 1;
    const struct card_options added = cards[last];
    memmove(cards + index + 1, cards + index, (last - (unsigned)index) * sizeof(*cards));
    cards[index] = added;
    return true;
}

static bool is_size(const struct vm *vm, const char *wish)
{
    char path[PATH_MAX];
    uint64_t bytes;
    TEXT(ignored, 1); // the attach interprets the wish again, and reports this
    return machine_disk_interpret(vm->directory, wish, &bytes, path, &ignored) && *path == '\0';
}

static bool announce_disk(const struct vm *vm, struct vm_job *job, struct text *why)
{
    char name[PATH_MAX];
    if (!vm_name_new_disk(vm, name, why))
        return false;
    paths_add(&job->record.new_disks, name);
    return job->vm != NULL ? vm_job_save(job, why) : vm_job_begin(job, VM_JOB_DISK_ADD, vm, why);
}

static int has_no_data(const struct vm_job *job, const char *path)
{
    (void)job;
    CLEANUP_CLOSE int file = path_named_open(path, O_RDONLY | O_NOFOLLOW, 0);
    if (file < 0)
        return file == -ELOOP || file == -ENXIO ? 0 : file;
    return lseek(file, 0, SEEK_DATA) >= 0 ? 0 : errno == ENXIO ? 1 : -errno;
}

bool attach_settle(struct vm_job *job, struct text *why)
{
    for (size_t i = 0; i < job->record.new_disks.count && !job->record.is_committed; i++) {
        if (!change_discard_file(job, job->record.new_disks.each[i], has_no_data, why))
            return false;
    }
    return true;
}

static bool attach_all(struct vm *vm, const struct attach_wish *wish, struct vm_job *job,
                       struct text *why)
{
    if (wish->has_bus)
        vm_set_disk_bus(&vm->machine.hardware, vm->disk_count, wanted_bus(vm, wish));
    bool is_new, is_done = vm_settings_check_level(&vm->machine.hardware, why) &&
                           vm_check_drives(&vm->machine, why);
    for (unsigned i = 0; i < wish->disk_count && is_done; i++) {
        is_done = (!is_size(vm, wish->disks[i]) || announce_disk(vm, job, why)) &&
                  vm_add_disk(vm, wish->disks[i], &is_new, why);
        if (is_done && wish->has_bus)
            vm_pending_add_bus(vm, vm->disk_count - 1);
        if (is_done)
            cloud_init_keep_last(vm);
    }
    for (unsigned i = 0; i < wish->card_count && is_done; i++)
        is_done = (wish->replaces ? replace_card : vm_add_card)(vm, &wish->cards[i], why);
    return is_done && card_pool_claim(vm, vm_id_find, why) && vm_save(vm, vm->directory, why);
}

static bool attach_resting(struct vm *vm, const struct attach_wish *wish,
                           const struct remarks *remarks, struct text *why)
{
    VM_JOB(job);
    TEXT(ignored, 1); // the job stays, and the next command reports this
    bool is_done = job.record.is_committed = attach_all(vm, wish, &job, why);
    if (job.vm != NULL)
        vm_job_end(&job, attach_settle, &ignored);
    if (is_done)
        change_warn_of_saved_state(vm, remarks);
    return is_done;
}

// All are looked up first, because removing one changes what "vdb" means.
static bool remove_disks(struct vm *vm, const struct attach_wish *wish, struct text *why)
{
    bool is_selected[MACHINE_DISKS_MAX] = {false};
    for (unsigned i = 0; i < wish->disk_count; i++) {
        int index = vm_disks_select_attached(vm, wish->disks[i], why);
        if (index < 0)
            return false;
        is_selected[index] = true;
    }
    for (unsigned i = vm->disk_count; i-- > 0;) {
        if (is_selected[i])
            vm_remove_disk(vm, i);
    }
    return true;
}

static bool detach_resting(struct vm *vm, const struct attach_wish *wish,
                           const struct remarks *remarks, struct text *why)
{
    struct card_options gone[MACHINE_CARDS_MAX];
    if (!remove_disks(vm, wish, why))
        return false;
    for (unsigned i = 0; i < wish->card_count; i++) {
        TEXT(network, 100);
        int index = find_card(vm, &wish->cards[i], &network, why);
        if (index < 0)
            return false;
        gone[i] = vm->machine.cards[index];
        vm_remove_card(vm, (unsigned)index);
    }
    if (!vm_save(vm, vm->directory, why))
        return false;
    for (unsigned i = 0; i < wish->card_count; i++)
        vm_release_card(vm, gone[i].mac);
    change_warn_of_saved_state(vm, remarks);
    return true;
}

// --- a running VM --------------------------------------------------------------------------------

static bool plug_disk(const struct vm *vm, enum hardware_bus bus, const char *device,
                      struct text *why)
{
    char path[PATH_MAX];
    uint64_t bytes;
    if (!machine_disk_interpret(vm->directory, device, &bytes, path, why) ||
        !vm_uses_check_not_parent(path, why))
        return false;
    if (*path == '\0') // a new disk
        snprintf(path, sizeof(path), "%" PRIu64, bytes);
    struct json_object *arguments = json_object_new_object();
    json_add_text(arguments, "driver", vm_bus_driver(bus));
    json_add_text(arguments, "drive", path);
    return change_ask(vm, "device_add", arguments, NULL, why);
}

static bool plug_card(const struct vm *vm, const struct card_options *card,
                      const struct remarks *remarks, struct text *why)
{
    struct json_object *arguments = vm_nic_describe(card);
    json_object_object_del(arguments, "model");
    json_add_text(arguments, "driver", card_model_driver(card->model));
    bool is_done = change_ask(vm, "device_add", arguments, NULL, why);
    if (is_done)
        nic_warn_of_bridge(vm, card, remarks);
    return is_done;
}

// One after the other: the guest may have begun to use the first when the second is refused.
static bool attach_running(const struct vm *vm, const struct attach_wish *wish,
                           const struct remarks *remarks, struct text *why)
{
    unsigned count = 0;
    while (count < wish->disk_count && plug_disk(vm, wanted_bus(vm, wish), wish->disks[count], why))
        count++;
    while (why->length == 0 && count < wish->disk_count + wish->card_count &&
           plug_card(vm, &wish->cards[count - wish->disk_count], remarks, why))
        count++;
    if (why->length > 0 && count > 0)
        text_add(why, " (the devices listed before it were attached)");
    return why->length == 0;
}

static bool unplug(const struct vm *vm, const char *id, const char *device, bool is_forced,
                   struct text *why)
{
    struct json_object *arguments = json_object_new_object();
    TEXT(problem, PATH_MAX + 300);
    json_add_text(arguments, "id", id);
    json_add_flag(arguments, "force", is_forced);
    bool is_done = change_ask(vm, "device_del", arguments, NULL, &problem);
    if (!is_done)
        text_fail(why, problem.code, "%s: %s", device, problem.bytes);
    return is_done;
}

static bool detach_running(const struct vm *vm, const struct attach_wish *wish, struct text *why)
{
    for (unsigned i = 0; i < wish->disk_count; i++) {
        const char *device = wish->disks[i];
        int index = vm_disks_select_attached(vm, device, why);
        if (index < 0 || !unplug(vm, vm->disks[index], device, wish->is_forced, why))
            return false;
    }
    for (unsigned i = 0; i < wish->card_count; i++) {
        TEXT(network, 100);
        int index = find_card(vm, &wish->cards[i], &network, why);
        TEXT(mac, 20);
        if (index >= 0)
            card_add_mac(&mac, vm->machine.cards[index].mac);
        if (index < 0 || !unplug(vm, mac.bytes, network.bytes, wish->is_forced, why))
            return false;
    }
    return true;
}

// --- both ----------------------------------------------------------------------------------------

static void warn_of_foreign(struct vm *vm, const struct remarks *remarks)
{
    TEXT(ignored, 1); // the disks are attached, and only this warning is lost
    const char *foreign = vm_reload(vm, &ignored) ? vm_disks_find_foreign(vm) : NULL;
    if (foreign != NULL)
        remark_warning(remarks,
                       "%s is not a file on a volume. Until `lunvm disk move` has moved "
                       "it to one, %s gets no snapshots or backups, and is not replicated.",
                       foreign, vm->name);
}

// A file that cannot be opened is refused later, with the reason.
static int lock_wish(const struct vm *vm, const char *device)
{
    char path[PATH_MAX];
    uint64_t bytes;
    TEXT(ignored, 1); // the attach interprets the wish again, and reports this
    return machine_disk_interpret(vm->directory, device, &bytes, path, &ignored) && *path != '\0'
               ? disk_lock_to_attach(path)
               : -1;
}

static bool attach_locked(struct vm *vm, const struct attach_wish *wish,
                          const struct remarks *remarks, struct text *why)
{
    int locks[MACHINE_DISKS_MAX];
    for (unsigned i = 0; i < wish->disk_count; i++)
        locks[i] = lock_wish(vm, wish->disks[i]);
    bool is_done = change_is_live(vm) ? attach_running(vm, wish, remarks, why)
                                      : attach_resting(vm, wish, remarks, why);
    for (unsigned i = 0; i < wish->disk_count; i++)
        cleanup_close_descriptor(&locks[i]);
    return is_done;
}

bool attach_run(struct vm *vm, const struct attach_wish *given, const struct remarks *remarks,
                struct text *why)
{
    CHANGE_SCOPE(vm);
    struct attach_wish suited = *given;
    const struct attach_wish *wish = &suited;
    for (unsigned i = 0; i < suited.card_count; i++)
        nic_suit(&vm->machine, &suited.cards[i]);
    if (wish->disk_count > 0 && wanted_bus(vm, wish) == HARDWARE_BUS_AHCI &&
        change_is_running(vm)) {
        text_fail(why, CODE_VM_RUNNING,
                  "%s: an AHCI disk cannot be attached while the VM runs; stop the VM, or "
                  "add --disk-bus virtio%s",
                  vm->name,
                  vm->machine.hardware.has_hyperv ? " if Windows has the drivers of virtio-win"
                                                  : "");
        return false;
    }
    if ((wish->disk_count > 0 && !standby_check_none(vm, "attach a disk", why)) ||
        !(wish->replaces ? vm_presence_take_stopped(vm, why) : change_begin(vm, why)))
        return false;
    bool is_done = (wish->disk_count == 0 || change_update_disks(vm, why)) &&
                   attach_locked(vm, wish, remarks, why);
    if (is_done && wish->disk_count > 0)
        warn_of_foreign(vm, remarks);
    return is_done;
}

// Whether a device that stays is behind one that goes.
static bool moves_others(const struct vm *vm, const struct attach_wish *wish)
{
    bool moves = false;
    TEXT(ignored, 1); // the removal looks them up again, and reports this
    for (unsigned i = 0; i < wish->disk_count; i++) {
        int index = vm_disks_select_attached(vm, wish->disks[i], &ignored);
        moves |= index >= 0 && (unsigned)index + wish->disk_count < vm->disk_count;
    }
    for (unsigned i = 0; i < wish->card_count; i++) {
        TEXT(network, 100);
        int index = find_card(vm, &wish->cards[i], &network, &ignored);
        moves |= index >= 0 && (unsigned)index + wish->card_count < vm->machine.card_count;
    }
    return moves && !pci_places_are_kept(&vm->machine);
}

// A disk is detached on a full volume too.
static bool prepare_detach(const struct vm *vm, struct text *why)
{
    TEXT(problem, 2 * PATH_MAX);
    if (change_update_disks(vm, &problem) || vm_record_lacks_space(&problem))
        return true;
    text_fail(why, problem.code, "%s", problem.bytes);
    return false;
}

bool detach_run(struct vm *vm, const struct attach_wish *wish, const struct remarks *remarks,
                struct text *why)
{
    CHANGE_SCOPE(vm);
    bool moves = moves_others(vm, wish);
    if (wish->disk_count > 0 && !standby_check_none(vm, "detach a disk", why))
        return false;
    if (wish->disk_count > 0 && wish->is_forced && change_is_running(vm) &&
        !target_require(vm, ENGINE_FORCED_DETACH, why))
        return false;
    if (!change_begin(vm, why) || (wish->disk_count > 0 && !prepare_detach(vm, why)))
        return false;
    bool is_done =
        change_is_live(vm) ? detach_running(vm, wish, why) : detach_resting(vm, wish, remarks, why);
    if (is_done && moves)
        remark_warning(remarks,
                       "other devices of %s move to other PCI slots at its next boot, which can "
                       "rename them in the guest; from hardware level 3 on they would stay",
                       vm->name);
    return is_done;
}
