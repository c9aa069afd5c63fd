// SPDX-License-Identifier: Apache-2.0
#include "base/block/write_log.h"

#include <stdlib.h>

#include "base/check.h"

enum { UNIT_SHIFT_LEAST = 12, WORD_BITS = 64 };
static const uint64_t units_most = (uint64_t)1 << 28; // 32 MiB of bits, for a TiB in blocks

struct write_log_period {
    struct write_log_period *before;
    uint64_t start, end;
    unsigned unit_shift;
    uint64_t word_count;
    uint64_t next_word; // where write_log_take goes on
    _Atomic uint64_t words[];
};

void write_log_init(struct write_log *log)
{
    atomic_init(&log->current, NULL);
    log->last = NULL;
    log->read_cache = NULL;
}

void write_log_deinit(struct write_log *log)
{
    struct write_log_period *period = log->last;
    while (period != NULL) {
        struct write_log_period *before = period->before;
        free(period);
        period = before;
    }
    write_log_init(log);
}

// A period stays until the end: a lane may have looked it up just before it was over.
void write_log_begin(struct write_log *log, uint64_t start, uint64_t end)
{
    unsigned shift = UNIT_SHIFT_LEAST;
    CHECK(start < end);
    while ((end - start) >> shift > units_most)
        shift++;
    uint64_t words = (((end - start) >> shift) + WORD_BITS) / WORD_BITS;
    struct write_log_period *period = calloc(1, sizeof(*period) + words * sizeof(period->words[0]));
    CHECK(period != NULL);
    period->before = log->last;
    period->start = start;
    period->end = end;
    period->unit_shift = shift;
    period->word_count = words;
    log->last = period;
    atomic_store_explicit(&log->current, period, memory_order_release);
}

void write_log_end(struct write_log *log)
{
    atomic_store_explicit(&log->current, NULL, memory_order_release);
}

void write_log_mark(struct write_log_period *period, uint64_t offset, uint64_t length)
{
    uint64_t end = offset + length;
    if (offset >= period->end || end <= period->start || length == 0)
        return;
    uint64_t from = offset > period->start ? offset - period->start : 0;
    uint64_t to = (end < period->end ? end : period->end) - period->start;
    uint64_t last = (to - 1) >> period->unit_shift;
    for (uint64_t unit = from >> period->unit_shift; unit <= last; unit++)
        atomic_fetch_or_explicit(&period->words[unit / WORD_BITS],
                                 (uint64_t)1 << (unit % WORD_BITS), memory_order_release);
}

// The first marked unit from `next_word` on, all around.
static bool find(struct write_log_period *period, uint64_t *unit)
{
    for (uint64_t i = 0; i < period->word_count; i++) {
        uint64_t word = (period->next_word + i) % period->word_count;
        uint64_t bits = atomic_load_explicit(&period->words[word], memory_order_acquire);
        if (bits == 0)
            continue;
        period->next_word = word;
        *unit = word * WORD_BITS + (uint64_t)__builtin_ctzll(bits);
        return true;
    }
    return false;
}

static bool take_unit(struct write_log_period *period, uint64_t unit)
{
    uint64_t bit = (uint64_t)1 << (unit % WORD_BITS);
    return unit / WORD_BITS < period->word_count &&
           (atomic_fetch_and_explicit(&period->words[unit / WORD_BITS], ~bit,
                                      memory_order_acq_rel) &
            bit) != 0;
}

bool write_log_take(struct write_log *log, uint64_t *offset, uint64_t *length)
{
    struct write_log_period *period = atomic_load_explicit(&log->current, memory_order_relaxed);
    uint64_t first, count = 0;
    if (period == NULL || !find(period, &first))
        return false;
    uint64_t most = (uint64_t)WRITE_LOG_PIECE_BYTES >> period->unit_shift;
    while (count < (most > 0 ? most : 1) && take_unit(period, first + count))
        count++;
    uint64_t end = period->start + ((first + count) << period->unit_shift);
    *offset = period->start + (first << period->unit_shift);
    *length = (end < period->end ? end : period->end) - *offset;
    return true;
}

bool write_log_is_empty(const struct write_log *log)
{
    struct write_log_period *period = atomic_load_explicit(&log->current, memory_order_relaxed);
    uint64_t unit;
    return period == NULL || !find(period, &unit);
}
