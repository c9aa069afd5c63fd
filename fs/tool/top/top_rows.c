// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/top/top_rows.h"

#include <limits.h>
#include <math.h>
#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "fs/tool/top/answers.h"

// One node in both samples.
struct span {
    struct json_object *node;
    struct json_object *answer, *old_answer, *stats, *old_stats;
    struct json_object *holders; // of this node
    double seconds;              // NAN: there are no rates
};

// Zeroed: nothing is counted for the row.
struct traffic {
    struct io_delta read, write, both, flush;
    bool is_counted;
};

static bool is(struct json_object *object, const char *name, const char *text)
{
    return strcmp(json_text(object, name), text) == 0;
}

static void set_figure(struct json_object *row, const char *name, double value)
{
    TEXT(digits, 32);
    text_add(&digits, "%.1f", value);
    if (digits.length > 2 && strcmp(digits.bytes + digits.length - 2, ".0") == 0)
        digits.bytes[digits.length - 2] = '\0';
    json_object_object_add(row, name,
                           isfinite(value) ? json_object_new_double_s(value, digits.bytes) : NULL);
}

static double figure_of(struct json_object *object, const char *name)
{
    return json_object_object_get(object, name) != NULL ? (double)json_number(object, name) : NAN;
}

static void copy(struct json_object *row, const char *name, struct json_object *from,
                 const char *source)
{
    json_object_object_add(row, name, json_object_get(json_object_object_get(from, source)));
}

static struct json_object *add_row(struct json_object *rows, enum top_view_id view,
                                   const struct span *span)
{
    struct json_object *row = json_append_object(rows);
    for (const struct top_column *column = top_views[view].columns; column->key != NULL; column++)
        json_object_object_add(row, column->key, NULL);
    copy(row, "node", span->node, "node");
    return row;
}

// --- I/O -----------------------------------------------------------------------------------------

// Of a LUN or a disk. One that is new since the earlier sample began at zero.
static void count_traffic(struct traffic *traffic, struct json_object *old, struct json_object *now)
{
    io_delta_add(&traffic->read, json_object_object_get(old, "read"),
                 json_object_object_get(now, "read"));
    io_delta_add(&traffic->both, json_object_object_get(old, "read"),
                 json_object_object_get(now, "read"));
    io_delta_add(&traffic->write, json_object_object_get(old, "write"),
                 json_object_object_get(now, "write"));
    io_delta_add(&traffic->both, json_object_object_get(old, "write"),
                 json_object_object_get(now, "write"));
    io_delta_add(&traffic->flush, json_object_object_get(old, "flush"),
                 json_object_object_get(now, "flush"));
    traffic->is_counted = traffic->is_counted || now != NULL;
}

static void set_traffic(struct json_object *row, const struct span *span,
                        const struct traffic *traffic)
{
    if (!traffic->is_counted || isnan(span->seconds))
        return;
    set_figure(row, "reads_per_s", (double)traffic->read.requests / span->seconds);
    set_figure(row, "writes_per_s", (double)traffic->write.requests / span->seconds);
    set_figure(row, "read_bytes_per_s", (double)traffic->read.bytes / span->seconds);
    set_figure(row, "write_bytes_per_s", (double)traffic->write.bytes / span->seconds);
    set_figure(row, "latency_us", io_delta_mean_us(&traffic->both));
    set_figure(
        row, "latency_p99_us",
        io_delta_p99_us(&traffic->both, json_object_object_get(span->stats, "latency_bounds_us")));
    if (!json_object_object_get_ex(row, "flushes_per_s", NULL))
        return;
    set_figure(row, "read_latency_us", io_delta_mean_us(&traffic->read));
    set_figure(row, "write_latency_us", io_delta_mean_us(&traffic->write));
    set_figure(row, "flushes_per_s", (double)traffic->flush.requests / span->seconds);
}

static void set_device(struct json_object *row, const struct span *span, struct json_object *old,
                       struct json_object *now)
{
    struct traffic traffic = {0};
    count_traffic(&traffic, old, now);
    set_traffic(row, span, &traffic);
    copy(row, "errors", now, "errors");
    if (!isnan(span->seconds) && answer_increase(old, now, "errors") > 0)
        json_add_flag(row, "alert", true);
}

