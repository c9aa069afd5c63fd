// SPDX-License-Identifier: Apache-2.0
#include "fs/control/status.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/cli/version.h"
#include "base/error.h"
#include "base/json.h"
#include "base/runtime/coroutine.h"
#include "base/runtime/environment_event.h"
#include "base/text.h"
#include "dlm/dlm.h"
#include "fs/admin/damage.h"
#include "fs/admin/own_lun.h"
#include "fs/cache/cache.h"
#include "fs/cluster/cluster.h"
#include "fs/cluster/solo.h"
#include "fs/control/long_waits.h"
#include "fs/control/status_change.h"
#include "fs/control/status_devices.h"
#include "fs/control/status_events.h"
#include "fs/control/status_export.h"
#include "fs/control/status_file_job.h"
#include "fs/control/status_freeze.h"
#include "fs/control/status_io_control.h"
#include "fs/control/status_query.h"
#include "fs/control/status_quota.h"
#include "fs/control/status_remount.h"
#include "fs/control/status_scrub.h"
#include "fs/control/status_stat.h"
#include "fs/control/status_stats.h"
#include "fs/control/status_volume.h"
#include "fs/files/inode_table.h"
#include "fs/fuse/fuse_server.h"
#include "fs/locks/dlm_service.h"
#include "fs/locks/lock_types.h"
#include "fs/operations/operation.h"
#include "fs/protocol/fenced_json.h"
#include "fs/protocol/log_daemon.h"
#include "fs/protocol/mount_options.h"
#include "fs/query/space_query.h"
#include "fs/volume/gate.h"
#include "fs/volume/gated_device.h"
#include "fs/volume/lost_data.h"
#include "fs/volume/volume.h"
#include "journal/journal.h"

enum { LOCKS_MAX = 5000 }; // in one answer: the core must not be held up

typedef int handler(struct status_source *source, struct json_object *arguments,
                    struct json_object *result, const char **why);

// The mount goes on; whoever asks for anything is to know.
static void add_needs_fsck(const struct status_source *source, struct json_object *result)
{
    const struct volume *volume = source->volume;
    bool is_damaged = volume->damage != NULL && damage_is_known(volume->damage);
    json_add_flag(result, "needs_fsck", is_damaged || volume->geometry.state != 0);
}

static void add_lost_data(const struct status_source *source, struct json_object *result)
{
    const struct lost_data *lost = source->volume->lost_data;
    struct json_object *rows = json_add_array(result, "unreadable_data");
    for (unsigned i = 0; lost != NULL && i < lost->count; i++) {
        struct json_object *row = json_append_object(rows);
        json_add_number(row, "inode", lost->ranges[i].inode);
        json_add_number(row, "inode_generation", lost->ranges[i].generation);
        json_add_number(row, "offset", lost->ranges[i].file_block * BLOCK_BYTES);
        json_add_number(row, "length", lost->ranges[i].block_count * BLOCK_BYTES);
    }
    json_add_flag(result, "unreadable_data_truncated", lost != NULL && lost->is_truncated);
}

// --- info ------------------------------------------------------------------------------------

static const char *state_text(struct volume *volume)
{
    static const char *const states[] = {"running", "suspended", "ended"};
    if (volume_check(volume) != 0)
        return "failed";
    if (volume_check_gate(volume) == -EAGAIN)
        return states[GATE_SUSPENDED];
    return states[atomic_load(&volume->gate->state)];
}

static void add_metadata_counters(struct volume *volume, struct json_object *counters)
{
    struct cache_status cache = {0};
    struct journal_status journal = {0};
    if (volume->cache != NULL)
        cache_status_get(volume->cache, &cache);
    if (volume->journal != NULL)
        journal_status_get(volume->journal, &journal);
    json_add_number(counters, "metadata_reads", cache.miss_count);
    json_add_number(counters, "metadata_writes", journal.image_count + journal.write_back_count);
    json_add_number(counters, "cache_bytes", cache.bytes);
    json_add_number(counters, "fast_path_map_bytes", cache.other_bytes);
    json_add_number(counters, "device_flushes", gated_device_flush_count(volume->device));
}

