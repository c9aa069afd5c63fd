// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/metrics/volume_metrics.h"

#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "fs/doctor/facts.h"

enum { BOUNDS_MAX = 63, US_PER_MS = 1000 };

const struct metric volume_metrics[VOLUME_METRIC_COUNT] = {
#define METRIC(id, name, type, help) {name, METRIC_##type, help},
#include "fs/tool/metrics/volume_metrics.def"
#undef METRIC
};

struct scrape {
    struct metrics *metrics;
    const char *volume;
    struct json_object *stats; // NULL: the daemon is of a release without them
};

static void add(const struct scrape *scrape, enum volume_metric metric, uint64_t value)
{
    metrics_add(scrape->metrics, metric, METRIC_LABELS("volume", scrape->volume), value);
}

static void add_histogram(const struct scrape *scrape, enum volume_metric metric,
                          const char *const *labels, struct json_object *source)
{
    uint64_t bounds_us[BOUNDS_MAX], buckets[BOUNDS_MAX + 1];
    unsigned count = json_count(scrape->stats, "latency_bounds_us");
    if (count > BOUNDS_MAX || json_count(source, "buckets") != count + 1)
        return;
    for (unsigned i = 0; i < count; i++)
        bounds_us[i] = json_object_get_uint64(json_element(scrape->stats, "latency_bounds_us", i));
    for (unsigned i = 0; i <= count; i++)
        buckets[i] = json_object_get_uint64(json_element(source, "buckets", i));
    metrics_add_histogram(
        scrape->metrics, metric, labels,
        &(struct metric_histogram){count, bounds_us, buckets, json_number(source, "sum_us")});
}

// --- the cluster ---------------------------------------------------------------------------------

// The daemon's words are for people, and may change. Alerts need a fixed set.
static const char *state_label(const char *state)
{
    static const char *const labels[][2] = {
        {"running without quorum", "inquorate"},
        {"running", "running"},
        {"member", "running"},
        {"suspended", "suspended"},
        {"stalled", "stalled"},
        {"joining", "joining"},
        {"dead, being fenced", "fencing"},
        {"dead, being replayed", "recovering"},
        {"recovered", "fenced"},
    };
    for (size_t i = 0; i < sizeof(labels) / sizeof(labels[0]); i++) {
        if (strcmp(state, labels[i][0]) == 0)
            return labels[i][1];
    }
    return "stopped";
}

// A node can be listed twice while it rejoins: as a member, which comes first, and as dead.
static void add_node(const struct scrape *scrape, struct json_object *seen, struct json_object *row,
                     const char *state)
{
    TEXT(name, 128);
    if (strcmp(json_text(row, "name"), "?") != 0)
        text_add(&name, "%s", json_text(row, "name"));
    else
        text_add(&name, "%llu", json_number(row, "node_id"));
    if (json_object_object_get_ex(seen, name.bytes, NULL))
        return;
    json_object_object_add(seen, name.bytes, NULL);
    metrics_add(scrape->metrics, VOLUME_METRIC_NODE_STATE,
                METRIC_LABELS("volume", scrape->volume, "node", name.bytes, "state", state), 1);
    struct json_object *beat = json_flag(row, "self") ? scrape->stats : row;
    if (json_flag(row, "member") && json_object_object_get_ex(beat, "heartbeat_age_ms", NULL))
        metrics_add_us(scrape->metrics, VOLUME_METRIC_HEARTBEAT_AGE,
                       METRIC_LABELS("volume", scrape->volume, "node", name.bytes),
                       json_number(beat, "heartbeat_age_ms") * US_PER_MS);
}

