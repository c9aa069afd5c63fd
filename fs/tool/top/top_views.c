// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/top/top_views.h"

#include <string.h>
#include <strings.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"

// clang-format off
#define NODE_COLUMN(help) {"node", "HOST", TOP_TEXT, 9, help}
#define RATE_COLUMNS \
    {"reads_per_s", "READS", TOP_COUNT, 8, "Read requests a second"}, \
    {"writes_per_s", "WRITES", TOP_COUNT, 8, "Write requests a second"}, \
    {"read_bytes_per_s", "READ/s", TOP_BYTES, 6, "Bytes read a second"}, \
    {"write_bytes_per_s", "WRITE/s", TOP_BYTES, 6, "Bytes written a second"}, \
    {"latency_us", "LAT", TOP_TIME, 7, "Mean latency of reads and writes"}, \
    {"latency_p99_us", "P99", TOP_TIME, 4, "Their 99th percentile, estimated from a histogram"}
#define DETAIL_COLUMNS \
    {"read_latency_us", "RLAT", TOP_TIME, 2, "Mean latency of reads"}, \
    {"write_latency_us", "WLAT", TOP_TIME, 2, "Mean latency of writes"}, \
    {"flushes_per_s", "FLUSHES", TOP_COUNT, 1, "Cache flushes a second"}, \
    {"errors", "ERRORS", TOP_COUNT, 3, "Failed requests so far"}

const struct top_view top_views[TOP_VIEW_COUNT] = {
    [TOP_HOSTS] = {"hosts", "Hosts", "No host has answered.", 0, {
        NODE_COLUMN("Name in corosync's node list"),
        {"state", "STATE", TOP_TEXT, 9, "As in lunfs nodes"},
        {"vms", "VMS", TOP_COUNT, 5, "VMs with a disk on this volume"},
        RATE_COLUMNS,
        {"lock_waits_per_s", "LOCKW", TOP_COUNT, 5, "Waits for a cluster lock a second"},
        {"lock_wait_us", "LWAIT", TOP_TIME, 3, "Their mean duration"},
        {"locks", "LOCKS", TOP_COUNT, 1, "Cluster locks held, in use or cached"},
        {"journal_percent", "JRNL%", TOP_COUNT, 2, "Part of the host's journal in use"},
        {"heartbeat_age_us", "BEAT", TOP_TIME, 1, "Time since the LUN accepted a heartbeat"},
    }},
    [TOP_LUNS] = {"luns", "LUNs", "No host has answered.", 0, {
        {"lun", "LUN", TOP_ID, 9, "Number within the volume"},
        NODE_COLUMN("Host whose requests the row counts"),
        {"device", "DEVICE", TOP_PATH, 5, "The LUN's path on that host"},
        RATE_COLUMNS,
        DETAIL_COLUMNS,
    }},
    [TOP_VMS] = {"vms", "VMs", "No running VM has a disk on this volume.", 0, {
        {"vm", "VM", TOP_TEXT, 9, "Name in lunvm, or QEMU's -name"},
        NODE_COLUMN("Where it runs"),
        {"cpu_percent", "CPU%", TOP_COUNT, 7, "CPU time of its process; 100 is one host CPU"},
        {"memory_bytes", "MEM", TOP_BYTES, 5, "Resident memory of its process"},
        RATE_COLUMNS,
        {"disks", "DISKS", TOP_COUNT, 2, "Its disks; only exported ones have I/O figures"},
        {"pid", "PID", TOP_ID, 1, "Its process on that host"},
    }},
    [TOP_DISKS] = {"disks", "Disks", "No disk is exported or locked by QEMU.", 0, {
        {"file", "FILE", TOP_PATH, 9, "The image; only exported ones have I/O figures"},
        {"vm", "VM", TOP_TEXT, 5, "The VM that uses it, or its claim in Kubernetes"},
        NODE_COLUMN("Host that serves it"),
        RATE_COLUMNS,
        DETAIL_COLUMNS,
    }},
    [TOP_LOCKS] = {"locks", "Locks", "No file is locked, and no request is waiting.", 4, {
        {"file", "FILE", TOP_PATH, 9, "The file, or its inode if no name was found"},
        NODE_COLUMN("Where it is held or waited for"),
        {"state", "STATE", TOP_TEXT, 8, "held, or waiting for a lock, the LUN or the lease"},
        {"lock", "LOCK", TOP_TEXT, 4, "disk (an export), fcntl, flock, or a cluster lock's type"},
        {"waited_us", "WAITED", TOP_TIME, 7, "How long it has waited"},
        {"who", "WHO", TOP_TEXT, 5, "The VM, process or operation"},
        {"detail", "DETAIL", TOP_TEXT, 3, "The mode of a held lock, or what is waited for"},
    }},
};
// clang-format on

