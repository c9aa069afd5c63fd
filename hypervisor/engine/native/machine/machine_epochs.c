// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/machine/machine_epochs.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/socket_files.h"
#include "hypervisor/engine/native/machine/machine_state.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/terminal.h"

enum { PAGE = GUEST_RAM_PAGE_BYTES, MS_NS = 1000000, COUNT_EVERY_NS = 100 * MS_NS };

// --- output --------------------------------------------------------------------------------------

// A serial port cannot make its guest wait, so it loses what exceeds the queue.
void machine_epochs_print(struct machine *machine, uint8_t byte)
{
    struct machine_epochs *epochs = &machine->epochs;
    if (!epochs->gate.is_closed)
        terminal_write(byte);
    else if (!held_output_is_full(&epochs->console))
        held_output_add_byte(&epochs->console, output_gate_stamp(&epochs->gate), byte);
}

void machine_epochs_hurry(struct machine *machine)
{
    port_bus_lock(&machine->ports);
    output_gate_stamp(&machine->epochs.gate);
    port_bus_unlock(&machine->ports);
}

// Under the lock of the devices.
static void release(struct machine *machine)
{
    struct machine_epochs *epochs = &machine->epochs;
    const struct held_piece *piece;
    virtio_devices_release(&machine->devices);
    machine_parts_release(&machine->parts);
    while ((piece = held_output_peek(&epochs->console, &epochs->gate)) != NULL) {
        terminal_write_all(piece->bytes, piece->length);
        held_output_drop_first(&epochs->console);
    }
}

// --- checkpoints ---------------------------------------------------------------------------------

static void resume(struct machine *machine)
{
    if (!machine->is_paused)
        vcpus_resume(&machine->vcpus);
}

static void copy_page(struct machine_epochs *epochs, uint64_t number, const uint8_t *bytes)
{
    epochs->checkpoint.numbers[epochs->unconfirmed_count] = number;
    memcpy(checkpoint_copy(&epochs->checkpoint, epochs->unconfirmed_count++), bytes, PAGE);
}

static void copy_pages(struct machine *machine)
{
    for (uint64_t page = 0; dirty_pages_take(&machine->move.dirty, &page);)
        copy_page(&machine->epochs, page, machine->ram.bytes + page * PAGE);
    for (unsigned i = 0; i < MACHINE_DISKS_MAX; i++) {
        struct cache_image *image = &machine->caches.images[i];
        uint64_t first = machine->ram.length / PAGE + checkpoint_cache_page(i), page = 0;
        const uint8_t *bytes;
        while (image->is_replicated && (bytes = cache_image_take_changed(image, &page)) != NULL)
            copy_page(&machine->epochs, first + page, bytes);
    }
}

// Behind the closed gate this process serves all devices, or marks their writes.
static bool harvest(struct machine *machine)
{
    struct dirty_pages *dirty = &machine->move.dirty;
    return harvest_collect(&machine->harvest, dirty, !machine->epochs.has_confirmed) &&
           harvest_protect(&machine->harvest, dirty,
                           epoch_pace_affords_hot_pages(dirty_pages_bytes(dirty),
                                                        machine->epochs.gate.has_output));
}

// Nothing of the guest runs. The state comes first, because KVM may write to the guest's memory
// when it is asked for it.
static bool capture(struct machine *machine, struct checkpoint_wire *wire)
{
    struct machine_epochs *epochs = &machine->epochs;
    checkpoint_rewind(&epochs->checkpoint, CHECKPOINT_STATE_BYTES);
    if (!machine_pass_state(machine, &epochs->state, false))
        return false;
    if (!harvest(machine))
        return section_stream_fail(&machine->move.mover,
                                   "cannot read the dirty page log from KVM: %s", strerror(errno));
    copy_pages(machine);
    wire->state_bytes = le64_make(epochs->checkpoint.state_at);
    wire->page_count = le64_make(epochs->unconfirmed_count);
    wire->epoch = le64_make(output_gate_seal(&epochs->gate));
    return true;
}