static uint64_t lock_messages_sent(const struct status_source *source)
{
    if (source->locks == NULL)
        return 0;
    return dlm_core_counters(dlm_service_core(source->locks))->messages_sent;
}

static void add_counters(struct status_source *source, struct json_object *result)
{
    struct json_object *counters = json_add_object(result, "counters");
    struct fuse_server_counters fuse = {0};
    const struct environment_event_counters *core =
        environment_event_counters(source->volume->environment);
    if (source->fuse != NULL)
        fuse_server_counters(source->fuse, &fuse);
    json_add_number(counters, "lane_reads", fuse.lane_reads);
    json_add_number(counters, "lane_writes", fuse.lane_writes);
    json_add_number(counters, "lane_read_bytes", fuse.lane_read_bytes);
    json_add_number(counters, "lane_write_bytes", fuse.lane_write_bytes);
    json_add_number(counters, "lane_errors", fuse.lane_errors);
    json_add_number(counters, "async_transfers", fuse.async_transfers);
    json_add_number(counters, "zero_copy_transfers", 0); // a released member
    json_add_number(counters, "core_reads", fuse.core_reads);
    json_add_number(counters, "core_writes", fuse.core_writes);
    json_add_number(counters, "fuse_requests", fuse.requests);
    json_add_number(counters, "lock_messages_sent", lock_messages_sent(source));
    json_add_number(counters, "core_requests", fuse.core_requests);
    json_add_number(counters, "core_wakeups", fuse.core_wakeups);
    json_add_number(counters, "requests_alive", fuse.requests_alive);
    json_add_number(counters, "requests_at_gate", fuse.requests_at_gate);
    json_add_number(counters, "handles", fuse.handles);
    json_add_number(counters, "loans", fuse.loans);
    json_add_number(counters, "recalls", fuse.recalls);
    json_add_number(counters, "epochs", fuse.epochs);
    add_metadata_counters(source->volume, counters);
    json_add_number(counters, "core_turns", atomic_load(&core->turns));
    json_add_number(counters, "core_slice_us_max", atomic_load(&core->core_slice_us_max));
    json_add_number(counters, "core_slice_cpu_us_max", atomic_load(&core->core_slice_cpu_us_max));
    json_add_number(counters, "log_lines_dropped", log_daemon_dropped(source->log));
}

static void add_lock_counters(struct status_source *source, struct json_object *result)
{
    if (source->locks == NULL)
        return;
    const struct dlm_counters *dlm = dlm_core_counters(dlm_service_core(source->locks));
    struct json_object *counters = json_add_object(result, "locks");
    json_add_number(counters, "requests", dlm->requests);
    json_add_number(counters, "requests_local", dlm->requests_local);
    json_add_number(counters, "grants", dlm->grants);
    json_add_number(counters, "denied", dlm->denied);
    json_add_number(counters, "blocking", dlm->blocking);
    json_add_number(counters, "notes", dlm->notes);
    json_add_number(counters, "frames_sent", dlm->frames_sent);
    json_add_number(counters, "messages_sent", dlm->messages_sent);
    json_add_number(counters, "frames_received", dlm->frames_received);
    json_add_number(counters, "deadlocks", dlm->deadlocks);
    json_add_number(counters, "views", dlm->views);
}

enum { UNRESTORED_FILES_MAX = 100 };

static void add_unrestored_file(void *rows, uint64_t inode, bool is_lost)
{
    if (json_object_array_length(rows) == UNRESTORED_FILES_MAX)
        return;
    struct json_object *row = json_append_object(rows);
    json_add_number(row, "inode", inode);
    json_add_flag(row, "lost", is_lost);
}

