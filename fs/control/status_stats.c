// SPDX-License-Identifier: Apache-2.0
#include "fs/control/status_stats.h"

#include <unistd.h>

#include "base/block/io_meter.h"
#include "base/json.h"
#include "fs/cluster/cluster.h"
#include "fs/cluster/node_statistics.h"
#include "fs/control/status.h"
#include "fs/export/export_meters.h"
#include "fs/guard/guard_luns.h"
#include "fs/locks/lock_statistics.h"
#include "fs/volume/volume.h"
#include "journal/journal.h"

// The disks take at most three quarters of a reply's 8 MiB, whatever their names and counters are.
enum {
    DISKS_BYTES_MAX = 6 << 20,
    DISK_BYTES_MAX = 1600, // without its name, with 20 digits in each number
    ESCAPED_BYTES_MAX = 6, // of one byte of a name
    DISKS_BETWEEN_PAUSES = 16,
};

static struct json_object *add_row(struct json_object *array)
{
    struct json_object *row = json_append_object(array);
    return row;
}

// No other thread writes `histogram`, so its count is the sum of its buckets.
static void add_histogram(struct json_object *parent, const char *name,
                          const struct histogram *histogram)
{
    struct json_object *object = json_add_object(parent, name);
    json_add_number(object, "count", histogram_count(histogram));
    json_add_number(object, "sum_us", histogram->sum_ns / 1000);
    struct json_object *buckets = json_add_array(object, "buckets");
    for (unsigned i = 0; i < HISTOGRAM_BUCKETS; i++)
        json_object_array_add(buckets, json_object_new_uint64(histogram->buckets[i]));
}

static void add_meter(struct json_object *row, const struct io_meter *meter)
{
    static const char *const names[IO_KIND_COUNT] = {"read", "write", "flush"};
    for (unsigned kind = 0; kind < IO_KIND_COUNT; kind++) {
        struct json_object *io = json_add_object(row, names[kind]);
        json_add_number(io, "requests", histogram_count(&meter->of[kind].latency));
        json_add_number(io, "bytes", meter->of[kind].bytes);
        add_histogram(io, "latency", &meter->of[kind].latency);
    }
    json_add_number(row, "errors", meter->errors);
}

// --- the node ------------------------------------------------------------------------------------

static const char *local_state(const struct volume *volume)
{
    int gate = volume_check_gate(volume);
    return gate == 0 ? "running" : gate == -EAGAIN ? "suspended" : "ended";
}

// A node that is in no view yet has neither a name nor a state in the cluster.
static void add_identity(struct status_source *source, struct json_object *result)
{
    struct cluster_status status = {.is_running = source->cluster == NULL};
    struct cluster_node_status self = {.state = "joining"};
    gethostname(self.name, sizeof(self.name) - 1);
    if (source->cluster != NULL)
        cluster_status_get(source->cluster, &status);
    else if (source->locks != NULL)
        self.state = local_state(source->volume);
    for (uint32_t i = 0; i < status.node_count; i++) {
        if (status.nodes[i].is_self)
            self = status.nodes[i];
    }
    json_add_text(result, "node", self.name);
    json_add_number(result, "node_id", self.node_id);
    json_add_text(result, "state", self.state);
    json_add_flag(result, "quorate", status.is_running);
}

static void add_incidents(struct status_source *source, struct json_object *result)
{
    struct node_statistics none = {0}, *statistics = &none;
    if (source->cluster != NULL)
        statistics = cluster_statistics(source->cluster);
    else if (source->solo != NULL)
        statistics = solo_statistics(source->solo);
    node_statistics_observe(statistics, source->volume);
    json_add_flag(result, "suspended", statistics->is_suspended);
    json_add_number(result, "suspensions", statistics->suspensions);
    json_add_number(result, "suspended_ms", statistics->suspended_ns / 1000000);
    json_add_number(result, "fences", statistics->fences);
    json_add_number(result, "recoveries", statistics->recoveries);
}

static void add_times(const struct volume *volume, struct json_object *result)
{
    struct environment *environment = volume->environment;
    uint64_t now_ns = environment_boot_ns(environment);
    uint64_t beat_ns = atomic_load(&volume->gate->beat_ns);
    json_add_number(result, "clock_ms", now_ns / 1000000);
    json_add_number(result, "time_ms", (uint64_t)environment_wall_ns(environment) / 1000000);
    if (beat_ns != 0)
        json_add_number(result, "heartbeat_age_ms",
                        now_ns > beat_ns ? (now_ns - beat_ns) / 1000000 : 0);
    struct json_object *bounds = json_add_array(result, "latency_bounds_us");
    for (unsigned i = 0; i < HISTOGRAM_BOUNDS; i++)
        json_object_array_add(bounds, json_object_new_uint64(histogram_bounds_ns[i] / 1000));
}