size_t top_view_column_count(const struct top_view *view)
{
    size_t count = 0;
    while (view->columns[count].key != NULL)
        count++;
    return count;
}

bool top_view_find_column(const struct top_view *view, const char *name, size_t *column)
{
    for (size_t i = 0; view->columns[i].key != NULL; i++) {
        if (strcasecmp(name, view->columns[i].key) == 0 ||
            strcasecmp(name, view->columns[i].title) == 0) {
            *column = i;
            return true;
        }
    }
    return false;
}

bool top_column_is_text(const struct top_column *column)
{
    return column->kind == TOP_TEXT || column->kind == TOP_PATH;
}

bool top_order_descends(const struct top_view *view, struct top_order order)
{
    const struct top_column *column = &view->columns[order.column];
    return (top_column_is_text(column) || column->kind == TOP_ID) == order.is_reversed;
}

static bool has_word(const struct top_view *view, struct json_object *row, const char *word)
{
    for (const struct top_column *column = view->columns; column->key != NULL; column++) {
        if (top_column_is_text(column) && strcasestr(json_text(row, column->key), word) != NULL)
            return true;
    }
    return false;
}

static bool matches(const struct top_view *view, struct json_object *row, const char *filter)
{
    CLEANUP_FREE char *words = memory_new(strlen(filter) + 1);
    text_copy(words, strlen(filter) + 1, filter);
    for (char *rest = words, *word; (word = strsep(&rest, " ")) != NULL;) {
        if (*word != '\0' && !has_word(view, row, word))
            return false;
    }
    return true;
}

static int compare_cells(const struct top_column *column, struct json_object *a,
                         struct json_object *b, bool descends)
{
    struct json_object *first = json_object_object_get(a, column->key);
    struct json_object *second = json_object_object_get(b, column->key);
    if (first == NULL || second == NULL)
        return (first == NULL) - (second == NULL);
    if (top_column_is_text(column)) {
        int order = strverscmp(json_object_get_string(first), json_object_get_string(second));
        return descends ? -order : order;
    }
    double difference = json_object_get_double(first) - json_object_get_double(second);
    return ((difference > 0) - (difference < 0)) * (descends ? -1 : 1);
}

struct sorting {
    const struct top_view *view;
    struct top_order order;
};

// Equal rows go by their names, so that they keep their places from one update to the next.
static int compare_rows(const void *a, const void *b, void *context)
{
    const struct sorting *sorting = context;
    const struct top_column *columns = sorting->view->columns;
    struct json_object *first = *(struct json_object *const *)a;
    struct json_object *second = *(struct json_object *const *)b;
    int order = compare_cells(&columns[sorting->order.column], first, second,
                              top_order_descends(sorting->view, sorting->order));
    for (const struct top_column *column = columns; order == 0 && column->key != NULL; column++) {
        if (top_column_is_text(column) || column->kind == TOP_ID)
            order = compare_cells(column, first, second, false);
    }
    return order;
}

struct json_object *top_view_select(const struct top_view *view, struct json_object *rows,
                                    struct top_order order, const char *filter)
{
    struct json_object *selected = json_object_new_array();
    CLEANUP_FREE struct json_object **kept =
        memory_resize(NULL, json_length(rows) + 1, sizeof(struct json_object *));
    size_t count = 0;
    for (size_t i = 0; i < json_length(rows); i++) {
        if (matches(view, json_at(rows, i), filter))
            kept[count++] = json_at(rows, i);
    }
    qsort_r(kept, count, sizeof(struct json_object *), compare_rows,
            &(struct sorting){view, order});
    for (size_t i = 0; i < count; i++)
        json_object_array_add(selected, json_object_get(kept[i]));
    json_object_put(rows);
    return selected;
}