static void add_unrestored_files(const struct status_source *source, struct json_object *result)
{
    struct json_object *rows = json_add_array(result, "unrestored_files");
    if (source->fuse != NULL)
        fuse_server_visit_unrestored(source->fuse, add_unrestored_file, rows);
}

static int handle_info(struct status_source *source, struct json_object *arguments,
                       struct json_object *result, const char **why)
{
    struct volume *volume = source->volume;
    uint64_t lease = atomic_load(&volume->gate->lease_until_ns);
    uint64_t now = environment_boot_ns(volume->environment);
    TEXT(options, 1024);
    (void)arguments, (void)why;
    mount_options_to_text(&source->options, &options);
    json_add_text(result, "version", LUNFS_VERSION);
    json_add_text(result, "peer_version_min", LUNFS_PEER_VERSION_MIN);
    json_add_text(result, "device", source->device);
    json_add_text(result, "mount", source->directory);
    json_add_text(result, "options", options.bytes);
    json_add_flag(result, "knows_direct_path", true);
    status_volume_add(result, &volume->geometry);
    add_needs_fsck(source, result);
    json_add_text(result, "state", state_text(volume));
    if (volume_check(volume) != 0)
        json_add_text(result, "failure", error_text(volume_check(volume)));
    json_add_number(result, "slot", volume->slot);
    json_add_number(result, "incarnation", volume->incarnation);
    if (lease != UINT64_MAX)
        json_add_number(result, "lease_left_ms", lease > now ? (lease - now) / 1000000 : 0);
    json_add_flag(result, "has_volatile_cache", volume->device->has_volatile_cache);
    json_add_flag(result, "is_copy", source->is_copy);
    json_add_flag(result, "is_unadopted", own_lun_is_unadopted(source->own_lun));
    status_stack_add_all(result, source);
    add_counters(source, result);
    add_lock_counters(source, result);
    add_unrestored_files(source, result);
    return 0;
}

// --- nodes -----------------------------------------------------------------------------------

static void add_node(struct json_object *nodes, const struct cluster_node_status *node)
{
    struct json_object *row = json_append_object(nodes);
    json_add_text(row, "name", node->name);
    json_add_number(row, "node_id", node->node_id);
    json_add_number(row, "slot", node->slot);
    json_add_number(row, "incarnation", node->incarnation);
    json_add_text(row, "state", node->state);
    json_add_number(row, "heartbeat_age_ms", node->heartbeat_age_ms);
    json_add_flag(row, "self", node->is_self);
    json_add_flag(row, "member", node->is_member);
    json_add_flag(row, "fencing", node->is_being_fenced);
    if (node->connected_ms != 0) {
        json_add_flag(row, "absent", node->is_absent);
        json_add_number(row, "connected_ms", node->connected_ms);
    }
    if (node->port != 0) {
        json_add_number(row, "port", node->port);
        json_add_number(row, "protocol_max", node->protocol_max);
    }
}

// One line of text, one element.
static struct json_object *lines_of(const char *text)
{
    struct json_object *lines = json_object_new_array();
    while (*text != '\0') {
        size_t length = strcspn(text, "\n");
        if (length > 0)
            json_object_array_add(lines, json_object_new_string_len(text, (int)length));
        text += length + (text[length] == '\n');
    }
    return lines;
}

// A local mount is a cluster of one.
static void add_this_node(struct status_source *source, struct json_object *nodes,
                          struct cluster_status *status)
{
    struct text why;
    text_init(&why, status->why, sizeof(status->why));
    if (source->solo != NULL)
        solo_status_to_text(source->solo, &why);
    struct cluster_node_status self = {
        .slot = source->volume->slot,
        .incarnation = source->volume->incarnation,
        .state = state_text(source->volume),
        .is_self = true,
        .is_member = true,
    };
    gethostname(self.name, sizeof(self.name) - 1);
    add_node(nodes, &self);
}