// --- LUNs, locks and the journal -----------------------------------------------------------------

static void add_luns(const struct status_source *source, struct json_object *result)
{
    const struct lun_map *map = source->lun_map;
    struct json_object *luns = json_add_array(result, "luns");
    for (uint32_t number = 0; map != NULL && number < atomic_load(&map->count); number++) {
        if (lun_map_descriptor(map, number) < 0)
            continue; // removed: its data is on the others
        struct io_meter total = {0};
        struct json_object *row = add_row(luns);
        lun_meters_sum(map->meters, number, &total);
        json_add_number(row, "index", number);
        json_add_text(row, "device",
                      number == 0 ? source->device : source->luns->luns[number - 1].path);
        add_meter(row, &total);
    }
}

static void add_locks(const struct volume *volume, struct json_object *result)
{
    static const struct lock_statistics none;
    const struct lock_statistics *statistics =
        volume->locks != NULL ? lock_table_statistics(volume->locks) : &none;
    struct json_object *locks = json_add_object(result, "locks");
    struct json_object *types = json_add_array(locks, "types");
    uint64_t held = 0;
    for (uint32_t type = 1; type < LOCK_TYPE_COUNT; type++) {
        const struct lock_type_statistics *counted = &statistics->types[type];
        struct json_object *row = add_row(types);
        json_add_text(row, "type", lock_type_of(type)->name);
        json_add_number(row, "held", counted->held);
        json_add_number(row, "waits", counted->waits);
        json_add_number(row, "wait_us", counted->wait_ns / 1000);
        held += counted->held;
    }
    json_add_number(locks, "held", held);
    json_add_number(locks, "waiting", statistics->waiting);
    json_add_number(locks, "requests", statistics->acquisitions);
    add_histogram(locks, "waits", &statistics->waits);
}

static void add_journal(const struct volume *volume, struct json_object *result)
{
    struct journal_status status = {0};
    struct json_object *journal = json_add_object(result, "journal");
    if (volume->journal != NULL)
        journal_status_get(volume->journal, &status);
    json_add_number(journal, "size_bytes", (uint64_t)status.ring_block_count * BLOCK_BYTES);
    json_add_number(journal, "used_bytes", (uint64_t)status.used_block_count * BLOCK_BYTES);
    json_add_number(journal, "commits", status.commit_count);
}

// --- disks ---------------------------------------------------------------------------------------

static size_t name_bytes_max(const char *name)
{
    size_t bytes = 0;
    for (; *name != '\0'; name++)
        bytes += (unsigned char)*name < ' ' ? ESCAPED_BYTES_MAX : 2;
    return bytes;
}

// The exports may end during a pause, so the rows are made from a copy.
static void add_disks(const struct status_source *source, bool is_wanted,
                      struct json_object *result)
{
    struct scheduler *scheduler = source->volume->scheduler;
    struct json_object *rows = json_add_array(result, "disks");
    struct disk_meters disks = {0};
    size_t shown = 0, bytes = 0;
    if (is_wanted && source->exports != NULL)
        exports_copy_meters(source->exports, &disks);
    for (; shown < disks.count; shown++) {
        const struct disk_meter *disk = &disks.of[shown];
        bytes += DISK_BYTES_MAX + name_bytes_max(disk->file) + name_bytes_max(disk->claim);
        if (bytes > DISKS_BYTES_MAX)
            break;
        struct json_object *row = add_row(rows);
        json_add_number(row, "inode", disk->inode);
        json_add_text(row, "file", disk->file);
        if (*disk->claim != '\0')
            json_add_text(row, "claim", disk->claim);
        add_meter(row, &disk->meter);
        if (shown % DISKS_BETWEEN_PAUSES == DISKS_BETWEEN_PAUSES - 1 &&
            coroutine_current(scheduler) != NULL)
            coroutine_pause(scheduler);
    }
    json_add_number(result, "disks_omitted", disks.count - shown);
    disk_meters_deinit(&disks);
}

int status_stats(struct status_source *source, struct json_object *arguments,
                 struct json_object *result, const char **why)
{
    struct json_object *disks = json_object_object_get(arguments, "disks");
    (void)why;
    add_identity(source, result);
    add_times(source->volume, result);
    add_incidents(source, result);
    add_luns(source, result);
    add_locks(source->volume, result);
    add_journal(source->volume, result);
    add_disks(source, disks == NULL || json_object_get_boolean(disks), result); // last: it pauses
    return 0;
}
