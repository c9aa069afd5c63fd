// SPDX-License-Identifier: Apache-2.0
#include "fs/query/stats_history.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/query/latency.h"

enum { SAMPLE_BYTES_MAX = 128 + LUN_COUNT_MAX * 192 }; // with 20 digits in each number

// A counter that has gone back has restarted from zero.
static uint64_t increase(uint64_t before, uint64_t now)
{
    return now >= before ? now - before : now;
}

static void add_io(struct text *text, const struct io_kind_meter *before,
                   const struct io_kind_meter *now)
{
    uint64_t bounds_us[HISTOGRAM_BOUNDS], buckets[HISTOGRAM_BUCKETS], requests = 0;
    for (unsigned i = 0; i < HISTOGRAM_BOUNDS; i++)
        bounds_us[i] = histogram_bounds_ns[i] / 1000;
    for (unsigned i = 0; i < HISTOGRAM_BUCKETS; i++) {
        buckets[i] = increase(before->latency.buckets[i], now->latency.buckets[i]);
        requests += buckets[i];
    }
    text_add(text, ",[%" PRIu64 ",%" PRIu64 ",%" PRIu64 ",%" PRIu64 "]", requests,
             increase(before->bytes, now->bytes),
             increase(before->latency.sum_ns, now->latency.sum_ns) / 1000,
             latency_p99_us(bounds_us, HISTOGRAM_BOUNDS, buckets));
}

static char *sample_of(const struct history_counters *before, const struct history_counters *now)
{
    TEXT(text, SAMPLE_BYTES_MAX);
    text_add(&text, "[%" PRIu64 ",%" PRIu64 ",%" PRIu64 ",%" PRIu64, now->time_ms,
             now->clock_ms - before->clock_ms, increase(before->lock_waits, now->lock_waits),
             increase(before->lock_wait_ns, now->lock_wait_ns) / 1000);
    for (unsigned i = 0; i < LUN_COUNT_MAX; i++) {
        if (!now->has_lun[i])
            continue;
        text_add(&text, ",[%u", i);
        add_io(&text, &before->luns[i].of[IO_READ], &now->luns[i].of[IO_READ]);
        add_io(&text, &before->luns[i].of[IO_WRITE], &now->luns[i].of[IO_WRITE]);
        text_add(&text, "]");
    }
    text_add(&text, "]");
    CHECK(!text.truncated);
    return memcpy(memory_new(text.length + 1), text.bytes, text.length);
}

void stats_history_add(struct stats_history *history, const struct history_counters *now)
{
    if (history->last.clock_ms != 0) {
        free(history->samples[history->next]);
        history->samples[history->next] = sample_of(&history->last, now);
        history->next = (history->next + 1) % HISTORY_SAMPLES_MAX;
    }
    history->last = *now;
}

char *stats_history_to_text(const struct stats_history *history)
{
    size_t bytes = sizeof("[]");
    for (unsigned i = 0; i < HISTORY_SAMPLES_MAX; i++)
        bytes += history->samples[i] != NULL ? strlen(history->samples[i]) + 1 : 0;
    struct text text;
    text_init(&text, memory_new(bytes), bytes);
    text_add(&text, "[");
    for (unsigned i = 0; i < HISTORY_SAMPLES_MAX; i++) {
        const char *sample = history->samples[(history->next + i) % HISTORY_SAMPLES_MAX];
        if (sample != NULL)
            text_add(&text, "%s%s", text.length > 1 ? "," : "", sample);
    }
    text_add(&text, "]");
    return text.bytes;
}

void stats_history_deinit(struct stats_history *history)
{
    for (unsigned i = 0; i < HISTORY_SAMPLES_MAX; i++)
        free(history->samples[i]);
}