static int handle_nodes(struct status_source *source, struct json_object *arguments,
                        struct json_object *result, const char **why)
{
    struct json_object *nodes = json_object_new_array();
    struct cluster_status status = {.is_running = volume_check(source->volume) == 0};
    (void)arguments, (void)why;
    if (source->cluster != NULL)
        cluster_status_get(source->cluster, &status);
    else
        add_this_node(source, nodes, &status);
    for (uint32_t i = 0; i < status.node_count; i++)
        add_node(nodes, &status.nodes[i]);
    json_add_number(result, "epoch", status.epoch);
    json_add_flag(result, "running", status.is_running);
    json_add_flag(result, "may_continue", status.may_continue);
    json_add_text(result, "fenced_by", status.means);
    json_add_number(result, "fence_ms", status.fence_ms);
    json_add_number(result, "lease_fence_ms", status.lease_fence_ms);
    json_object_object_add(result, "warnings", lines_of(status.warnings));
    if (source->cluster != NULL)
        status_stack_add_warnings(result, source);
    add_needs_fsck(source, result);
    json_add_flag(result, "is_unadopted", own_lun_is_unadopted(source->own_lun));
    add_lost_data(source, result);
    json_object_object_add(result, "nodes", nodes);
    if (source->fuse != NULL)
        fuse_server_report_budgets(source->fuse, json_add_array(result, "claims_at_limit"));
    fenced_json_add(result, status.fenced, status.fenced_count);
    json_object_object_add(result, "why", lines_of(status.why));
    status_freeze_add(result, source->volume);
    return 0;
}

// --- locks -----------------------------------------------------------------------------------

struct lock_list {
    struct json_object *rows;
    size_t count;
    bool with_cached;      // also what is merely kept and not waited for by anybody
    uint32_t self_node_id; // known once a lock of this node was seen
    struct scheduler *scheduler;
    size_t step_count;
};

// A row, or NULL when there are enough.
static struct json_object *add_row(struct lock_list *list, const char *type, uint64_t id,
                                   uint32_t node_id)
{
    if (list->count++ >= LOCKS_MAX)
        return NULL;
    struct json_object *row = json_object_new_object();
    json_add_text(row, "type", type);
    json_add_number(row, "id", id);
    json_add_number(row, "node_id", node_id);
    json_object_array_add(list->rows, row);
    return row;
}

static const char *mode_text(enum dlm_mode mode)
{
    static const char *const words[DLM_MODE_COUNT] = {"NL", "CR", "CW", "PR", "PW", "EX"};
    return mode < DLM_MODE_COUNT ? words[mode] : "";
}

static void add_range(struct json_object *row, const struct dlm_range *range)
{
    json_add_text(row, "kind", range->space == DLM_RANGE_FLOCK ? "flock" : "fcntl");
    json_add_text(row, "granted", range->type == DLM_RANGE_EXCLUSIVE ? "write" : "read");
    json_add_number(row, "start", range->start);
    json_add_number(row, "end", range->end);
    json_add_number(row, "pid", range->pid);
}

static const char *type_text(uint32_t type)
{
    return type > 0 && type < LOCK_TYPE_COUNT ? lock_type_of(type)->name : "unknown";
}

// Kept rights say little: a node keeps them after use, until somebody else asks.
static bool is_shown(const struct lock_list *list, const struct dlm_lock_info *info)
{
    bool is_own_again = info->is_master && info->node.node_id == list->self_node_id;
    if (is_own_again && list->self_node_id != 0)
        return false;
    return list->with_cached || info->is_range || info->requested != DLM_MODE_NONE ||
           info->is_dead || info->is_assumed || info->name.type == LOCK_OWNER;
}

static void add_lock(void *context, const struct dlm_lock_info *info)
{
    struct lock_list *list = context;
    if (!info->is_master)
        list->self_node_id = info->node.node_id;
    struct json_object *row = is_shown(list, info) ? add_row(list, type_text(info->name.type),
                                                             info->name.id, info->node.node_id)
                                                   : NULL;
    if (row == NULL)
        return;
    json_add_flag(row, "waiting", info->requested != DLM_MODE_NONE);
    if (info->is_range) {
        add_range(row, &info->range);
    } else {
        json_add_text(row, "granted", mode_text(info->granted));
        json_add_text(row, "requested", mode_text(info->requested));
    }
    if (info->is_dead || info->is_assumed)
        json_add_text(row, "held_for", info->is_dead ? "dead node" : "unknown dead holder");
}

