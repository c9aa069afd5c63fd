// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/machine/checkpoint.h"

#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

enum { PAGE = GUEST_RAM_PAGE_BYTES, TRIM_EVERY = 256, NUMBERS_AT = CHECKPOINT_EXTRA_PAGES * PAGE };

static uint64_t capacity_of(uint64_t memory_bytes)
{
    return memory_bytes / PAGE + CHECKPOINT_EXTRA_PAGES;
}

static uint64_t copies_at(uint64_t capacity)
{
    return NUMBERS_AT + (capacity * sizeof(uint64_t) + PAGE - 1) / PAGE * PAGE;
}

static uint64_t bytes_of(uint64_t capacity)
{
    return copies_at(capacity) + capacity * PAGE;
}

int checkpoint_make(uint64_t memory_bytes)
{
    int file = memfd_create("checkpoint", MFD_CLOEXEC);
    if (file < 0 || ftruncate(file, (off_t)bytes_of(capacity_of(memory_bytes))) == 0)
        return file;
    close(file);
    return -1;
}

bool checkpoint_map(struct checkpoint *checkpoint, int file, uint64_t memory_bytes)
{
    uint64_t capacity = capacity_of(memory_bytes);
    uint8_t *all =
        mmap(NULL, bytes_of(capacity), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_NORESERVE, file, 0);
    if (all == MAP_FAILED)
        return false;
    madvise(all, bytes_of(capacity), MADV_DONTDUMP);
    *checkpoint = (struct checkpoint){.state = all,
                                      .numbers = (void *)(all + NUMBERS_AT),
                                      .copies = all + copies_at(capacity),
                                      .capacity = capacity};
    return true;
}

void checkpoint_unmap(struct checkpoint *checkpoint)
{
    if (checkpoint->state != NULL)
        munmap(checkpoint->state, bytes_of(checkpoint->capacity));
    checkpoint->state = NULL;
}

bool checkpoint_take_wire(const struct checkpoint *checkpoint, struct section_stream *from,
                          struct checkpoint_wire *wire)
{
    if (!section_require(from, "epoch"))
        return false;
    memcpy(wire, from->bytes, sizeof(*wire));
    return (from->length == sizeof(*wire) && le64_get(wire->page_count) <= checkpoint->capacity &&
            le64_get(wire->state_bytes) <= CHECKPOINT_STATE_BYTES) ||
           section_stream_fail(from, "a checkpoint does not match this VM");
}

void checkpoint_trim(struct checkpoint *checkpoint, uint64_t count)
{
    if (count > checkpoint->recent_count)
        checkpoint->recent_count = count;
    if (++checkpoint->use_count % TRIM_EVERY != 0)
        return;
    uint64_t kept = checkpoint->recent_count;
    if (checkpoint->resident_count > kept)
        madvise(checkpoint_copy(checkpoint, kept), (checkpoint->resident_count - kept) * PAGE,
                MADV_REMOVE);
    checkpoint->resident_count = kept;
    checkpoint->recent_count = 0;
}

// --- the state -----------------------------------------------------------------------------------

// Returns the place of the next bytes, and cuts `*length` to what is left.
static uint8_t *advance(struct checkpoint *checkpoint, size_t *length)
{
    size_t at = checkpoint->state_at, left = checkpoint->state_end - at;
    *length = *length < left ? *length : left;
    checkpoint->state_at += *length;
    return checkpoint->state + at;
}

static ssize_t read_state(struct section_stream *stream, void *bytes, size_t length)
{
    const uint8_t *from = advance(stream->context, &length);
    memcpy(bytes, from, length);
    return (ssize_t)length;
}

static ssize_t write_state(struct section_stream *stream, const void *bytes, size_t length)
{
    uint8_t *to = advance(stream->context, &length);
    memcpy(to, bytes, length);
    return (ssize_t)length;
}

void checkpoint_open_state(struct checkpoint *checkpoint, struct section_stream *stream,
                           struct text *why)
{
    section_stream_open(stream, -1, "the checkpoint", why);
    stream->read = read_state;
    stream->write = write_state;
    stream->context = checkpoint;
}

void checkpoint_rewind(struct checkpoint *checkpoint, size_t length)
{
    checkpoint->state_at = 0;
    checkpoint->state_end = length;
}
