// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/machine/machine_move.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

#include "base/host/clock.h"
#include "base/host/socket_files.h"
#include "hypervisor/engine/native/cpu/cpu_host.h"
#include "hypervisor/engine/native/devices/device_state.h"
#include "hypervisor/engine/native/machine/kvm_machine.h"
#include "hypervisor/engine/native/machine/machine_state.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/moving/convergence.h"

enum { THROTTLE_RUNS_MS = 2, MS_NS = 1000000 };

static bool fail(struct machine *machine, const char *what)
{
    return section_stream_fail(&machine->move.mover, "%s: %s", what, strerror(errno));
}

static bool give_memory(struct machine *machine)
{
    const struct iovec byte = {(void *)"", 1};
    struct section_stream *mover = &machine->move.mover;
    const struct guest_ram *ram = &machine->ram;
    port_bus_lock(&machine->ports);
    const struct machine_memory memory = {(uintptr_t)ram->bytes, ram->is_private,
                                          ram->video.address, machine->move.missed.standby,
                                          machine->options->files[MACHINE_FILE_MEMORY] != 0};
    port_bus_unlock(&machine->ports);
    const int files[] = {ram->file, ram->faults};
    return section_put(mover, "memory", &memory, sizeof(memory)) &&
           (socket_files_send(mover->file, &byte, 1, files, ram->faults >= 0 ? 2 : 1, 0) ||
            fail(machine, "cannot share the guest's memory"));
}

void machine_move_hang_up(struct machine *machine)
{
    struct machine_move *move = &machine->move;
    machine_epochs_stop(machine);
    if (move->mover.bytes != NULL && move->mover.why->length > 0)
        section_put_error(&move->mover);
    section_stream_close(&move->mover);
    move->throttle_percent = 0;
}

static void rest(struct machine *machine)
{
    machine_parts_rest(&machine->parts);
    virtio_devices_rest(&machine->devices);
}

static void wake(struct machine *machine)
{
    virtio_devices_wake(&machine->devices);
    machine_parts_wake(&machine->parts);
}

// --- leaving -------------------------------------------------------------------------------------

// Devices rest in between: each write of theirs is before the log began, or in it. `pages` may be
// the present ones, or none.
static int set_log(struct machine *machine, struct dirty_pages pages)
{
    struct machine_move *move = &machine->move;
    port_bus_lock(&machine->ports);
    rest(machine);
    if (move->is_winding_down)
        machine_caches_end(machine);
    if (move->missed.standby != 0 && !harvest_peek(&machine->harvest, &move->dirty, true))
        missed_pages_end(machine);
    struct dirty_pages before = move->dirty;
    move->dirty = pages;
    machine->ram.log = pages.log;
    if (pages.words == NULL)
        harvest_end(&machine->harvest);
    wake(machine);
    port_bus_unlock(&machine->ports);
    if (before.words != pages.words)
        dirty_pages_unmap(&before);
    return kvm_machine_set_memory(machine->file, &machine->ram);
}

void machine_move_begin(struct machine *machine, int socket, int dirty_pages)
{
    struct machine_move *move = &machine->move;
    const char *hindrance = move->is_winding_down ? machine_caches_find_hindrance(machine) : NULL;
    if (move->is_winding_down && hindrance == NULL) {
        move->is_postponed = true;
        move->postponed_files[0] = socket;
        move->postponed_files[1] = dirty_pages;
        return;
    }
    move->is_leaving = true;
    text_init(&move->why, move->why_bytes, sizeof(move->why_bytes));
    section_stream_open(&move->mover, socket, "", &move->why);
    if (hindrance != NULL)
        text_fail(&move->why, CODE_VM_PAUSED, "%s", hindrance);
    if (hindrance != NULL ||
        !cpu_host_can_pass_state(machine->file, &machine->options->hardware, &move->why)) {
        close(dirty_pages);
        machine_move_hang_up(machine);
        return;
    }
    struct dirty_pages pages;
    bool logs = (dirty_pages_map(&pages, dirty_pages, machine_all_memory(machine->options)) &&
                 set_log(machine, pages) == 0) ||
                fail(machine, "cannot enable dirty page logging");
    if (!logs || !give_memory(machine) ||
        !machine_pass_model(&machine->vcpus.model, &move->mover, false))
        machine_move_hang_up(machine);
}

static bool harvest(struct machine *machine)
{
    bool pauses =
        machine->harvest.rings.are_in_use && !machine->move.is_frozen && !machine->is_paused;
    if (pauses)
        vcpus_pause(&machine->vcpus);
    if (pauses && !machine_runs(machine))
        return section_stream_fail(&machine->move.mover, "the guest has just shut down or reset");
    port_bus_lock(&machine->ports);
    bool is_done = harvest_collect(&machine->harvest, &machine->move.dirty, true);
    port_bus_unlock(&machine->ports);
    if (pauses)
        vcpus_resume(&machine->vcpus);
    return is_done ? section_say(&machine->move.mover, "harvested")
                   : fail(machine, "cannot read the dirty page log from KVM");
}