static void pause_listing(void *context)
{
    struct lock_list *list = context;
    coroutine_pause_in_loop(list->scheduler, list->step_count++);
}

static void add_file(void *context, uint64_t inode, int flags)
{
    static const char *const access[] = {"read", "write", "both", ""};
    struct lock_list *list = context;
    struct json_object *row = add_row(list, "open file", inode, list->self_node_id);
    if (row != NULL)
        json_add_text(row, "granted", access[flags & O_ACCMODE]);
}

static int handle_locks(struct status_source *source, struct json_object *arguments,
                        struct json_object *result, const char **why)
{
    struct json_object *all, *waiters;
    (void)why;
    if (json_object_object_get_ex(arguments, "waiters", &waiters) &&
        json_object_get_boolean(waiters)) {
        long_waits_to_json(source, result);
        return 0;
    }
    struct lock_list list = {.rows = json_object_new_array()};
    list.with_cached =
        json_object_object_get_ex(arguments, "all", &all) && json_object_get_boolean(all);
    list.scheduler = source->volume->scheduler;
    if (source->locks != NULL)
        dlm_core_visit_locks_pausing(dlm_service_core(source->locks), add_lock, pause_listing,
                                     &list);
    for (uint32_t step = 0;
         source->fuse != NULL && fuse_server_visit_files_step(source->fuse, step, add_file, &list);
         step++)
        pause_listing(&list);
    json_object_object_add(result, "locks", list.rows);
    json_add_number(result, "count", list.count);
    json_add_flag(result, "truncated", list.count > LOCKS_MAX);
    return 0;
}

// --- df, stat --------------------------------------------------------------------------------

static int handle_df(struct status_source *source, struct json_object *arguments,
                     struct json_object *result, const char **why)
{
    struct statvfs space;
    (void)arguments, (void)why;
    int error = operation_statfs(source->volume, &space);
    if (error != 0)
        return error;
    json_add_number(result, "size_bytes", (uint64_t)space.f_blocks * space.f_frsize);
    json_add_number(result, "free_bytes", (uint64_t)space.f_bfree * space.f_frsize);
    json_add_number(result, "available_bytes", (uint64_t)space.f_bavail * space.f_frsize);
    json_add_number(result, "files", space.f_files);
    json_add_number(result, "files_free", space.f_ffree);
    status_freeze_add(result, source->volume);
    add_needs_fsck(source, result);
    return 0;
}

static int handle_thick(struct status_source *source, struct json_object *arguments,
                        struct json_object *result, const char **why)
{
    return space_query_thick(source->volume, arguments, result, why);
}

static int handle_stat(struct status_source *source, struct json_object *arguments,
                       struct json_object *result, const char **why)
{
    return status_stat(source->volume, arguments, result, why);
}

// --- fence -----------------------------------------------------------------------------------

static int handle_fence_by(struct status_source *source, struct json_object *arguments,
                           int (*fence)(struct cluster *cluster, const char *node),
                           const char *absent, const char **why)
{
    struct json_object *node;
    if (!json_object_object_get_ex(arguments, "node", &node) ||
        !json_object_is_type(node, json_type_string)) {
        *why = "missing argument: node";
        return -EINVAL;
    }
    if (source->cluster == NULL) {
        *why = "this is a local mount: there is no other node to fence";
        return -ENOENT;
    }
    int error = fence(source->cluster, json_object_get_string(node));
    if (error == -ENOENT)
        *why = absent;
    else if (error == -EBUSY)
        *why =
            "this node has no quorum or is not an active member: run the command on another node";
    else if (error == -ENXIO)
        *why = "this host lacks the LUN, and that one may still have it: run the command on a host "
               "that has it";
    return error;
}

