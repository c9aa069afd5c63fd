// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/moving/following.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/socket_files.h"
#include "base/memory.h"
#include "hypervisor/engine/native/machine/checkpoint.h"
#include "hypervisor/engine/native/machine/epoch_pace.h"
#include "hypervisor/engine/native/moving/kept_memory.h"
#include "hypervisor/engine/native/moving/memory_audit.h"
#include "hypervisor/engine/native/moving/page_changes.h"
#include "hypervisor/link/link.h"
#include "hypervisor/link/moving/standby_wire.h"
#include "hypervisor/vm/log/vm_log.h"

enum { PAGE = GUEST_RAM_PAGE_BYTES };

struct following {
    struct arrival *arrival;
    bool is_linked;
    uint64_t heard_ms, silent_ms; // when the last section came; the same after a silence
    int file;                     // of the checkpoint
    struct section_stream *from, state;
    struct remote_ram *ram;
    struct checkpoint checkpoint; // the state of the last one, and the copies of the next
    uint64_t count;               // of those copies
    struct twin_wire *twins;      // of the next
    size_t twin_count;
    struct checkpoint_wire wire; // of the last one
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

static bool take_twins(struct following *f)
{
    uint64_t memory_pages = f->ram->length / PAGE;
    f->twin_count = f->from->length / sizeof(*f->twins);
    memcpy(f->twins, f->from->bytes, f->twin_count * sizeof(*f->twins));
    for (const struct twin_wire *twin = f->twins; twin < f->twins + f->twin_count; twin++) {
        if (le64_get(twin->source) >= memory_pages || le64_get(twin->page) < memory_pages ||
            le64_get(twin->page) >= f->checkpoint.capacity)
            return section_stream_fail(f->from, "a checkpoint does not match this VM");
    }
    return true;
}

static bool get_section(struct following *f)
{
    bool has_come = section_get(f->from);
    uint64_t now_ms = clock_now_ms(CLOCK_MONOTONIC);
    if (f->heard_ms != 0 && now_ms - f->heard_ms > f->arrival->timeout_ms / 2)
        f->silent_ms = now_ms;
    f->heard_ms = now_ms;
    return has_come;
}

static bool take_section(struct following *f, const struct page_store *store)
{
    if (section_is(f->from, "beat"))
        return section_say(f->from, "beat");
    if (section_is(f->from, "sums"))
        return memory_audit_answer(f->from, f->ram);
    if (section_is(f->from, "twins"))
        return take_twins(f);
    return section_require(f->from, "changes") &&
           page_changes_unpack(f->from, read_in_place, store);
}

static bool receive(struct following *f, bool (*put)(void *, uint64_t, const void *))
{
    const struct page_store store = {f->checkpoint.capacity, put, f};
    struct checkpoint_wire wire;
    f->count = f->twin_count = 0;
    do {
        if (!get_section(f))
            return false;
    } while (!section_is(f->from, "epoch") && take_section(f, &store));
    if (!checkpoint_take_wire(&f->checkpoint, f->from, &wire))
        return false;
    f->wire = wire;
    return true;
}

static bool confirm(const struct following *f)
{
    return section_put_number(f->from, "safe", le64_get(f->wire.epoch));
}

// The copies, and then the twins.
static bool apply_one(struct following *f, uint64_t index)
{
    uint8_t bytes[PAGE];
    if (index < f->count)
        return put_in_place(f, f->checkpoint.numbers[index],
                            checkpoint_copy(&f->checkpoint, index));
    const struct twin_wire *twin = &f->twins[index - f->count];
    return read_in_place(f, le64_get(twin->source), 1, bytes) &&
           put_in_place(f, le64_get(twin->page), bytes);
}

// It is finished whatever becomes of the link.
static bool apply(struct following *f)
{
    for (uint64_t i = 0; i < f->count + f->twin_count; i++) {
        if (!apply_one(f, i))
            return section_stream_fail(&f->state, "cannot write the guest's memory: %s",
                                       strerror(errno));
        if ((i + 1) % CHANGES_BUSY_PAGES == 0 && f->is_linked)
            f->is_linked = section_say(f->from, "busy");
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
    while (f->is_linked && receive(f, put_aside)) {
        f->is_linked = confirm(f);
        if (!apply(f))
            return false;
        f->heard_ms = clock_now_ms(CLOCK_MONOTONIC);
    }
    return true;
}

static bool load(struct following *f, struct section_stream *machine)
{
    checkpoint_rewind(&f->checkpoint, le64_get(f->wire.state_bytes));
    if (!section_pass_all(&f->state, machine, NULL))
        return false;
    // A VM process that has refused the state does not take the file, and says why.
    bool is_sent = socket_files_send(machine->file, &(struct iovec){(void *)"", 1}, 1, &f->file, 1,
                                     MSG_NOSIGNAL);
    if (!is_sent)
        shutdown(machine->file, SHUT_WR);
    return section_expect(machine, "loaded");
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
    if (!check_cards(f->from, machine) || !receive(f, put_in_place) || !apply(f) ||
        !can_read_state(f) || !confirm(f))
        return false;
    link_set_patience(f->from, 2 * (arrival->timeout_ms + EPOCH_LIMIT_MS));
    if (!follow(f))
        return false;
    link_close(f->from);
    vm_log("lost the link to the primary: %s", arrival->why.bytes);
    text_init(&arrival->why, arrival->why_bytes, sizeof(arrival->why_bytes));
    return load(f, machine);
}

// A primary that ends its standby just hangs up, and the memory is then freed at once. After a
// silence it may have given up on the link, whose last data and end come late.
static bool may_catch_up(const struct following *f)
{
    bool was_silent = f->silent_ms != 0 && f->heard_ms - f->silent_ms < STANDBY_RETURN_MS;
    return f->ram->private_file < 0 && (was_silent || link_was_broken(f->from));
}

bool following_run(struct arrival *arrival, struct section_stream *machine, struct remote_ram *ram)
{
    CLEANUP_CLOSE int file = checkpoint_make(ram->length);
    CLEANUP_FREE struct twin_wire *twins = memory_new(TWINS_MAX * sizeof(*twins));
    struct following f = {.arrival = arrival,
                          .is_linked = true,
                          .file = file,
                          .from = &arrival->from,
                          .ram = ram,
                          .twins = twins};
    if (file < 0 || !checkpoint_map(&f.checkpoint, file, ram->length))
        return section_stream_fail(machine, "cannot allocate a checkpoint: %s", strerror(errno));
    checkpoint_open_state(&f.checkpoint, &f.state, &arrival->why);
    bool is_loaded = stand_by(&f, arrival, machine);
    section_stream_close(&f.state);
    checkpoint_unmap(&f.checkpoint);
    if (is_loaded && may_catch_up(&f))
        kept_memory_leave(arrival, arrival->manifest.id, ram->file);
    return is_loaded;
}
