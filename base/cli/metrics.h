// SPDX-License-Identifier: Apache-2.0
// Output in Prometheus's text format, version 0.0.4, or the same samples as JSON. Samples may be
// added in any order: they are printed grouped by metric, as the format requires.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

enum metric_type { METRIC_GAUGE, METRIC_COUNTER, METRIC_HISTOGRAM };

struct metric {
    const char *name;
    enum metric_type type;
    const char *help; // without quotes, backslashes or newlines
};

// Labels are pairs of a name and a value, followed by NULL. A value may have any bytes. Those that
// base/escape.h escapes, and the backslash, become \xNN, so different values stay different.
#define METRIC_LABELS(...) ((const char *const[]){__VA_ARGS__, NULL})

struct metric_histogram {
    size_t bound_count;
    const uint64_t *bounds_us;
    const uint64_t *buckets; // one more than bounds; not cumulative
    uint64_t sum_us;
};

struct metrics;

// `table` outlives the result, which is never NULL. `metric` below is an index into it.
struct metrics *metrics_new(const struct metric *table, size_t count, bool is_json);
// `labels` may be NULL.
void metrics_add(struct metrics *metrics, size_t metric, const char *const *labels, uint64_t value);
// The sample is in seconds.
void metrics_add_us(struct metrics *metrics, size_t metric, const char *const *labels,
                    uint64_t microseconds);
void metrics_add_histogram(struct metrics *metrics, size_t metric, const char *const *labels,
                           const struct metric_histogram *histogram);
// Prints the metrics that have samples, unless `out` is NULL, and frees `metrics`.
void metrics_finish(struct metrics *metrics, FILE *out);

// Prints the table itself, one metric a line with its name, type and help, or as JSON.
void metrics_describe(const struct metric *table, size_t count, bool is_json, FILE *out);
