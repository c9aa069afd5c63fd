// SPDX-License-Identifier: Apache-2.0
#include "fs/control/status_export.h"

#include <errno.h>
#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "fs/control/status_volume.h"
#include "fs/export/export.h"
#include "fs/export/export_json.h"
#include "fs/export/export_witness.h"

static void add_export(struct json_object *row, const struct export_status *status)
{
    static const char *const ownerships[] = {
        [EXPORT_UNOWNED] = "none",    [EXPORT_OWNER] = "owner",     [EXPORT_STANDBY] = "standby",
        [EXPORT_WAITING] = "waiting", [EXPORT_REFUSED] = "refused",
    };
    status_export_add_options(row, status->options);
    json_add_text(row, "ownership", ownerships[status->ownership]);
    json_add_number(row, "size_bytes", status->size_bytes);
    json_add_number(row, "generation", status->generation);
    json_add_flag(row, "connected", status->is_connected);
    json_add_number(row, "lane_reads", status->lane_reads);
    json_add_number(row, "lane_writes", status->lane_writes);
    json_add_number(row, "lane_read_bytes", status->lane_read_bytes);
    json_add_number(row, "lane_write_bytes", status->lane_write_bytes);
    json_add_number(row, "lane_errors", status->lane_errors);
    json_add_number(row, "core_requests", status->core_requests);
    if (export_has_block_device(status->options)) {
        json_add_flag(row, "resizable", status->can_resize);
        json_add_flag(row, "direct", status->direct_obstacle == NULL);
        if (status->direct_obstacle != NULL)
            json_add_text(row, "not_direct_reason", status->direct_obstacle);
        json_add_number(row, "direct_reads", status->direct_reads);
        json_add_number(row, "direct_writes", status->direct_writes);
        json_add_number(row, "direct_flushes", status->direct_flushes);
    }
    json_add_number(row, "waiting_for_space", status->waiting_count);
    json_add_flag(row, "can_give_up", true);
    json_add_number(row, "waiting_since", status->waiting_since_s);
    json_add_flag(row, "io_controlled", status->is_controlled);
    json_add_flag(row, "throttled", status->is_throttled);
    json_add_number(row, "latency_us", status->latency_ns / 1000);
    json_add_number(row, "delayed_requests", status->delayed_requests);
}

// --- verbs ---------------------------------------------------------------------------------------

static int create(struct exports *exports, const struct export_options *options,
                  struct json_object *result, const char **why)
{
    struct export_status status;
    *why = NULL;
    int error = exports_create(exports, options, &status, why);
    if (error == 0)
        add_export(result, &status);
    if (error != -ESTALE || options->after == 0)
        return error;
    json_add_flag(result, "taken", true); // an answer that is final, as no error is
    return 0;
}

int status_export_create(struct exports *exports, struct json_object *arguments,
                         struct json_object *result, const char **why)
{
    struct export_options options;
    return status_export_take_options(arguments, &options, why)
               ? create(exports, &options, result, why)
               : -EINVAL;
}

int status_export_succeed(struct exports *exports, struct json_object *arguments,
                          struct json_object *result, const char **why)
{
    struct export_options options;
    if (!status_export_take_options(arguments, &options, why))
        return -EINVAL;
    *why = "missing argument: generation and ticket are both needed";
    if (options.after == 0 || options.ticket == 0)
        return -EINVAL;
    *why = "a block export or a disk on other storage cannot have a standby";
    if (options.block[0] != '\0' || options.changes[0] != '\0')
        return -EINVAL;
    options.succeeds = true;
    return create(exports, &options, result, why);
}

int status_export_renew(struct exports *exports, struct json_object *arguments,
                        struct json_object *result, const char **why)
{
    uint64_t inode, generation = json_number(arguments, "generation");
    const char *socket = json_text_or(arguments, "socket", NULL);
    if (json_flag(arguments, "dry_run"))
        return 0;
    if (!status_export_take_inode(arguments, &inode, why))
        return -EINVAL;
    *why = "missing argument: generation and socket are both needed";
    if (generation == 0 || socket == NULL)
        return -EINVAL;
    *why = NULL;
    int error =
        exports_renew(exports, inode, socket, generation, json_flag(arguments, "has_standby"), why);
    if (error != -ESTALE)
        return error;
    json_add_flag(result, "taken", true);
    return 0;
}

int status_export_offer(struct exports *exports, struct json_object *arguments,
                        struct json_object *result, const char **why)
{
    uint64_t inode;
    (void)result;
    if (!status_export_take_inode(arguments, &inode, why))
        return -EINVAL;
    int error = exports_offer(exports, inode, json_number(arguments, "generation"));
    if (error == -ENOENT)
        *why = "this node does not export such a disk: `lunfs export list --json` shows the "
               "generations";
    return error;
}

int status_export_expect(struct exports *exports, struct json_object *arguments,
                         struct json_object *result, const char **why)
{
    uint64_t inode;
    (void)result;
    if (!status_export_take_inode(arguments, &inode, why))
        return -EINVAL;
    exports_expect(exports, inode);
    return 0;
}

int status_export_await(struct exports *exports, struct json_object *arguments,
                        struct json_object *result, const char **why)
{
    uint64_t inode;
    (void)result;
    return status_export_take_inode(arguments, &inode, why) ? exports_await(exports, inode)
                                                            : -EINVAL;
}

int status_export_release(struct exports *exports, struct json_object *arguments,
                          struct json_object *result, const char **why)
{
    uint64_t inode;
    (void)result;
    if (!status_export_take_inode(arguments, &inode, why))
        return -EINVAL;
    uint64_t offer = json_number(arguments, "generation");
    if (offer == 0 && json_object_object_get_ex(arguments, "generation", NULL)) {
        *why = "the generation of an offer is at least 1";
        return -EINVAL;
    }
    return (inode & EXPORT_DEVICE) != 0 ? -ENOENT : export_witness_release(exports, inode, offer);
}

