// SPDX-License-Identifier: Apache-2.0
#include "base/cli/metrics.h"

#include <inttypes.h>
#include <string.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/escape.h"
#include "base/memory.h"
#include "base/text.h"

enum { NUMBER_BYTES = 32, ESCAPE_BYTES = 4, US_PER_S = 1000000 };

static const char *const type_names[] = {"gauge", "counter", "histogram"};

struct samples {
    FILE *stream; // NULL: there are none
    char *bytes;
    size_t length;
};

struct metrics {
    const struct metric *table;
    size_t count;
    bool is_json;
    struct samples samples[];
};

struct metrics *metrics_new(const struct metric *table, size_t count, bool is_json)
{
    struct metrics *metrics = memory_new(sizeof(*metrics) + count * sizeof(struct samples));
    metrics->table = table;
    metrics->count = count;
    metrics->is_json = is_json;
    return metrics;
}

// --- labels --------------------------------------------------------------------------------------

// The result has no control character, so both formats quote it alike.
static void print_value(FILE *out, const char *value)
{
    size_t capacity = ESCAPE_BYTES * strlen(value) + 1;
    CLEANUP_FREE char *copy = memory_new(capacity);
    CLEANUP_FREE char *bytes = memory_new(capacity);
    struct text escaped;
    text_copy(copy, capacity, value);
    text_init(&escaped, bytes, capacity);
    for (char *rest = copy; rest != NULL;) {
        escape_add(&escaped, strsep(&rest, "\\"));
        if (rest != NULL)
            text_add(&escaped, "\\x5c");
    }
    fputc('"', out);
    for (const char *at = bytes; *at != '\0'; at++) {
        if (*at == '"' || *at == '\\')
            fputc('\\', out);
        fputc(*at, out);
    }
    fputc('"', out);
}

// Without the braces. The caller frees it.
static char *format_labels(const struct metrics *metrics, const char *const *labels)
{
    char *bytes = NULL;
    size_t length;
    FILE *out = open_memstream(&bytes, &length);
    CHECK(out != NULL);
    for (size_t i = 0; labels != NULL && labels[i] != NULL; i += 2) {
        fprintf(out, metrics->is_json ? "%s\"%s\":" : "%s%s=", i > 0 ? "," : "", labels[i]);
        print_value(out, labels[i + 1]);
    }
    CHECK(fclose(out) == 0);
    return bytes;
}

// --- samples -------------------------------------------------------------------------------------

struct sample {
    const char *suffix, *labels;
    const char *bound; // the label `le`; NULL: none
    char value[NUMBER_BYTES];
};

static void format_count(char number[NUMBER_BYTES], uint64_t count)
{
    snprintf(number, NUMBER_BYTES, "%" PRIu64, count);
}

// Exact, and without trailing zeros: a bucket's bound is compared as text.
static void format_seconds(char number[NUMBER_BYTES], uint64_t us)
{
    int length =
        snprintf(number, NUMBER_BYTES, "%" PRIu64 ".%06" PRIu64, us / US_PER_S, us % US_PER_S);
    while (number[length - 1] == '0')
        length--;
    number[number[length - 1] == '.' ? length - 1 : length] = '\0';
}

static void add_sample(struct metrics *metrics, size_t metric, const struct sample *sample)
{
    CHECK(metric < metrics->count);
    struct samples *samples = &metrics->samples[metric];
    const char *name = metrics->table[metric].name;
    bool is_first = samples->stream == NULL, has_labels = sample->labels[0] != '\0';
    char bound[2 * NUMBER_BYTES] = "";
    if (is_first)
        samples->stream = open_memstream(&samples->bytes, &samples->length);
    CHECK(samples->stream != NULL);
    if (sample->bound != NULL)
        snprintf(bound, sizeof(bound), metrics->is_json ? "%s\"le\":\"%s\"" : "%sle=\"%s\"",
                 has_labels ? "," : "", sample->bound);
    if (metrics->is_json)
        fprintf(samples->stream, "%s\n    {\"name\":\"%s%s\",\"labels\":{%s%s},\"value\":%s}",
                is_first ? "" : ",", name, sample->suffix, sample->labels, bound, sample->value);
    else if (has_labels || sample->bound != NULL)
        fprintf(samples->stream, "%s%s{%s%s} %s\n", name, sample->suffix, sample->labels, bound,
                sample->value);
    else
        fprintf(samples->stream, "%s%s %s\n", name, sample->suffix, sample->value);
}