static int handle_fence(struct status_source *source, struct json_object *arguments,
                        struct json_object *result, const char **why)
{
    (void)result;
    return handle_fence_by(source, arguments, cluster_fence,
                           "no node of that name has the volume mounted (see `lunfs nodes`)", why);
}

static int handle_fence_confirm(struct status_source *source, struct json_object *arguments,
                                struct json_object *result, const char **why)
{
    (void)result;
    return handle_fence_by(source, arguments, cluster_fence_confirm,
                           "the cluster is not waiting for that node to be fenced", why);
}

// --- freezing --------------------------------------------------------------------------------

static int handle_freeze(struct status_source *source, struct json_object *arguments,
                         struct json_object *result, const char **why)
{
    return status_freeze_begin(source->volume, arguments, result, why);
}

static int handle_thaw(struct status_source *source, struct json_object *arguments,
                       struct json_object *result, const char **why)
{
    return status_freeze_end(source->volume, arguments, result, why);
}

static int handle_freeze_state(struct status_source *source, struct json_object *arguments,
                               struct json_object *result, const char **why)
{
    (void)arguments, (void)why;
    status_freeze_add(result, source->volume);
    return 0;
}

// --- scrub -----------------------------------------------------------------------------------

static int handle_scrub(struct status_source *source, struct json_object *arguments,
                        struct json_object *result, const char **why)
{
    if (source->scrubber == NULL) {
        *why = "the mount is shutting down";
        return -EAGAIN;
    }
    int error = status_scrub(source->scrubber, arguments, result, why);
    if (error != 0)
        return error;
    add_needs_fsck(source, result);
    add_lost_data(source, result);
    return 0;
}

// --- exports -----------------------------------------------------------------------------------

void status_exports_restored(struct status_source *source)
{
    source->are_exports_restored = true;
    wait_queue_wake_all(source->volume->scheduler, &source->restored);
}

// An earlier answer would deny an export that is about to come back.
static bool wait_for_exports(struct status_source *source)
{
    while (!source->are_exports_restored)
        wait_queue_wait(source->volume->scheduler, &source->restored);
    return source->exports != NULL;
}

#define EXPORT_HANDLER(name)                                                                       \
    static int handle_export_##name(struct status_source *source, struct json_object *arguments,   \
                                    struct json_object *result, const char **why)                  \
    {                                                                                              \
        if (wait_for_exports(source))                                                              \
            return status_export_##name(source->exports, arguments, result, why);                  \
        *why = "the mount is shutting down";                                                       \
        return -EAGAIN;                                                                            \
    }
EXPORT_HANDLER(create)
EXPORT_HANDLER(succeed)
EXPORT_HANDLER(renew)
EXPORT_HANDLER(offer)
EXPORT_HANDLER(expect)
EXPORT_HANDLER(await)
EXPORT_HANDLER(release)
EXPORT_HANDLER(delete)
EXPORT_HANDLER(resize)
EXPORT_HANDLER(set)
EXPORT_HANDLER(list)

// --- quotas ------------------------------------------------------------------------------------

#define QUOTA_HANDLER(name)                                                                        \
    static int handle_quota_##name(struct status_source *source, struct json_object *arguments,    \
                                   struct json_object *result, const char **why)                   \
    {                                                                                              \
        return status_quota_##name(source->volume, arguments, result, why);                        \
    }
QUOTA_HANDLER(state)
QUOTA_HANDLER(switch)
QUOTA_HANDLER(report)
QUOTA_HANDLER(show)
QUOTA_HANDLER(set)

// --- the volume itself ---------------------------------------------------------------------------

static int handle_label(struct status_source *source, struct json_object *arguments,
                        struct json_object *result, const char **why)
{
    return status_change_label(source->volume, arguments, result, why);
}