int status_export_delete(struct exports *exports, struct json_object *arguments,
                         struct json_object *result, const char **why)
{
    uint64_t inode;
    (void)result;
    if (!status_export_take_inode(arguments, &inode, why))
        return -EINVAL;
    const char *socket = json_text_or(arguments, "socket", NULL);
    const char *link = json_text(arguments, "only_link");
    int error = json_flag(arguments, "only_ownership") ? exports_end_idle_claim(exports, inode)
                : *link != '\0' ? exports_delete_at_link(exports, inode, link)
                                : exports_delete(exports, inode,
                                                 socket != NULL && *socket != '\0' ? socket : NULL);
    if (error == -ENOENT)
        *why = "the file is not exported by this node";
    else if (error == -ENOTUNIQ)
        *why = "the file has several read-only exports on this node: choose one with --socket";
    else if (error == -EALREADY)
        *why = "the export is already being removed";
    return error;
}

int status_export_resize(struct exports *exports, struct json_object *arguments,
                         struct json_object *result, const char **why)
{
    uint64_t inode;
    (void)result;
    if (!status_export_take_inode(arguments, &inode, why))
        return -EINVAL;
    int error = exports_resize(exports, inode, json_number(arguments, "size_bytes"));
    if (error == -EBUSY)
        *why = "no VM is running on this export: resize the disk on the node where the VM runs, or "
               "with truncate if the VM is off";
    if (error == -ENOENT)
        *why = "the file is not exported by this node";
    else if (error == -EINVAL)
        *why = "an exported disk cannot be shrunk";
    else if (error == -EOPNOTSUPP)
        *why = "an exported VHD or VHDX image, or a file on other storage, cannot be resized: stop "
               "the VM, then resize it (lunvhd resize for an image)";
    else if (error == -ENOTTY)
        *why =
            "this kernel cannot resize a block export, which needs Linux 6.16 or later: stop the "
            "VM, delete the export, and resize the file";
    else if (error == -EDOM)
        *why = "the size of a block export must be a multiple of 512 bytes";
    else if (error == -ENOSPC && (inode & EXPORT_DEVICE) != 0)
        *why = "the device is smaller than the requested size";
    return error;
}

static uint64_t take_limit(struct json_object *arguments, const char *name)
{
    return json_object_object_get(arguments, name) != NULL ? json_number(arguments, name)
                                                           : EXPORT_LIMIT_KEPT;
}

int status_export_set(struct exports *exports, struct json_object *arguments,
                      struct json_object *result, const char **why)
{
    uint64_t inode;
    struct export_tuning tuning = {.requests_per_s = take_limit(arguments, "requests_per_s"),
                                   .bytes_per_s = take_limit(arguments, "bytes_per_s"),
                                   .give_up_ms = json_number(arguments, "give_up_ms")};
    bool sets_limits =
        tuning.requests_per_s != EXPORT_LIMIT_KEPT || tuning.bytes_per_s != EXPORT_LIMIT_KEPT;
    if (!status_export_take_inode(arguments, &inode, why) ||
        !status_export_take_shares(arguments, &tuning.shares, why))
        return -EINVAL;
    *why = "invalid give_up_ms: the limit is 60000";
    if (tuning.give_up_ms > 60000)
        return -EINVAL;
    *why = "missing argument: shares, requests_per_s or bytes_per_s";
    if (tuning.shares == 0 && !sets_limits && tuning.give_up_ms == 0)
        return -EINVAL;
    if (sets_limits)
        json_add_flag(result, "limits_set", true);
    const char *socket = json_text_or(arguments, "socket", NULL);
    int error = exports_tune(exports, inode, socket, &tuning);
    *why = error != -ENOENT ? NULL
           : socket != NULL ? "the file is not exported at that socket by this node"
                            : "the file is not exported by this node";
    return error;
}

static void add_io_control(struct json_object *result, struct exports_io_control control)
{
    struct json_object *object = json_add_object(result, "io_control");
    json_add_number(object, "threshold_ms", control.threshold_ms);
    json_add_number(object, "latency_us", control.latency_ns / 1000);
    json_add_number(object, "hosts", control.host_count);
    json_add_flag(object, "throttling", control.is_throttling);
}

static void add_row(void *context, const struct export_status *status)
{
    struct json_object *row = json_append_object(context);
    add_export(row, status);
}

static void add_unrestored(void *rows, const struct export_options *options, bool is_lost,
                           const char *why)
{
    struct json_object *row = json_append_object(rows);
    status_export_add_options(row, options);
    json_add_flag(row, "lost", is_lost);
    json_add_text(row, "reason", why);
}

static void add_unfinished(void *rows, const struct export_options *options)
{
    status_export_add_options(json_append_object(rows), options);
}

int status_export_list(struct exports *exports, struct json_object *arguments,
                       struct json_object *result, const char **why)
{
    struct json_object *rows = json_add_array(result, "exports");
    const char *link = json_text(arguments, "only_link");
    if (*link == '\0') {
        exports_visit(exports, add_row, rows);
    } else if (exports_visit_link(exports, link, add_row, rows) != 0) {
        *why = "the export is being created or removed";
        return -EALREADY;
    }
    rows = json_object_new_array();
    exports_visit_unrestored(exports, add_unrestored, rows);
    json_object_object_add(result, "unrestored", rows);
    exports_visit_unfinished(exports, add_unfinished, json_add_array(result, "unfinished"));
    add_io_control(result, exports_io_control(exports));
    return 0;
}