static void add_nodes(const struct scrape *scrape, struct json_object *nodes)
{
    struct json_object *seen = json_object_new_object();
    unsigned members = 0;
    for (unsigned i = 0; i < json_count(nodes, "nodes"); i++) {
        struct json_object *row = json_element(nodes, "nodes", i);
        add_node(scrape, seen, row, state_label(json_text(row, "state")));
        members += json_flag(row, "member");
    }
    for (unsigned i = 0; i < json_count(nodes, "fenced"); i++)
        add_node(scrape, seen, json_element(nodes, "fenced", i), "fenced");
    json_object_put(seen);
    add(scrape, VOLUME_METRIC_MEMBERS, members);
    add(scrape, VOLUME_METRIC_QUORATE, json_flag(nodes, "running"));
    add(scrape, VOLUME_METRIC_FENCING_WARNINGS, json_count(nodes, "warnings"));
    add(scrape, VOLUME_METRIC_NEEDS_FSCK, json_flag(nodes, "needs_fsck"));
}

static void add_incidents(const struct scrape *scrape)
{
    struct json_object *stats = scrape->stats;
    add(scrape, VOLUME_METRIC_SUSPENDED, json_flag(stats, "suspended"));
    add(scrape, VOLUME_METRIC_SUSPENSIONS, json_number(stats, "suspensions"));
    metrics_add_us(scrape->metrics, VOLUME_METRIC_SUSPENDED_TIME,
                   METRIC_LABELS("volume", scrape->volume),
                   json_number(stats, "suspended_ms") * US_PER_MS);
    add(scrape, VOLUME_METRIC_FENCES, json_number(stats, "fences"));
    add(scrape, VOLUME_METRIC_RECOVERIES, json_number(stats, "recoveries"));
}

// --- space ---------------------------------------------------------------------------------------

static void add_space(const struct scrape *scrape, struct json_object *df)
{
    add(scrape, VOLUME_METRIC_SIZE, json_number(df, "size_bytes"));
    add(scrape, VOLUME_METRIC_USED, json_number(df, "size_bytes") - json_number(df, "free_bytes"));
    add(scrape, VOLUME_METRIC_AVAILABLE, json_number(df, "available_bytes"));
}

static void add_provisioned(const struct scrape *scrape, struct json_object *provisioned)
{
    add(scrape, VOLUME_METRIC_PROVISIONED, json_number(provisioned, "promised_bytes"));
    add(scrape, VOLUME_METRIC_VM_PROVISIONED, json_number(provisioned, "vm_promised_bytes"));
    add(scrape, VOLUME_METRIC_PROVISIONED_AGE, json_number(provisioned, "age_s"));
}

// --- I/O -----------------------------------------------------------------------------------------

struct io_metrics {
    const char *label;
    enum volume_metric latency, bytes, errors;
};

static void add_io(const struct scrape *scrape, const struct io_metrics *of, const char *name,
                   struct json_object *row)
{
    static const char *const operations[] = {"read", "write", "flush"};
    for (size_t i = 0; i < sizeof(operations) / sizeof(operations[0]); i++) {
        struct json_object *io = json_object_object_get(row, operations[i]);
        const char *const *labels =
            METRIC_LABELS("volume", scrape->volume, of->label, name, "operation", operations[i]);
        add_histogram(scrape, of->latency, labels, json_object_object_get(io, "latency"));
        if (strcmp(operations[i], "flush") != 0)
            metrics_add(scrape->metrics, of->bytes, labels, json_number(io, "bytes"));
    }
    metrics_add(scrape->metrics, of->errors,
                METRIC_LABELS("volume", scrape->volume, of->label, name),
                json_number(row, "errors"));
}

static void add_luns(const struct scrape *scrape)
{
    static const struct io_metrics of = {"device", VOLUME_METRIC_LUN_LATENCY,
                                         VOLUME_METRIC_LUN_BYTES, VOLUME_METRIC_LUN_ERRORS};
    for (unsigned i = 0; i < json_count(scrape->stats, "luns"); i++) {
        struct json_object *row = json_element(scrape->stats, "luns", i);
        add_io(scrape, &of, json_text(row, "device"), row);
    }
}