// Devices rest before the processors are read: what they finish may raise an interrupt.
static bool freeze(struct machine *machine)
{
    struct machine_move *move = &machine->move;
    move->is_frozen = true;
    vcpus_pause(&machine->vcpus);
    if (!machine_runs(machine))
        return section_stream_fail(&move->mover, "the guest has just shut down or reset");
    rest(machine);
    if (!virtio_devices_leave_disks(&machine->devices) ||
        !machine_parts_leave_disks(&machine->parts))
        return section_stream_fail(&move->mover,
                                   "a disk has not completed all of the guest's requests");
    return section_say(&move->mover, "frozen");
}

// KVM reads an MSR only while its vCPU is out of the guest.
static bool check_limits(struct machine *machine)
{
    struct section_stream *mover = &machine->move.mover;
    struct device_state state = {.bytes = mover->bytes, .capacity = mover->length, .loads = true};
    struct cpu_msr_limits limits = {0};
    cpu_msr_limits_state(&limits, &state);
    if (limits.count == 0)
        return section_say(mover, "fits");
    vcpus_pause(&machine->vcpus);
    bool fits = vcpus_check_msrs(&machine->vcpus, &limits, mover->why);
    if (!machine->is_paused)
        vcpus_resume(&machine->vcpus);
    return fits && section_say(mover, "fits");
}

static bool follow(struct machine *machine)
{
    struct machine_move *move = &machine->move;
    if (section_is(&move->mover, "fits") && !move->is_frozen)
        return check_limits(machine);
    if (machine_epochs_is_meant(&move->mover))
        return machine_epochs_follow(machine);
    if (section_is(&move->mover, "harvest"))
        return harvest(machine);
    if (section_is(&move->mover, "missed") && move->missed.standby != 0) {
        missed_pages_give(machine);
        return true;
    }
    if (section_is(&move->mover, "freeze"))
        return freeze(machine);
    if (section_is(&move->mover, "state") && move->is_frozen)
        return machine_pass_state(machine, &move->mover, false);
    uint64_t percent = section_number(&move->mover);
    move->throttle_percent =
        percent < CONVERGENCE_THROTTLE_MAX ? (unsigned)percent : CONVERGENCE_THROTTLE_MAX;
    return section_require(&move->mover, "throttle");
}

void machine_move_hear(struct machine *machine)
{
    if (!section_get(&machine->move.mover) || !follow(machine))
        machine_move_hang_up(machine);
}

int machine_move_throttle(struct machine *machine)
{
    struct machine_move *move = &machine->move;
    unsigned percent = move->throttle_percent;
    if (percent == 0 || move->is_frozen || machine->is_paused)
        return -1;
    if (clock_now_ns(CLOCK_MONOTONIC) < move->runs_until_ns)
        return 1;
    struct pollfd mover = {move->mover.file, POLLIN, 0};
    vcpus_pause(&machine->vcpus);
    poll(&mover, 1, (int)(THROTTLE_RUNS_MS * percent / (100 - percent)));
    vcpus_resume(&machine->vcpus);
    move->runs_until_ns = clock_now_ns(CLOCK_MONOTONIC) + (uint64_t)THROTTLE_RUNS_MS * MS_NS;
    return THROTTLE_RUNS_MS;
}

// --- staying -------------------------------------------------------------------------------------

static void stay(struct machine *machine)
{
    struct machine_move *move = &machine->move;
    if (move->has_arrived && machine->options->stands_by)
        virtio_devices_discard_input(&machine->devices);
    if (clock_now_ms(CLOCK_MONOTONIC) >= move->missed.until_ms)
        missed_pages_end(machine);
    // If this fails, a log that goes on costs time only.
    set_log(machine, move->missed.standby != 0 ? move->dirty : (struct dirty_pages){.words = NULL});
    move->is_winding_down = machine->caches.are_in_use;
    if (move->has_arrived)
        virtio_devices_announce(&machine->devices);
    port_bus_lock(&machine->ports);
    machine_parts_stay(&machine->parts, move->has_arrived);
    port_bus_unlock(&machine->ports);
    move->is_frozen = move->has_arrived = false;
    machine_set_paused(machine, machine->is_paused);
}