static bool end_epoch(struct machine *machine)
{
    struct machine_epochs *epochs = &machine->epochs;
    struct checkpoint_wire wire;
    uint64_t paused_ns = clock_now_ns(CLOCK_MONOTONIC);
    vcpus_pause(&machine->vcpus);
    if (!machine_runs(machine))
        return true;
    port_bus_lock(&machine->ports);
    virtio_devices_seal(&machine->devices);
    bool is_captured = capture(machine, &wire);
    virtio_devices_continue(&machine->devices);
    port_bus_unlock(&machine->ports);
    uint64_t now_ns = clock_now_ns(CLOCK_MONOTONIC);
    resume(machine);
    epoch_pace_begin(&epochs->pace, now_ns, now_ns - paused_ns);
    epochs->counted_ns = now_ns;
    epochs->is_full = false;
    epochs->phase = EPOCHS_SENDING;
    wire.pause_ns = le64_make(now_ns - paused_ns);
    return is_captured && section_put(&machine->move.mover, "epoch", &wire, sizeof(wire));
}

// Returns when it is due again. The checkpoint's own harvest reports a failure.
static uint64_t count_dirty_pages(struct machine *machine, uint64_t now_ns)
{
    struct machine_epochs *epochs = &machine->epochs;
    uint64_t limit = epoch_pace_dirty_limit(&epochs->pace, machine->ram.length);
    if (machine->ram.length <= limit || epochs->is_full)
        return UINT64_MAX;
    if (now_ns >= epochs->counted_ns + COUNT_EVERY_NS) {
        epochs->counted_ns = now_ns;
        epochs->is_full = !harvest_peek(&machine->harvest, &machine->move.dirty, false) ||
                          dirty_pages_bytes(&machine->move.dirty) >= limit;
    }
    return epochs->counted_ns + COUNT_EVERY_NS;
}

static uint64_t next_step_ns(const struct machine_epochs *epochs)
{
    bool is_urgent = epochs->gate.has_output || epochs->is_full;
    if (epochs->phase == EPOCHS_READY)
        return epoch_pace_due_ns(&epochs->pace, is_urgent);
    return is_urgent ? epoch_pace_limit_ns(&epochs->pace) : UINT64_MAX;
}

int machine_epochs_work(struct machine *machine)
{
    struct machine_epochs *epochs = &machine->epochs;
    if (epochs->phase == EPOCHS_NONE || epochs->phase == EPOCHS_STALLED)
        return -1;
    uint64_t now_ns = clock_now_ns(CLOCK_MONOTONIC);
    port_bus_lock(&machine->ports);
    uint64_t count_ns = count_dirty_pages(machine, now_ns), step_ns = next_step_ns(epochs);
    port_bus_unlock(&machine->ports);
    uint64_t due_ns = MIN(count_ns, step_ns);
    if (now_ns < due_ns)
        return due_ns != UINT64_MAX ? (int)((due_ns - now_ns + MS_NS - 1) / MS_NS) : -1;
    if (epochs->phase == EPOCHS_SENDING) {
        vcpus_pause(&machine->vcpus);
        epochs->phase = EPOCHS_STALLED;
        return -1;
    }
    if (!end_epoch(machine))
        machine_move_hang_up(machine);
    return COUNT_EVERY_NS / MS_NS;
}

// --- the mover -----------------------------------------------------------------------------------

static bool put_cards(struct machine *machine)
{
    le64_t features[MACHINE_CARDS_MAX];
    for (unsigned i = 0; i < MACHINE_CARDS_MAX; i++)
        features[i] = le64_make(virtio_devices_card_features(&machine->devices, i));
    return section_put(&machine->move.mover, "cards", features, sizeof(features));
}

// A migration finds this out when it loads the state. A standby does that only when it is too late.
bool machine_epochs_check_cards(struct machine *machine)
{
    struct section_stream *mover = &machine->move.mover;
    le64_t features[MACHINE_CARDS_MAX] = {0};
    if (!section_expect(mover, "cards"))
        return false;
    memcpy(features, mover->bytes,
           mover->length < sizeof(features) ? mover->length : sizeof(features));
    for (unsigned i = 0; i < MACHINE_CARDS_MAX; i++) {
        if ((le64_get(features[i]) & ~virtio_devices_card_features(&machine->devices, i)) != 0)
            return section_stream_refuse(mover, CODE_STANDBY,
                                         "a NIC of the VM would have fewer features on this host; "
                                         "check that it has the kernel module vhost_net");
    }
    return section_say(mover, "fits");
}

bool machine_epochs_take_caches(struct machine *machine)
{
    struct section_stream *mover = &machine->move.mover;
    CLEANUP_CLOSE int file = -1;
    char byte;
    return (socket_files_receive(mover->file, &byte, 1, &file, 1, 0) &&
            machine_caches_adopt(machine, file)) ||
           section_stream_fail(mover, "cannot load the disks' write caches: %s", strerror(errno));
}