// Two disks have the same name if a file was renamed after its export and another took its place.
static void add_disks(const struct scrape *scrape)
{
    static const struct io_metrics of = {"file", VOLUME_METRIC_DISK_LATENCY,
                                         VOLUME_METRIC_DISK_BYTES, VOLUME_METRIC_DISK_ERRORS};
    struct json_object *seen = json_object_new_object();
    for (unsigned i = 0; i < json_count(scrape->stats, "disks"); i++) {
        struct json_object *row = json_element(scrape->stats, "disks", i);
        TEXT(name, PATH_MAX + 32);
        text_add(&name, "%s", json_text(row, "file"));
        if (json_object_object_get_ex(seen, name.bytes, NULL))
            text_add(&name, " (inode %llu)", json_number(row, "inode"));
        json_object_object_add(seen, name.bytes, NULL);
        add_io(scrape, &of, name.bytes, row);
        if (*json_text(row, "claim") != '\0')
            metrics_add(scrape->metrics, VOLUME_METRIC_DISK_CLAIM,
                        METRIC_LABELS("volume", scrape->volume, "file", name.bytes, "claim",
                                      json_text(row, "claim")),
                        1);
    }
    json_object_put(seen);
    add(scrape, VOLUME_METRIC_DISKS_OMITTED, json_number(scrape->stats, "disks_omitted"));
}

// --- locks and the journal -----------------------------------------------------------------------

static void add_locks(const struct scrape *scrape)
{
    struct json_object *locks = json_object_object_get(scrape->stats, "locks");
    add(scrape, VOLUME_METRIC_LOCK_WAITERS, json_number(locks, "waiting"));
    add(scrape, VOLUME_METRIC_LOCK_REQUESTS, json_number(locks, "requests"));
    add_histogram(scrape, VOLUME_METRIC_LOCK_WAITS, METRIC_LABELS("volume", scrape->volume),
                  json_object_object_get(locks, "waits"));
    for (unsigned i = 0; i < json_count(locks, "types"); i++) {
        struct json_object *row = json_element(locks, "types", i);
        const char *const *labels =
            METRIC_LABELS("volume", scrape->volume, "type", json_text(row, "type"));
        metrics_add(scrape->metrics, VOLUME_METRIC_LOCKS_HELD, labels, json_number(row, "held"));
        metrics_add(scrape->metrics, VOLUME_METRIC_TYPE_WAITS, labels, json_number(row, "waits"));
        metrics_add_us(scrape->metrics, VOLUME_METRIC_TYPE_WAIT_TIME, labels,
                       json_number(row, "wait_us"));
    }
}

static void add_journal(const struct scrape *scrape)
{
    struct json_object *journal = json_object_object_get(scrape->stats, "journal");
    if (json_number(journal, "size_bytes") == 0)
        return; // a read-only mount has none
    add(scrape, VOLUME_METRIC_JOURNAL_SIZE, json_number(journal, "size_bytes"));
    add(scrape, VOLUME_METRIC_JOURNAL_USED, json_number(journal, "used_bytes"));
    add(scrape, VOLUME_METRIC_JOURNAL_COMMITS, json_number(journal, "commits"));
}

void volume_metrics_add(struct metrics *metrics, const struct volume_facts *volume)
{
    const struct scrape scrape = {metrics, volume->directory, volume_facts_answer(volume, "stats")};
    struct json_object *nodes = volume_facts_answer(volume, "nodes");
    struct json_object *df = volume_facts_answer(volume, "df");
    struct json_object *provisioned = volume_facts_answer(volume, "provisioned");
    add(&scrape, VOLUME_METRIC_UP, nodes != NULL);
    if (nodes != NULL)
        add_nodes(&scrape, nodes);
    if (df != NULL)
        add_space(&scrape, df);
    if (provisioned != NULL)
        add_provisioned(&scrape, provisioned);
    if (scrape.stats == NULL)
        return;
    add_incidents(&scrape);
    add_luns(&scrape);
    add_disks(&scrape);
    add_locks(&scrape);
    add_journal(&scrape);
}
