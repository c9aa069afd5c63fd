// SPDX-License-Identifier: Apache-2.0
// Disks and network cards of a machine come and go. While it is off we change what it is, and
// nobody can start it meanwhile; while it runs its keeper does it, on whichever node that is.
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/link/control_call.h"
#include "hypervisor/link/vm_presence.h"
#include "hypervisor/manage/tolerance/standby.h"
#include "hypervisor/storage/disk_writers.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/tool/tool_cloud_init.h"
#include "hypervisor/tool/tool_defaults.h"
#include "hypervisor/tool/tool_engine.h"
#include "hypervisor/vm/card_pool.h"
#include "hypervisor/vm/catalog/snapshot.h"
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
static enum hardware_bus wanted_bus(const struct vm *vm, const struct tool_options *options)
{
    return tool_is_given(options, "disk-bus")
               ? hardware_disk_bus(&options->machine.hardware, 0)
               : hardware_disk_bus(&vm->machine.hardware, vm->disk_count);
}

static bool is_running(const struct vm *vm)
{
    struct vm_runner runner;
    vm_find_runner(vm, &runner);
    return runner.is_running;
}

// The index of the NIC that `detach --net` means, or -1. `wish` gets the option's network.
static int find_card(const struct vm *vm, const struct card_options *wanted, struct text *wish,
                     struct text *why)
{
    card_add_network(wish, wanted);
    return vm_find_card(vm, wish->bytes, why);
}

// --- a machine that is off -----------------------------------------------------------------------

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

static bool replaces(const struct tool_options *options)
{
    return options->call->command == &tool_attach_command && tool_is_given(options, "replace");
}

static bool attach_all(struct vm *vm, const struct tool_options *options,
                       const char *made[MACHINE_DISKS_MAX], unsigned *made_count, struct text *why)
{
    const struct machine_options *wanted = &options->machine;
    if (tool_is_given(options, "disk-bus"))
        vm_set_disk_bus(&vm->machine.hardware, vm->disk_count, wanted_bus(vm, options));
    bool is_new, is_done = vm_settings_check_level(&vm->machine.hardware, why) &&
                           vm_check_drives(&vm->machine, why);
    for (unsigned i = 0; i < options->disk_count && is_done; i++) {
        is_done = vm_add_disk(vm, options->disks[i], &is_new, why);
        if (is_done && is_new)
            made[(*made_count)++] = vm->disks[vm->disk_count - 1];
        if (is_done && tool_is_given(options, "disk-bus"))
            vm_pending_add_bus(vm, vm->disk_count - 1);
        if (is_done)
            cloud_init_keep_last(vm);
    }
    for (unsigned i = 0; i < wanted->card_count && is_done; i++)
        is_done = (replaces(options) ? replace_card : vm_add_card)(vm, &wanted->cards[i], why);
    return is_done && card_pool_claim(vm, vm_id_find, why) && vm_save(vm, vm->directory, why);
}

static bool attach_resting(struct vm *vm, const struct tool_options *options, struct text *why)
{
    const char *made[MACHINE_DISKS_MAX];
    unsigned made_count = 0;
    bool is_done = attach_all(vm, options, made, &made_count, why);
    while (!is_done && made_count > 0)
        path_named_unlink(made[--made_count]);
    if (is_done)
        tool_warn_of_saved_state(vm);
    return is_done;
}