static struct json_object *old_lun(const struct span *span, struct json_object *lun)
{
    return answer_find(json_object_object_get(span->old_stats, "luns"), "index",
                       json_number(lun, "index"));
}

static struct json_object *counters_of_disk(struct json_object *stats, struct json_object *holder)
{
    struct json_object *disks =
        is(holder, "how", "disk") ? json_object_object_get(stats, "disks") : NULL;
    uint64_t inode = json_number(holder, "inode");
    if (inode != 0)
        return answer_find(disks, "inode", inode);
    for (size_t i = 0; i < json_length(disks); i++) {
        if (is(json_at(disks, i), "file", json_text(holder, "exported_as")))
            return json_at(disks, i);
    }
    return NULL;
}

// --- disks and VMs -------------------------------------------------------------------------------

static struct json_object *process_of(struct json_object *answer, struct json_object *holder)
{
    return answer_find(json_object_object_get(answer, "processes"), "pid",
                       json_number(holder, "pid"));
}

// An export, or an image that QEMU has opened through the mount.
static bool is_disk(const struct span *span, struct json_object *holder)
{
    return is(holder, "how", "disk") ||
           (is(holder, "how", "lock") && !is(process_of(span->answer, holder), "guest", ""));
}

static void set_file(struct json_object *row, struct json_object *holder)
{
    TEXT(inode, 32);
    text_add(&inode, "(inode %s)", json_text(holder, "inode"));
    if (json_object_object_get(holder, "file") != NULL)
        copy(row, "file", holder, "file");
    else if (json_number(holder, "inode") != 0)
        json_add_text(row, "file", inode.bytes);
}

// The exports of one read-only file share their counters, and so a row.
static void add_disks(struct json_object *rows, const struct span *span)
{
    struct json_object *listed = json_object_new_object();
    for (size_t i = 0; i < json_length(span->holders); i++) {
        struct json_object *holder = json_at(span->holders, i);
        struct json_object *counters = counters_of_disk(span->stats, holder);
        struct json_object *row = json_object_object_get(listed, json_text(counters, "file"));
        if (row != NULL && counters != NULL) {
            json_add_text(row, "vm", "(several)");
        } else if (is_disk(span, holder)) {
            row = add_row(rows, TOP_DISKS, span);
            set_file(row, holder);
            copy(row, "vm", holder, is(holder, "claim", "") ? "vm" : "claim");
            set_device(row, span, counters_of_disk(span->old_stats, holder), counters);
            json_object_object_add(listed, json_text(counters, "file"), json_object_get(row));
        }
    }
    json_object_put(listed);
}

// For each VM's name, the array of its disks.
static struct json_object *group_by_vm(const struct span *span)
{
    struct json_object *vms = json_object_new_object();
    for (size_t i = 0; i < json_length(span->holders); i++) {
        struct json_object *holder = json_at(span->holders, i);
        if (json_object_object_get(holder, "vm") == NULL || !is_disk(span, holder))
            continue;
        TEXT(key, PATH_MAX); // two VMs may have one name
        text_add(&key, "%s %s", json_text(holder, "pid"), json_text(holder, "vm"));
        if (json_object_object_get(vms, key.bytes) == NULL)
            json_add_array(vms, key.bytes);
        json_object_array_add(json_object_object_get(vms, key.bytes), json_object_get(holder));
    }
    return vms;
}

static void add_vm(struct json_object *rows, const struct span *span, struct json_object *disks)
{
    struct json_object *row = add_row(rows, TOP_VMS, span), *first = json_at(disks, 0);
    struct json_object *process = process_of(span->answer, first);
    struct json_object *old_process = process_of(span->old_answer, first);
    struct traffic traffic = {0};
    for (size_t i = 0; i < json_length(disks); i++)
        count_traffic(&traffic, counters_of_disk(span->old_stats, json_at(disks, i)),
                      counters_of_disk(span->stats, json_at(disks, i)));
    set_traffic(row, span, &traffic);
    copy(row, "vm", first, "vm");
    copy(row, "pid", first, "pid");
    if (json_number(process, "guest_pid") != 0)
        copy(row, "pid", process, "guest_pid");
    copy(row, "memory_bytes", process, "memory_bytes");
    json_add_number(row, "disks", json_length(disks));
    if (process != NULL && old_process != NULL)
        set_figure(row, "cpu_percent",
                   (double)answer_increase(old_process, process, "cpu_ms") / 10 / span->seconds);
}

