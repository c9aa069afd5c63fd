// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/moving/memory_audit.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/cleanup.h"
#include "base/crc32c.h"
#include "base/host/clock.h"
#include "base/memory.h"

enum { PAGE = GUEST_RAM_PAGE_BYTES, SETTLING_EPOCHS = 3 };
enum { SHARE = 10 }; // a host that swaps, or a slow link, gives it a tenth of its time

// A guest's memory is a multiple of 2 MiB, so every slice is whole.
struct sums_wire {
    le64_t first;
    le32_t sums[AUDIT_PAGES];
};

static bool read_sums(const struct remote_ram *ram, uint64_t first, uint8_t *bytes,
                      struct sums_wire *wire, struct section_stream *stream)
{
    if (!remote_ram_read(ram, first, AUDIT_PAGES, bytes))
        return section_stream_fail(stream, "cannot read the guest's memory: %s", strerror(errno));
    wire->first = le64_make(first);
    for (size_t i = 0; i < AUDIT_PAGES; i++)
        wire->sums[i] = le32_make(crc32c(0, bytes + i * PAGE, PAGE));
    return true;
}

void memory_audit_deinit(struct memory_audit *audit)
{
    free(audit->bytes);
}

int memory_audit_rest_ms(const struct memory_audit *audit, int limit_ms)
{
    uint64_t now_ms = clock_now_ms(CLOCK_MONOTONIC);
    if (audit->epochs_left > 0)
        return limit_ms;
    return audit->due_ms <= now_ms ? 0 : (int)MIN(audit->due_ms - now_ms, (uint64_t)limit_ms);
}

bool memory_audit_ask(struct memory_audit *audit, const struct remote_ram *ram,
                      struct section_stream *to)
{
    struct sums_wire wire;
    if (audit->bytes == NULL)
        audit->bytes = memory_new((size_t)AUDIT_PAGES * PAGE);
    audit->first = audit->next;
    audit->next = (audit->first + AUDIT_PAGES) % (ram->length / PAGE);
    audit->asked_ms = clock_now_ms(CLOCK_MONOTONIC);
    return read_sums(ram, audit->first, audit->bytes, &wire, to) &&
           section_put(to, "sums", &wire, sizeof(wire));
}

static bool has_suspects(const struct memory_audit *audit)
{
    return !memory_is_zero(audit->suspects, sizeof(audit->suspects));
}

bool memory_audit_take(struct memory_audit *audit, struct section_stream *to)
{
    if (to->length != sizeof(audit->suspects))
        return section_stream_fail(to, "the standby's checksums are malformed");
    uint64_t took_ms = clock_now_ms(CLOCK_MONOTONIC) - audit->asked_ms;
    audit->due_ms = audit->asked_ms + MAX(AUDIT_EVERY_MS, SHARE * took_ms);
    memcpy(audit->suspects, to->bytes, sizeof(audit->suspects));
    audit->epochs_left = has_suspects(audit) ? SETTLING_EPOCHS : 0;
    return true;
}

bool memory_audit_pass_epoch(struct memory_audit *audit, const uint64_t *pages, uint64_t count)
{
    memset(audit->rewritten, 0, sizeof(audit->rewritten));
    if (audit->epochs_left == 0)
        return false;
    for (uint64_t i = 0; i < count; i++) {
        uint64_t index = pages[i] - audit->first;
        if (index < AUDIT_PAGES && isset(audit->suspects, index)) {
            clrbit(audit->suspects, index);
            setbit(audit->rewritten, index);
        }
    }
    audit->epochs_left = has_suspects(audit) ? audit->epochs_left - 1 : 0;
    return audit->epochs_left == 0;
}

bool memory_audit_doubts(const struct memory_audit *audit, uint64_t page)
{
    return page - audit->first < AUDIT_PAGES && isset(audit->rewritten, page - audit->first);
}

const uint8_t *memory_audit_take_stale(struct memory_audit *audit, unsigned *index)
{
    while (*index < AUDIT_PAGES && isclr(audit->suspects, *index))
        (*index)++;
    if (*index == AUDIT_PAGES)
        return NULL;
    clrbit(audit->suspects, *index);
    return audit->bytes + (size_t)*index * PAGE;
}

bool memory_audit_answer(struct section_stream *from, const struct remote_ram *ram)
{
    struct sums_wire theirs, ours = {0};
    uint8_t differing[AUDIT_PAGES / 8] = {0};
    memcpy(&theirs, from->bytes, sizeof(theirs));
    if (from->length != sizeof(theirs) || le64_get(theirs.first) > ram->length / PAGE - AUDIT_PAGES)
        return section_stream_fail(from, "the checksums do not match this VM");
    CLEANUP_FREE uint8_t *bytes = memory_resize(NULL, AUDIT_PAGES, PAGE);
    if (!read_sums(ram, le64_get(theirs.first), bytes, &ours, from))
        return false;
    for (size_t i = 0; i < AUDIT_PAGES; i++) {
        if (le32_get(ours.sums[i]) != le32_get(theirs.sums[i]))
            setbit(differing, i);
    }
    return section_put(from, "sums", differing, sizeof(differing));
}