void metrics_add(struct metrics *metrics, size_t metric, const char *const *labels, uint64_t value)
{
    CLEANUP_FREE char *formatted = format_labels(metrics, labels);
    struct sample sample = {.suffix = "", .labels = formatted};
    format_count(sample.value, value);
    add_sample(metrics, metric, &sample);
}

void metrics_add_us(struct metrics *metrics, size_t metric, const char *const *labels,
                    uint64_t microseconds)
{
    CLEANUP_FREE char *formatted = format_labels(metrics, labels);
    struct sample sample = {.suffix = "", .labels = formatted};
    format_seconds(sample.value, microseconds);
    add_sample(metrics, metric, &sample);
}

void metrics_add_histogram(struct metrics *metrics, size_t metric, const char *const *labels,
                           const struct metric_histogram *histogram)
{
    CLEANUP_FREE char *formatted = format_labels(metrics, labels);
    char bound[NUMBER_BYTES];
    struct sample sample = {.suffix = "_bucket", .labels = formatted, .bound = bound};
    uint64_t count = 0;
    for (size_t i = 0; i <= histogram->bound_count; i++) {
        if (i < histogram->bound_count)
            format_seconds(bound, histogram->bounds_us[i]);
        else
            sample.bound = "+Inf";
        count += histogram->buckets[i];
        format_count(sample.value, count);
        add_sample(metrics, metric, &sample);
    }
    sample = (struct sample){.suffix = "_sum", .labels = formatted};
    format_seconds(sample.value, histogram->sum_us);
    add_sample(metrics, metric, &sample);
    sample.suffix = "_count";
    format_count(sample.value, count);
    add_sample(metrics, metric, &sample);
}

// --- output --------------------------------------------------------------------------------------

static void open_json_metric(FILE *out, const struct metric *metric, bool is_first)
{
    fprintf(out, "%s\n  {\"name\":\"%s\",\"type\":\"%s\",\"help\":\"%s\"", is_first ? "" : ",",
            metric->name, type_names[metric->type], metric->help);
}

static void print_all(const struct metrics *metrics, FILE *out)
{
    bool is_first = true;
    fputs(metrics->is_json ? "[" : "", out);
    for (size_t i = 0; i < metrics->count; i++) {
        const struct metric *metric = &metrics->table[i];
        const char *samples = metrics->samples[i].bytes;
        if (samples == NULL)
            continue;
        if (metrics->is_json) {
            open_json_metric(out, metric, is_first);
            fprintf(out, ",\"samples\":[%s]}", samples);
        } else {
            fprintf(out, "# HELP %s %s\n# TYPE %s %s\n%s", metric->name, metric->help, metric->name,
                    type_names[metric->type], samples);
        }
        is_first = false;
    }
    fputs(metrics->is_json ? "\n]\n" : "", out);
}

void metrics_finish(struct metrics *metrics, FILE *out)
{
    for (size_t i = 0; i < metrics->count; i++)
        CHECK(metrics->samples[i].stream == NULL || fclose(metrics->samples[i].stream) == 0);
    if (out != NULL)
        print_all(metrics, out);
    for (size_t i = 0; i < metrics->count; i++)
        free(metrics->samples[i].bytes);
    free(metrics);
}

void metrics_describe(const struct metric *table, size_t count, bool is_json, FILE *out)
{
    fputs(is_json ? "[" : "", out);
    for (size_t i = 0; i < count; i++) {
        if (is_json) {
            open_json_metric(out, &table[i], i == 0);
            fputc('}', out);
        } else {
            fprintf(out, "%-40s %-10s %s\n", table[i].name, type_names[table[i].type],
                    table[i].help);
        }
    }
    fputs(is_json ? "\n]\n" : "", out);
}