static void add_vms(struct json_object *rows, const struct span *span)
{
    struct json_object *vms = group_by_vm(span);
    struct json_object_iter vm;
    json_object_object_foreachC(vms, vm) add_vm(rows, span, vm.val);
    json_object_put(vms);
}

// --- hosts, LUNs and locks -----------------------------------------------------------------------

static void add_host(struct json_object *rows, const struct span *span)
{
    struct json_object *row = add_row(rows, TOP_HOSTS, span);
    struct json_object *luns = json_object_object_get(span->stats, "luns");
    struct json_object *locks = json_object_object_get(span->stats, "locks");
    struct json_object *journal = json_object_object_get(span->stats, "journal");
    struct traffic traffic = {0};
    struct io_delta waits = {0};
    // A member whose last heartbeat says "running" may have died since.
    bool is_silent = span->answer == NULL && is(span->node, "state", "running");
    json_add_text(row, "state", is_silent ? "no answer" : json_text(span->node, "state"));
    if (!is(row, "state", "running"))
        json_add_flag(row, "alert", true);
    if (span->answer == NULL)
        return;
    struct json_object *vms = group_by_vm(span);
    json_add_number(row, "vms", (uint64_t)json_object_object_length(vms));
    json_object_put(vms);
    for (size_t i = 0; i < json_length(luns); i++)
        count_traffic(&traffic, old_lun(span, json_at(luns, i)), json_at(luns, i));
    set_traffic(row, span, &traffic);
    io_delta_add_histogram(
        &waits, json_object_object_get(json_object_object_get(span->old_stats, "locks"), "waits"),
        json_object_object_get(locks, "waits"));
    set_figure(row, "lock_waits_per_s", (double)waits.count / span->seconds);
    set_figure(row, "lock_wait_us", isnan(span->seconds) ? NAN : io_delta_mean_us(&waits));
    copy(row, "locks", locks, "held");
    if (json_number(journal, "size_bytes") > 0)
        set_figure(row, "journal_percent",
                   100 * figure_of(journal, "used_bytes") / figure_of(journal, "size_bytes"));
    set_figure(row, "heartbeat_age_us", 1000 * figure_of(span->stats, "heartbeat_age_ms"));
}

static void add_luns(struct json_object *rows, const struct span *span)
{
    struct json_object *luns = json_object_object_get(span->stats, "luns");
    for (size_t i = 0; i < json_length(luns); i++) {
        struct json_object *row = add_row(rows, TOP_LUNS, span), *lun = json_at(luns, i);
        copy(row, "lun", lun, "index");
        copy(row, "device", lun, "device");
        set_device(row, span, old_lun(span, lun), lun);
    }
}

static void set_wait(struct json_object *row, struct json_object *wait)
{
    const char *waiter = json_text(wait, "waiter"); // "OPERATION of inode N by process PID"
    TEXT(who, 64);
    text_add(&who, "%.*s[%s]", (int)strcspn(waiter, " "), waiter, json_text(wait, "pid"));
    json_add_text(row, "state", "waiting");
    copy(row, "lock", wait, "type");
    json_add_text(row, "who", json_number(wait, "pid") != 0 ? who.bytes : waiter);
    copy(row, "detail", wait, "waits_for");
    set_figure(row, "waited_us", 1000 * figure_of(wait, "waited_ms"));
    if (json_number(wait, "waited_ms") >= 1000)
        json_add_flag(row, "alert", true);
}

static void set_held(struct json_object *row, struct json_object *holder)
{
    bool is_export = is(holder, "how", "disk");
    TEXT(process, 64);
    text_add(&process, "%s[%s]", json_text(holder, "command"), json_text(holder, "pid"));
    json_add_text(row, "state", "held");
    json_add_text(row, "lock", is_export ? "disk" : json_text(holder, "lock"));
    if (json_object_object_get(holder, "vm") != NULL)
        copy(row, "who", holder, "vm");
    else if (json_object_object_get(holder, "pid") != NULL)
        json_add_text(row, "who", process.bytes);
    if (is_export)
        json_add_text(row, "detail", is(holder, "mode", "write") ? "read-write" : "read-only");
    else
        json_add_text(row, "detail", json_number(holder, "exclusive") ? "exclusive" : "shared");
}