void machine_move_end(struct machine *machine, uint64_t catch_up_ms)
{
    struct machine_move *move = &machine->move;
    machine_move_hang_up(machine);
    move->is_leaving = false;
    if (catch_up_ms > 0)
        move->missed.until_ms = clock_now_ms(CLOCK_MONOTONIC) + catch_up_ms;
    if (move->is_postponed) {
        close(move->postponed_files[0]);
        close(move->postponed_files[1]);
        move->is_postponed = false;
    }
    if (machine->epochs.gate.is_closed) {
        machine_epochs_end(machine);
        move->is_winding_down = true;
    }
    if (!move->is_winding_down)
        stay(machine);
}

static void leave_caches(struct machine *machine)
{
    struct machine_move *move = &machine->move;
    port_bus_lock(&machine->ports);
    bool are_drained = machine_caches_drain(machine);
    port_bus_unlock(&machine->ports);
    if (are_drained)
        stay(machine);
    if (!move->is_postponed)
        return;
    move->is_postponed = false;
    machine_move_begin(machine, move->postponed_files[0], move->postponed_files[1]);
}

// That takes a rest, and a request may still wait for the fence of the standby's host. Some guests
// are never idle.
static bool may_end_log(struct machine *machine)
{
    enum { BUSY_MS_MAX = 600000 };
    uint64_t now_ms = clock_now_ms(CLOCK_MONOTONIC), until_ms = machine->move.missed.until_ms;
    port_bus_lock(&machine->ports);
    bool may_end = now_ms >= until_ms &&
                   (virtio_devices_are_idle(&machine->devices) || now_ms >= until_ms + BUSY_MS_MAX);
    port_bus_unlock(&machine->ports);
    return may_end;
}

int machine_move_wind_down(struct machine *machine)
{
    enum { LOOK_EVERY_MS = 100 };
    const struct machine_move *move = &machine->move;
    if (move->is_winding_down)
        leave_caches(machine);
    else if (move->missed.standby != 0 && !move->is_leaving && may_end_log(machine))
        stay(machine);
    return move->is_winding_down || move->missed.standby != 0 ? LOOK_EVERY_MS : -1;
}

// --- arriving ------------------------------------------------------------------------------------

static void choose_pages(const struct machine *machine)
{
    guest_ram_advise(&machine->ram,
                     virtio_balloon_lent_bytes(&machine->devices.served.balloon) > 0);
}

// Disks start anew, without their bounce regions.
void machine_move_complete(struct machine *machine)
{
    port_bus_lock(&machine->ports);
    guest_ram_complete(&machine->ram);
    choose_pages(machine);
    if (!machine->move.is_frozen) {
        rest(machine);
        wake(machine);
    }
    port_bus_unlock(&machine->ports);
}

static bool take_base(struct machine *machine, int base)
{
    errno = base >= 0 ? -guest_ram_link(&machine->ram, base) : 0;
    return errno == 0 || fail(machine, "cannot map the shared memory of the linked clone");
}

static bool say_fits(struct machine *machine)
{
    struct section_stream *mover = &machine->move.mover;
    struct device_state state = {.bytes = mover->bytes, .capacity = SECTION_BYTES_MAX};
    cpu_msr_limits_state(&machine->vcpus.limits, &state);
    return section_put(mover, "fits", state.bytes, state.length);
}

// The mover gets rid of all of the state before it listens for what is wrong with it.
static bool load(struct machine *machine, struct section_stream *mover)
{
    rest(machine);
    if (machine_pass_state(machine, mover, true))
        return (!machine->options->stands_by || machine_epochs_take_caches(machine)) &&
               section_say(mover, "loaded");
    while (!section_is(mover, "end") && section_get(mover))
        continue;
    return false;
}

bool machine_move_arrive(struct machine *machine, bool is_built)
{
    struct machine_move *move = &machine->move;
    struct pollfd keeper = {machine->channel, POLLIN, 0};
    struct processor_model model = {0};
    struct message order;
    int files[MESSAGE_FILES_MAX];
    if (TEMP_FAILURE_RETRY(poll(&keeper, 1, -1)) < 0 ||
        !message_receive_files(machine->channel, &order, files))
        return false;
    section_stream_open(&move->mover, files[0], "", machine->why);
    move->has_arrived =
        is_built && take_base(machine, files[1]) && give_memory(machine) &&
        machine_pass_model(&model, &move->mover, true) &&
        vcpus_remodel(&machine->vcpus, &model, machine->system, machine->file, machine->why) &&
        say_fits(machine) &&
        (!machine->options->stands_by || machine_epochs_check_cards(machine)) &&
        load(machine, &move->mover);
    if (move->has_arrived) {
        cpu_msrs_drop_absent(&machine->vcpus.model, &machine->vcpus.limits);
        choose_pages(machine);
    }
    move->is_frozen = machine->vcpus.is_paused = true;
    machine_move_hang_up(machine);
    return move->has_arrived;
}