static int handle_superblocks_add(struct status_source *source, struct json_object *arguments,
                                  struct json_object *result, const char **why)
{
    (void)arguments;
    return status_add_superblocks(source->volume, result, why);
}

static int handle_upgrade_state(struct status_source *source, struct json_object *arguments,
                                struct json_object *result, const char **why)
{
    (void)arguments, (void)why;
    return status_upgrade_state(source->volume, result);
}

static int handle_upgrade(struct status_source *source, struct json_object *arguments,
                          struct json_object *result, const char **why)
{
    (void)arguments;
    return status_upgrade(source->volume, result, why);
}

static int handle_slots(struct status_source *source, struct json_object *arguments,
                        struct json_object *result, const char **why)
{
    return status_change_slots(source->volume, arguments, result, why);
}

static int handle_replace(struct status_source *source, struct json_object *arguments,
                          struct json_object *result, const char **why)
{
    return status_replace(source->volume, arguments, result, why);
}

static int handle_trim(struct status_source *source, struct json_object *arguments,
                       struct json_object *result, const char **why)
{
    return status_trim(source->volume, arguments, result, why);
}

static int run_file_job(struct status_source *source, enum file_job_kind kind,
                        struct json_object *arguments, struct json_object *result, const char **why)
{
    if (source->file_jobs != NULL)
        return status_file_job(source->file_jobs, kind, arguments, result, why);
    *why = "the mount is shutting down";
    return -EAGAIN;
}

static int handle_defrag(struct status_source *source, struct json_object *arguments,
                         struct json_object *result, const char **why)
{
    return run_file_job(source, FILE_JOB_DEFRAGMENT, arguments, result, why);
}

static int handle_zero(struct status_source *source, struct json_object *arguments,
                       struct json_object *result, const char **why)
{
    return run_file_job(source, FILE_JOB_ZERO, arguments, result, why);
}

static int handle_grow(struct status_source *source, struct json_object *arguments,
                       struct json_object *result, const char **why)
{
    return status_change_size(source->volume, arguments, result, why);
}

static int handle_device_list(struct status_source *source, struct json_object *arguments,
                              struct json_object *result, const char **why)
{
    (void)arguments, (void)why;
    status_devices(source->volume, source->device, source->luns, result);
    return 0;
}

static int handle_device_add(struct status_source *source, struct json_object *arguments,
                             struct json_object *result, const char **why)
{
    (void)result;
    return status_device_add(source->volume, arguments, why);
}

static int handle_device_cancel(struct status_source *source, struct json_object *arguments,
                                struct json_object *result, const char **why)
{
    (void)arguments, (void)result, (void)why;
    return status_device_cancel(source->volume);
}

// --- dispatch --------------------------------------------------------------------------------

enum need {
    NEEDS_NOTHING,
    NEEDS_VOLUME,   // started: it asks the file system itself
    NEEDS_WRITABLE, // it changes the volume past the kernel, which would refuse that
};