// All are looked up first, because removing one changes what "vdb" means.
static bool remove_disks(struct vm *vm, const struct tool_options *options, struct text *why)
{
    bool is_selected[MACHINE_DISKS_MAX] = {false};
    for (unsigned i = 0; i < options->disk_count; i++) {
        int index = vm_disks_select_attached(vm, options->disks[i], why);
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

static bool detach_resting(struct vm *vm, const struct tool_options *options, struct text *why)
{
    const struct machine_options *wanted = &options->machine;
    struct card_options gone[MACHINE_CARDS_MAX];
    if (!remove_disks(vm, options, why))
        return false;
    for (unsigned i = 0; i < wanted->card_count; i++) {
        TEXT(wish, 100);
        int index = find_card(vm, &wanted->cards[i], &wish, why);
        if (index < 0)
            return false;
        gone[i] = vm->machine.cards[index];
        vm_remove_card(vm, (unsigned)index);
    }
    if (!vm_save(vm, vm->directory, why))
        return false;
    for (unsigned i = 0; i < wanted->card_count; i++)
        vm_release_card(vm, gone[i].mac);
    tool_warn_of_saved_state(vm);
    return true;
}

// --- a machine that runs -------------------------------------------------------------------------

// `arguments` are given away.
static bool ask(const struct vm *vm, const char *command, struct json_object *arguments,
                struct text *why)
{
    int socket = vm_connect(vm, "control", why);
    bool is_done = socket >= 0 && control_call(socket, command, arguments, NULL, why);
    json_object_put(arguments);
    return is_done;
}

static bool plug_disk(const struct vm *vm, enum hardware_bus bus, const char *wish,
                      struct text *why)
{
    char path[PATH_MAX];
    uint64_t bytes;
    if (!machine_disk_interpret(vm->directory, wish, &bytes, path, why) ||
        !vm_uses_check_not_parent(path, why))
        return false;
    if (*path == '\0') // a new disk
        snprintf(path, sizeof(path), "%" PRIu64, bytes);
    struct json_object *arguments = json_object_new_object();
    json_add_text(arguments, "driver", vm_bus_driver(bus));
    json_add_text(arguments, "drive", path);
    return ask(vm, "device_add", arguments, why);
}

static bool plug_card(const struct vm *vm, const struct card_options *card, struct text *why)
{
    struct json_object *arguments = vm_nic_describe(card);
    json_object_object_del(arguments, "model");
    json_add_text(arguments, "driver", card_model_driver(card->model));
    bool is_done = ask(vm, "device_add", arguments, why);
    if (is_done)
        tool_warn_of_bridge(vm, card);
    return is_done;
}

// One after the other: the guest may have begun to use the first when the second is refused.
static bool attach_running(const struct vm *vm, const struct tool_options *options,
                           struct text *why)
{
    const struct machine_options *wanted = &options->machine;
    unsigned count = 0;
    while (count < options->disk_count &&
           plug_disk(vm, wanted_bus(vm, options), options->disks[count], why))
        count++;
    while (why->length == 0 && count < options->disk_count + wanted->card_count &&
           plug_card(vm, &wanted->cards[count - options->disk_count], why))
        count++;
    if (why->length > 0 && count > 0)
        text_add(why, " (the devices listed before it were attached)");
    return why->length == 0;
}

static bool unplug(const struct vm *vm, const char *id, const char *wish, bool is_forced,
                   struct text *why)
{
    struct json_object *arguments = json_object_new_object();
    TEXT(problem, PATH_MAX + 300);
    json_add_text(arguments, "id", id);
    json_add_flag(arguments, "force", is_forced);
    bool is_done = ask(vm, "device_del", arguments, &problem);
    if (!is_done)
        text_fail(why, problem.code, "%s: %s", wish, problem.bytes);
    return is_done;
}

static bool detach_running(const struct vm *vm, const struct tool_options *options,
                           struct text *why)
{
    const struct machine_options *wanted = &options->machine;
    for (unsigned i = 0; i < options->disk_count; i++) {
        const char *wish = options->disks[i];
        int index = vm_disks_select_attached(vm, wish, why);
        if (index < 0 || !unplug(vm, vm->disks[index], wish, options->is_forced, why))
            return false;
    }
    for (unsigned i = 0; i < wanted->card_count; i++) {
        TEXT(wish, 100);
        int index = find_card(vm, &wanted->cards[i], &wish, why);
        TEXT(mac, 20);
        if (index >= 0)
            card_add_mac(&mac, vm->machine.cards[index].mac);
        if (index < 0 || !unplug(vm, mac.bytes, wish.bytes, options->is_forced, why))
            return false;
    }
    return true;
}

// --- both ----------------------------------------------------------------------------------------

// Before the list of disks is written: a revert that is under way has entries there for files that
// are yet to come.
static bool take_unless_running(struct vm *vm, struct text *why)
{
    return is_running(vm) || vm_presence_take_stopped(vm, why);
}

// Disks come and go on a full volume too. They then have the IDs that follow from their names.
static void record_disks(const char *directory, const struct tool_options *options,
                         struct vm_disks_change change)
{
    TEXT(ignored, 1);
    if (options->disk_count > 0)
        vm_disks_record(directory, &change, &ignored);
}

static void warn_of_foreign(struct vm *vm)
{
    TEXT(ignored, 1);
    const char *foreign = vm_reload(vm, &ignored) ? vm_disks_find_foreign(vm) : NULL;
    if (foreign != NULL)
        tool_say_warning("warning: %s is not a file on a volume. Until `lunvm disk move` has moved "
                         "it to one, %s gets no snapshots or backups, and is not replicated.",
                         foreign, vm->name);
}

// A file that cannot be opened is refused later, with the reason.
static int lock_wish(const struct vm *vm, const char *wish)
{
    char path[PATH_MAX];
    uint64_t bytes;
    TEXT(ignored, 1); // the attach interprets the wish again, and reports this
    return machine_disk_interpret(vm->directory, wish, &bytes, path, &ignored) && *path != '\0'
               ? disk_lock_to_attach(path)
               : -1;
}

static bool attach_locked(struct vm *vm, const struct tool_options *options, struct text *why)
{
    int locks[MACHINE_DISKS_MAX];
    for (unsigned i = 0; i < options->disk_count; i++)
        locks[i] = lock_wish(vm, options->disks[i]);
    bool is_done =
        vm->lock < 0 ? attach_running(vm, options, why) : attach_resting(vm, options, why);
    for (unsigned i = 0; i < options->disk_count; i++)
        cleanup_close_descriptor(&locks[i]);
    return is_done;
}

static bool makes_disk(const struct vm *vm, const struct tool_options *options)
{
    char path[PATH_MAX];
    uint64_t bytes;
    TEXT(ignored, 1); // as in lock_wish
    for (unsigned i = 0; i < options->disk_count; i++) {
        if (machine_disk_interpret(vm->directory, options->disks[i], &bytes, path, &ignored) &&
            *path == '\0')
            return true;
    }
    return false;
}

static int attach(struct vm *vm, const struct tool_options *given)
{
    struct tool_options suited = *given;
    const struct tool_options *options = &suited;
    for (unsigned i = 0; i < suited.machine.card_count; i++)
        tool_defaults_suit_nic(&vm->machine, &suited.machine.cards[i]);
    TEXT(why, 2 * PATH_MAX + 300);
    if (tool_is_given(options, "disk-bus") &&
        (options->disk_count == 0 || strchr(cli_value(options->call, "disk-bus"), ',') != NULL))
        return tool_refuse("--disk-bus is one bus here, and applies to the disks of --disk");
    if (options->disk_count > 0 && wanted_bus(vm, options) == HARDWARE_BUS_AHCI && is_running(vm))
        return tool_fail(
            CODE_VM_RUNNING,
            "%s: an AHCI disk cannot be attached while the VM runs; stop the VM, or "
            "add --disk-bus virtio%s",
            vm->name,
            vm->machine.hardware.has_hyperv ? " if Windows has the drivers of virtio-win" : "");
    // The supervisor would refuse too, but only after the list of disks has been written.
    if ((options->disk_count > 0 && !standby_check_none(vm, "attach a disk", &why)) ||
        !(replaces(options) ? vm_presence_take_stopped(vm, &why) : take_unless_running(vm, &why)))
        return tool_fail_why(CODE_CHANGE, &why);
    char directory[PATH_MAX];
    text_copy(directory, sizeof(directory), vm->directory);
    TEXT(unlisted, 2 * PATH_MAX);
    bool is_listed =
        options->disk_count > 0 &&
        vm_disks_record(directory, &(struct vm_disks_change){.expects_new = true}, &unlisted);
    // A new disk could get the name and the ID of a deleted one, and a revert would replace it.
    bool makes_unlisted = !is_listed && makes_disk(vm, options);
    if (makes_unlisted && snapshot_may_have_deleted_disk(vm))
        return tool_fail(code_or(&unlisted, CODE_CHANGE),
                         "a revert could mistake the new disk for a deleted one: %s",
                         unlisted.bytes);
    bool is_done = attach_locked(vm, options, &why);
    record_disks(directory, options, (struct vm_disks_change){.has_new = is_listed});
    if (is_done && options->disk_count > 0 && !is_listed && !makes_unlisted)
        tool_say_warning("warning: %s/" VM_DISK_LIST " could not be updated, so a revert to an "
                         "earlier snapshot may replace a disk that has a former disk's name",
                         directory);
    if (is_done && options->disk_count > 0)
        warn_of_foreign(vm);
    return is_done ? TOOL_EXIT_OK : tool_fail_why(CODE_CHANGE, &why);
}

// Whether a device that stays is behind one that goes.
static bool moves_others(const struct vm *vm, const struct tool_options *options)
{
    const struct machine_options *wanted = &options->machine;
    bool moves = false;
    TEXT(ignored, 1);
    for (unsigned i = 0; i < options->disk_count; i++) {
        int index = vm_disks_select_attached(vm, options->disks[i], &ignored);
        moves |= index >= 0 && (unsigned)index + options->disk_count < vm->disk_count;
    }
    for (unsigned i = 0; i < wanted->card_count; i++) {
        TEXT(wish, 100);
        int index = find_card(vm, &wanted->cards[i], &wish, &ignored);
        moves |= index >= 0 && (unsigned)index + wanted->card_count < vm->machine.card_count;
    }
    return moves && !pci_places_are_kept(&vm->machine);
}

static int detach(struct vm *vm, const struct tool_options *options)
{
    TEXT(why, 2 * PATH_MAX + 300);
    bool moves = moves_others(vm, options);
    // As in attach.
    if (options->disk_count > 0 && !standby_check_none(vm, "detach a disk", &why))
        return tool_fail_why(CODE_CHANGE, &why);
    if (options->disk_count > 0 && options->is_forced && is_running(vm) &&
        tool_engine_require(vm, ENGINE_FORCED_DETACH) != TOOL_EXIT_OK)
        return TOOL_EXIT_FAILURE;
    if (!take_unless_running(vm, &why))
        return tool_fail_why(CODE_CHANGE, &why);
    record_disks(vm->directory, options, (struct vm_disks_change){.detaches = true});
    bool is_done =
        vm->lock < 0 ? detach_running(vm, options, &why) : detach_resting(vm, options, &why);
    if (is_done && moves)
        tool_say_warning(
            "warning: other devices of %s move to other PCI slots at its next boot, which can "
            "rename them in the guest; from hardware level 3 on they would stay",
            vm->name);
    return is_done ? TOOL_EXIT_OK : tool_fail_why(CODE_CHANGE, &why);
}

static int run_attach(const struct cli_call *call)
{
    return tool_on_vm(call, attach);
}

static int run_detach(const struct cli_call *call)
{
    return tool_on_vm(call, detach);
}

// The second operand counts as the value of --disk or --net, whose ID the command has.
static int run_on_device(const struct cli_call *call,
                         int (*work)(struct vm *vm, const struct tool_options *options))
{
    const struct cli_option option = {.name = "", .id = call->command->id};
    CLEANUP_FREE char *device = strdup(call->operands[1]); // the event needs the operand uncut
    CLEANUP_FREE struct cli_given *given =
        memory_resize(NULL, (size_t)call->given_count + 1, sizeof(*given));
    struct cli_call spelled = *call;
    CHECK(device != NULL);
    for (int i = 0; i < call->given_count; i++)
        given[i] = call->given[i];
    given[spelled.given_count++] = (struct cli_given){&option, device};
    spelled.given = given;
    return tool_on_vm(&spelled, work);
}

static int run_attach_device(const struct cli_call *call)
{
    return run_on_device(call, attach);
}

static int run_detach_device(const struct cli_call *call)
{
    return run_on_device(call, detach);
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_option attach_options[] = {
    {.name = "disk-bus",
     .value = "virtio|ahci|virtio-scsi|pvscsi|lsi|lsi-sas|nvme",
     .help =
         "Bus of the disks; ahci needs a stopped VM (default: the last of the VM's --disk-bus)"},
    {0},
};

static const struct cli_option replace_options[] = {
    {.name = "replace",
     .help = "For lunvm declare: the NIC replaces the one with its MAC address",
     .is_hidden = true},
    {0},
};

const struct cli_command tool_attach_command = {
    .name = "attach",
    .operands = "NAME",
    .summary = "Add disks and NICs to a VM, also while it runs",
    .notes = "A VM can have up to 16 disks and 8 NICs.",
    .options = {tool_new_disk_options, attach_options, tool_nic_options, replace_options,
                tool_outcome_options},
    .run = run_attach,
};

static const struct cli_option detach_options[] = {
    {.name = "disk",
     .value = "FILE",
     .id = TOOL_OPTION_DISK,
     .repeats = true,
     .help = "Remove this disk and keep its file"},
    {.name = "net",
     .value = "NIC",
     .id = TOOL_OPTION_NET,
     .repeats = true,
     .help = "Remove the NIC with this MAC address, bridge or tap device"},
    {0},
};

static const struct cli_option force_options[] = {
    {.name = "force", .help = "Do not ask a running guest to release the devices first"},
    {0},
};

const struct cli_command tool_detach_command = {
    .name = "detach",
    .operands = "NAME",
    .summary = "Remove disks and NICs from a VM, also while it runs",
    .notes = "A running guest has 30 seconds to release the devices. Unmount its file systems on "
             "them first, or it loses unwritten data.",
    .options = {detach_options, force_options, tool_outcome_options},
    .run = run_detach,
};

const struct cli_command tool_disk_add_command = {
    .name = "add",
    .operands = "NAME SIZE|FILE",
    .summary = "Add a disk to a VM, also while it runs",
    .notes = "It is a new thin disk of that size, or an existing raw, VHD or VHDX file.",
    .examples = "lunvm disk add web 100G\n",
    .options = {attach_options, tool_outcome_options},
    .run = run_attach_device,
    .id = TOOL_OPTION_DISK,
};

const struct cli_command tool_disk_detach_command = {
    .name = "detach",
    .operands = "NAME DISK",
    .summary = "Take a disk out of a VM and keep its file, also while the VM runs",
    .notes = "A running guest has 30 seconds to release the disk. Unmount its file systems first, "
             "or it loses unwritten data.",
    .examples = "lunvm disk detach web disk1.raw\n",
    .options = {force_options, tool_outcome_options},
    .run = run_detach_device,
    .id = TOOL_OPTION_DISK,
};

const struct cli_command tool_nic_add_command = {
    .name = "add",
    .operands = "NAME NETWORK",
    .summary = "Add a NIC to a VM, also while it runs",
    .notes = "NETWORK is bridge=BRIDGE[,vlan=N], user, or a tap device, with any settings of "
             "'lunvm create --net'.",
    .examples = "lunvm nic add web bridge=br0,vlan=20\n",
    .options = {tool_outcome_options},
    .run = run_attach_device,
    .id = TOOL_OPTION_NET,
};

const struct cli_command tool_nic_remove_command = {
    .name = "remove",
    .operands = "NAME NIC",
    .summary = "Remove a NIC from a VM, also while it runs",
    .notes = "NIC is a MAC address, or the bridge or tap device of exactly one NIC.",
    .examples = "lunvm nic remove web br0\n",
    .options = {force_options, tool_outcome_options},
    .run = run_detach_device,
    .id = TOOL_OPTION_NET,
};
