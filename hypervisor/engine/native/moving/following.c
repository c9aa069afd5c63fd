// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/moving/following.h"

#include <errno.h>
#include <string.h>

#include "base/cleanup.h"
#include "hypervisor/engine/native/machine/checkpoint.h"
#include "hypervisor/engine/native/machine/epoch_pace.h"
#include "hypervisor/engine/native/moving/page_changes.h"
#include "hypervisor/link/link.h"
#include "hypervisor/vm/log/vm_log.h"

enum { PAGE = GUEST_RAM_PAGE_BYTES };

struct following {
    struct section_stream *from, state;
    struct remote_ram *ram;
    struct checkpoint checkpoint; // the state of the last one, and the copies of the next
    uint64_t count;               // of those copies
    struct checkpoint_wire wire;  // of the last one
};

static bool read_in_place(const void *context, uint64_t page, size_t count, void *bytes)
{
    const struct following *f = context;
    uint64_t memory_pages = f->ram->length / PAGE;
    if (page < memory_pages)
        return remote_ram_read(f->ram, page, count, bytes);
    memcpy(bytes, f->checkpoint.state + (page - memory_pages) * PAGE, count * PAGE);
    return true;
}

static bool put_in_place(void *context, uint64_t page, const void *bytes)
{
    const struct following *f = context;
    uint64_t memory_pages = f->ram->length / PAGE;
    if (page < memory_pages)
        return remote_ram_write(f->ram, page, bytes);
    memcpy(f->checkpoint.state + (page - memory_pages) * PAGE, bytes, PAGE);
    return true;
}

static bool put_aside(void *context, uint64_t page, const void *bytes)
{
    struct following *f = context;
    errno = EOVERFLOW;
    if (f->count == f->checkpoint.capacity)
        return false;
    memcpy(checkpoint_copy(&f->checkpoint, f->count), bytes, PAGE);
    f->checkpoint.numbers[f->count++] = page;
    return true;
}

static bool receive(struct following *f, bool (*put)(void *, uint64_t, const void *))
{
    const struct page_store store = {f->checkpoint.capacity, put, f};
    struct checkpoint_wire wire;
    f->count = 0;
    do {
        if (!section_get(f->from))
            return false;
    } while (section_is(f->from, "changes") && page_changes_unpack(f->from, read_in_place, &store));
    if (!checkpoint_take_wire(&f->checkpoint, f->from, &wire))
        return false;
    f->wire = wire;
    return true;
}

static bool confirm(const struct following *f)
{
    return section_put_number(f->from, "safe", le64_get(f->wire.epoch));
}

static bool apply(struct following *f)
{
    for (uint64_t i = 0; i < f->count; i++) {
        if (!put_in_place(f, f->checkpoint.numbers[i], checkpoint_copy(&f->checkpoint, i)))
            return section_stream_fail(&f->state, "cannot write the guest's memory: %s",
                                       strerror(errno));
    }
    checkpoint_trim(&f->checkpoint, f->count);
    return true;
}

// A section of a newer lunvm is refused now, and not when the state is needed.
static bool can_read_state(struct following *f)
{
    checkpoint_rewind(&f->checkpoint, le64_get(f->wire.state_bytes));
    while (section_get(&f->state)) {
        if (section_is(&f->state, "end"))
            return true;
    }
    return false;
}

// The answer goes out before the copying, which then overlaps the primary's next epoch. False: the
// memory is of no epoch.
static bool follow(struct following *f)
{
    bool is_linked = true;
    while (is_linked && receive(f, put_aside)) {
        is_linked = confirm(f);
        if (!apply(f))
            return false;
    }
    return true;
}

static bool load(struct following *f, struct section_stream *machine)
{
    checkpoint_rewind(&f->checkpoint, le64_get(f->wire.state_bytes));
    return section_pass_all(&f->state, machine, NULL) && section_expect(machine, "loaded");
}

static bool check_cards(struct section_stream *from, struct section_stream *machine)
{
    return section_pass(from, machine) && section_expect(machine, "fits") &&
           section_pass(machine, from);
}

// Nothing is worth keeping before the first checkpoint, which can be large, so that goes in place.
// The standby is the more patient end: if it gives up first, the VM loses it for nothing.
static bool stand_by(struct following *f, struct arrival *arrival, struct section_stream *machine)
{
    if (!check_cards(f->from, machine) || !receive(f, put_in_place) || !can_read_state(f) ||
        !confirm(f))
        return false;
    link_set_patience(f->from, 2 * (arrival->timeout_ms + EPOCH_LIMIT_MS));
    if (!follow(f))
        return false;
    link_close(f->from);
    vm_log("lost the link to the primary: %s", arrival->why.bytes);
    text_init(&arrival->why, arrival->why_bytes, sizeof(arrival->why_bytes));
    return load(f, machine);
}

bool following_run(struct arrival *arrival, struct section_stream *machine, struct remote_ram *ram)
{
    struct following f = {.from = &arrival->from, .ram = ram};
    CLEANUP_CLOSE int file = checkpoint_make(ram->length);
    if (file < 0 || !checkpoint_map(&f.checkpoint, file, ram->length))
        return section_stream_fail(machine, "cannot allocate a checkpoint: %s", strerror(errno));
    checkpoint_open_state(&f.checkpoint, &f.state, &arrival->why);
    bool is_loaded = stand_by(&f, arrival, machine);
    section_stream_close(&f.state);
    checkpoint_unmap(&f.checkpoint);
    return is_loaded;
}