// A request that a disk has taken and not answered would not be among those that a standby repeats.
static bool close_gate(struct machine *machine)
{
    struct section_stream *mover = &machine->move.mover;
    port_bus_lock(&machine->ports);
    virtio_devices_rest(&machine->devices);
    if (!virtio_devices_are_answered(&machine->devices))
        section_stream_fail(mover, "a disk has not completed the guest's requests");
    else if (!machine_caches_begin(machine, true))
        section_stream_fail(mover, "cannot create the disks' write caches: %s", strerror(errno));
    else
        output_gate_close(&machine->epochs.gate);
    virtio_devices_wake(&machine->devices);
    port_bus_unlock(&machine->ports);
    return machine->epochs.gate.is_closed;
}

static bool hold(struct machine *machine)
{
    struct machine_epochs *epochs = &machine->epochs;
    struct section_stream *mover = &machine->move.mover;
    CLEANUP_CLOSE int file = -1;
    char byte;
    memcpy(&epochs->hold, mover->bytes, sizeof(epochs->hold));
    if (!socket_files_receive(mover->file, &byte, 1, &file, 1, 0) ||
        !checkpoint_map(&epochs->checkpoint, file, machine->ram.length))
        return section_stream_fail(mover, "cannot map the checkpoint: %s", strerror(errno));
    checkpoint_open_state(&epochs->checkpoint, &epochs->state, mover->why);
    machine->move.throttle_percent = 0;
    missed_pages_end(machine);
    harvest_begin_epochs(&machine->harvest, &machine->move.dirty);
    return close_gate(machine) && section_say(mover, "holds");
}

// A guest that is stalled continues after the next checkpoint, which is overdue.
static bool confirm(struct machine *machine)
{
    struct section_stream *mover = &machine->move.mover;
    port_bus_lock(&machine->ports);
    bool is_expected = output_gate_confirm(&machine->epochs.gate, section_number(mover));
    release(machine);
    port_bus_unlock(&machine->ports);
    if (!is_expected)
        return section_stream_fail(mover, "the standby has confirmed the wrong epoch");
    epoch_pace_confirm(&machine->epochs.pace, clock_now_ns(CLOCK_MONOTONIC),
                       machine->epochs.unconfirmed_count * PAGE);
    machine->epochs.phase = EPOCHS_READY;
    machine->epochs.has_confirmed = true;
    machine->epochs.unconfirmed_count = 0;
    return true;
}

bool machine_epochs_is_meant(const struct section_stream *mover)
{
    return section_is(mover, "cards") || section_is(mover, "hold") || section_is(mover, "begin") ||
           section_is(mover, "safe");
}

bool machine_epochs_follow(struct machine *machine)
{
    struct section_stream *mover = &machine->move.mover;
    if (section_is(mover, "cards"))
        return put_cards(machine);
    if (!machine->epochs.gate.is_closed)
        return section_require(mover, "hold") && hold(machine);
    if (machine->epochs.phase != EPOCHS_NONE)
        return section_require(mover, "safe") && confirm(machine);
    machine->epochs.pace = (struct epoch_pace){.began_ns = 0};
    machine->epochs.phase = EPOCHS_READY;
    return section_require(mover, "begin");
}

// --- the end -------------------------------------------------------------------------------------

void machine_epochs_stop(struct machine *machine)
{
    struct machine_epochs *epochs = &machine->epochs;
    if (epochs->phase != EPOCHS_NONE)
        resume(machine);
    epochs->phase = EPOCHS_NONE;
    if (epochs->has_confirmed)
        missed_pages_begin(machine, epochs->hold.standby, epochs->checkpoint.numbers,
                           epochs->unconfirmed_count);
    epochs->has_confirmed = false;
    epochs->unconfirmed_count = 0;
    harvest_end_epochs(&machine->harvest);
    section_stream_close(&epochs->state);
    checkpoint_unmap(&epochs->checkpoint);
}

void machine_epochs_end(struct machine *machine)
{
    port_bus_lock(&machine->ports);
    output_gate_open(&machine->epochs.gate);
    release(machine);
    port_bus_unlock(&machine->ports);
}

void machine_epochs_deinit(struct machine_epochs *epochs)
{
    section_stream_close(&epochs->state);
    checkpoint_unmap(&epochs->checkpoint);
    held_output_deinit(&epochs->console);
}