static void add_locks(struct json_object *rows, const struct span *span)
{
    for (size_t i = 0; i < json_length(span->holders); i++) {
        struct json_object *row = add_row(rows, TOP_LOCKS, span);
        struct json_object *holder = json_at(span->holders, i);
        set_file(row, holder);
        if (is(holder, "how", "wait"))
            set_wait(row, json_object_object_get(holder, "wait"));
        else
            set_held(row, holder);
    }
}

// --- all nodes -----------------------------------------------------------------------------------

// The caller releases its holders.
static struct span span_of(struct json_object *node, struct json_object *before,
                           struct json_object *now)
{
    uint64_t node_id = json_number(node, "node_id");
    struct json_object *old =
        answer_find(json_object_object_get(before, "nodes"), "node_id", node_id);
    struct json_object *holders = json_object_object_get(now, "holders");
    struct span span = {.node = node,
                        .answer = json_object_object_get(node, "answer"),
                        .old_answer = json_object_object_get(old, "answer"),
                        .holders = json_object_new_array()};
    span.stats = json_object_object_get(span.answer, "stats");
    span.old_stats = json_object_object_get(span.old_answer, "stats");
    double ms = figure_of(span.stats, "clock_ms") - figure_of(span.old_stats, "clock_ms");
    span.seconds = ms > 0 ? ms / 1000 : NAN;
    for (size_t i = 0; i < json_length(holders); i++) {
        if (json_number(json_at(holders, i), "node_id") == node_id)
            json_object_array_add(span.holders, json_object_get(json_at(holders, i)));
    }
    return span;
}

struct json_object *top_rows(enum top_view_id view, struct json_object *before,
                             struct json_object *now)
{
    static void (*const add[TOP_VIEW_COUNT])(struct json_object *, const struct span *) = {
        [TOP_HOSTS] = add_host,  [TOP_LUNS] = add_luns,   [TOP_VMS] = add_vms,
        [TOP_DISKS] = add_disks, [TOP_LOCKS] = add_locks,
    };
    struct json_object *nodes = json_object_object_get(now, "nodes"),
                       *rows = json_object_new_array();
    for (size_t i = 0; i < json_length(nodes); i++) {
        struct span span = span_of(json_at(nodes, i), before, now);
        add[view](rows, &span);
        json_object_put(span.holders);
    }
    return rows;
}

static void add_notice(struct json_object *notices, const char *node, const char *sentence)
{
    TEXT(line, 1024);
    text_add(&line, "%s%s%s", node, *node != '\0' ? ": " : "", sentence);
    json_append_text(notices, line.bytes);
}

struct json_object *top_notices(struct json_object *now)
{
    struct json_object *notices = json_object_new_array(),
                       *nodes = json_object_object_get(now, "nodes");
    struct json_object *why = json_object_object_get(now, "why");
    if (json_object_object_get(now, "error") != NULL)
        add_notice(notices, "no data", json_text(now, "error"));
    for (size_t i = 0; i < json_length(nodes); i++) {
        struct json_object *node = json_at(nodes, i),
                           *answer = json_object_object_get(node, "answer");
        if (json_number(json_object_object_get(answer, "stats"), "suspended") != 0)
            add_notice(notices, json_text(node, "node"), "I/O to the volume is suspended");
    }
    for (size_t i = 0; i < json_length(nodes); i++) {
        struct json_object *node = json_at(nodes, i),
                           *answer = json_object_object_get(node, "answer");
        if (json_object_object_get(node, "problem") != NULL)
            add_notice(notices, json_text(node, "node"), json_text(node, "problem"));
        else if (json_number(answer, "truncated") != 0 ||
                 json_number(json_object_object_get(answer, "waits"), "truncated") != 0)
            add_notice(notices, json_text(node, "node"), "not all locks and waits are listed");
    }
    for (size_t i = 0; i < json_length(why); i++)
        json_object_array_add(notices, json_object_get(json_at(why, i)));
    return notices;
}