static const struct {
    const char *verb;
    handler *handle;
    enum need need;
} verbs[] = {
    {"info", handle_info, NEEDS_NOTHING},
    {"nodes", handle_nodes, NEEDS_NOTHING},
    {"locks", handle_locks, NEEDS_NOTHING},
    {"stats", status_stats, NEEDS_NOTHING},
    {"events", status_events, NEEDS_NOTHING},
    {"event-post", status_event_post, NEEDS_NOTHING},
    {"query", status_query, NEEDS_VOLUME},
    {"df", handle_df, NEEDS_VOLUME},
    {"freeing", status_query_freeing, NEEDS_VOLUME},
    {"thick", handle_thick, NEEDS_VOLUME},
    {"stat", handle_stat, NEEDS_VOLUME},
    {"fence", handle_fence, NEEDS_NOTHING},
    {"fence-confirm", handle_fence_confirm, NEEDS_NOTHING},
    {"freeze", handle_freeze, NEEDS_VOLUME},
    {"thaw", handle_thaw, NEEDS_VOLUME},
    {"freeze-state", handle_freeze_state, NEEDS_VOLUME},
    {"remount", status_remount, NEEDS_VOLUME},
    {"sync", status_sync, NEEDS_NOTHING},
    {"scrub", handle_scrub, NEEDS_VOLUME},
    {"export-create", handle_export_create, NEEDS_VOLUME},
    {"export-foreign", handle_export_create, NEEDS_VOLUME},
    {"export-block", handle_export_create, NEEDS_VOLUME},
    {"export-succeed", handle_export_succeed, NEEDS_VOLUME},
    {"export-renew", handle_export_renew, NEEDS_VOLUME},
    {"export-offer", handle_export_offer, NEEDS_VOLUME},
    {"export-expect", handle_export_expect, NEEDS_VOLUME},
    {"export-await", handle_export_await, NEEDS_WRITABLE},
    {"export-release", handle_export_release, NEEDS_WRITABLE},
    {"export-delete", handle_export_delete, NEEDS_VOLUME},
    {"export-resize", handle_export_resize, NEEDS_VOLUME},
    {"export-list", handle_export_list, NEEDS_VOLUME},
    {"export-set", handle_export_set, NEEDS_VOLUME},
    {"io-control", status_io_control, NEEDS_VOLUME},
    {"io-control-set", status_io_control_set, NEEDS_WRITABLE},
    {"label", handle_label, NEEDS_WRITABLE},
    {"adopt", status_adopt, NEEDS_WRITABLE},
    {"grow", handle_grow, NEEDS_WRITABLE},
    {"slots", handle_slots, NEEDS_WRITABLE},
    {"superblocks-add", handle_superblocks_add, NEEDS_WRITABLE},
    {"upgrade-state", handle_upgrade_state, NEEDS_VOLUME},
    {"upgrade", handle_upgrade, NEEDS_WRITABLE},
    {"device-list", handle_device_list, NEEDS_VOLUME},
    {"device-add", handle_device_add, NEEDS_WRITABLE},
    {"device-cancel", handle_device_cancel, NEEDS_WRITABLE},
    {"trim", handle_trim, NEEDS_WRITABLE},
    {"replace", handle_replace, NEEDS_WRITABLE},
    {"defrag", handle_defrag, NEEDS_WRITABLE},
    {"fragments", status_fragments, NEEDS_WRITABLE},
    {"zero", handle_zero, NEEDS_WRITABLE},
    {"quota-state", handle_quota_state, NEEDS_VOLUME},
    {"quota-switch", handle_quota_switch, NEEDS_WRITABLE},
    {"quota-report", handle_quota_report, NEEDS_VOLUME},
    {"quota-show", handle_quota_show, NEEDS_VOLUME},
    {"quota-set", handle_quota_set, NEEDS_WRITABLE},
};

// What was begun before a remount goes on, and can be watched and ended.
static bool follows_job(struct json_object *arguments)
{
    const char *action = json_text_or(arguments, "action", NULL);
    return action != NULL && (strcmp(action, "look") == 0 || strcmp(action, "stop") == 0);
}

int status_handle(void *context, const char *verb, struct json_object *arguments,
                  struct json_object *result, const char **why)
{
    struct status_source *source = context;
    for (size_t i = 0; i < sizeof(verbs) / sizeof(verbs[0]); i++) {
        if (strcmp(verb, verbs[i].verb) != 0)
            continue;
        if (verbs[i].need != NEEDS_NOTHING && source->locks == NULL) {
            *why = "the mount is not ready yet: `lunfs nodes` shows what it is waiting for";
            return -EAGAIN;
        }
        if (verbs[i].need == NEEDS_WRITABLE && source->volume->options.read_only &&
            !follows_job(arguments)) {
            *why = "the mount is read-only: run the command on a node that has the volume mounted "
                   "read-write";
            return -EROFS;
        }
        return verbs[i].handle(source, arguments, result, why);
    }
    *why = "unknown control command";
    return -ENOSYS;
}
