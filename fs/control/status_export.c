// SPDX-License-Identifier: Apache-2.0
#include "fs/control/status_export.h"

#include <errno.h>
#include <json-c/json.h>
#include <string.h>

#include "fs/base/text.h"
#include "fs/control/status_volume.h"
#include "fs/export/export.h"

void status_export_add_options(struct json_object *object, const struct export_options *options)
{
    status_add_text(object, "file", options->file);
    if ((options->inode & EXPORT_DEVICE) != 0)
        status_add_number(object, "device", options->inode & ~EXPORT_DEVICE);
    else
        status_add_number(object, "inode", options->inode);
    status_add_text(object, "format", export_format_name(options->format));
    status_add_number(object, "folder", options->folder);
    status_add_text(object, "socket", options->path);
    if (options->has_access) {
        status_add_number(object, "socket_owner", options->access.owner);
        status_add_number(object, "socket_group", options->access.group);
        status_add_number(object, "socket_mode", options->access.mode);
    }
    if (options->changes[0] != '\0')
        status_add_text(object, "changes", options->changes);
    if (options->lock[0] != '\0')
        status_add_text(object, "while_locked", options->lock);
    status_add_number(object, "queues", options->queues);
    status_add_flag(object, "read_only", options->is_read_only);
    status_add_text(object, "serial", options->serial);
    status_add_number(object, "requests_per_s", options->requests_per_s);
    status_add_number(object, "bytes_per_s", options->bytes_per_s);
    status_add_number(object, "burst_ms", options->burst_ms);
    status_add_text(object, "no_space", options->fails_when_full ? "fail" : "wait");
}

static void add_export(struct json_object *row, const struct export_status *status)
{
    status_export_add_options(row, status->options);
    status_add_number(row, "size_bytes", status->size_bytes);
    status_add_number(row, "generation", status->generation);
    status_add_flag(row, "connected", status->is_connected);
    status_add_number(row, "lane_reads", status->lane_reads);
    status_add_number(row, "lane_writes", status->lane_writes);
    status_add_number(row, "lane_read_bytes", status->lane_read_bytes);
    status_add_number(row, "lane_write_bytes", status->lane_write_bytes);
    status_add_number(row, "lane_errors", status->lane_errors);
    status_add_number(row, "core_requests", status->core_requests);
    status_add_number(row, "waiting_for_space", status->waiting_count);
    status_add_number(row, "waiting_since", status->waiting_since_s);
}

// --- arguments -----------------------------------------------------------------------------------

// False: it is there, and too long for its place.
static bool take_text(struct json_object *arguments, const char *name, char *to, size_t capacity)
{
    struct json_object *text;
    if (!json_object_object_get_ex(arguments, name, &text))
        return true;
    const char *bytes = json_object_get_string(text);
    if (bytes == NULL || strlen(bytes) >= capacity)
        return false;
    text_copy(to, capacity, bytes);
    return true;
}

static uint64_t take_number(struct json_object *arguments, const char *name)
{
    struct json_object *number;
    return json_object_object_get_ex(arguments, name, &number) ? json_object_get_uint64(number) : 0;
}

static bool take_inode(struct json_object *arguments, uint64_t *inode, const char **why)
{
    struct json_object *number;
    if (json_object_object_get_ex(arguments, "device", &number)) {
        *inode = json_object_get_uint64(number) | EXPORT_DEVICE;
        return true;
    }
    if (!json_object_object_get_ex(arguments, "inode", &number) ||
        !json_object_is_type(number, json_type_int)) {
        *why = "exports need the argument inode or device";
        return false;
    }
    *inode = json_object_get_uint64(number);
    return true;
}

static bool take_no_space(struct json_object *arguments, struct export_options *options,
                          const char **why)
{
    struct json_object *member;
    if (!json_object_object_get_ex(arguments, "no_space", &member))
        return true;
    const char *text = json_object_get_string(member);
    options->fails_when_full = text != NULL && strcmp(text, "fail") == 0;
    *why = "without space a disk can only wait or fail";
    return options->fails_when_full || (text != NULL && strcmp(text, "wait") == 0);
}

// Whoever names none means a raw disk: what an older daemon served, and goes on with.
static bool take_format(struct json_object *arguments, struct export_options *options,
                        const char **why)
{
    char format[8] = "raw";
    *why = "the format of a disk is auto, raw, vhd or vhdx";
    return take_text(arguments, "format", format, sizeof(format)) &&
           export_format_parse(format, options->file, &options->format);
}

static bool take_access(struct json_object *arguments, struct export_options *options,
                        const char **why)
{
    bool has_mode = json_object_object_get_ex(arguments, "socket_mode", NULL);
    uint64_t owner = take_number(arguments, "socket_owner");
    uint64_t group = take_number(arguments, "socket_group");
    uint64_t mode = has_mode ? take_number(arguments, "socket_mode") : 0600;
    options->has_access = has_mode || json_object_object_get_ex(arguments, "socket_owner", NULL) ||
                          json_object_object_get_ex(arguments, "socket_group", NULL);
    options->access = (struct local_socket_access){(uid_t)owner, (gid_t)group, (mode_t)mode};
    *why = "invalid socket owner, group or mode: IDs are below 4294967295, a mode is at most 0777";
    return owner < UINT32_MAX && group < UINT32_MAX && mode <= 0777;
}

bool status_export_take_options(struct json_object *arguments, struct export_options *options,
                                const char **why)
{
    struct json_object *member;
    *options = (struct export_options){.queues = EXPORT_QUEUES_DEFAULT};
    if (!take_inode(arguments, &options->inode, why) || !take_no_space(arguments, options, why) ||
        !take_access(arguments, options, why))
        return false;
    if (json_object_object_get_ex(arguments, "queues", &member))
        options->queues = (unsigned)json_object_get_int(member);
    if (json_object_object_get_ex(arguments, "read_only", &member))
        options->is_read_only = json_object_get_boolean(member);
    options->folder = take_number(arguments, "folder");
    options->requests_per_s = take_number(arguments, "requests_per_s");
    options->bytes_per_s = take_number(arguments, "bytes_per_s");
    options->after = take_number(arguments, "generation");
    options->ticket = take_number(arguments, "ticket");
    options->burst_ms = take_number(arguments, "burst_ms");
    if (json_object_object_get_ex(arguments, "force", &member))
        options->is_forced = json_object_get_boolean(member);
    *why = "a name is too long: a socket's path has at most 107 bytes, a serial number 20";
    return take_text(arguments, "file", options->file, sizeof(options->file)) &&
           take_text(arguments, "socket", options->path, sizeof(options->path)) &&
           take_text(arguments, "changes", options->changes, sizeof(options->changes)) &&
           take_text(arguments, "while_locked", options->lock, sizeof(options->lock)) &&
           take_text(arguments, "serial", options->serial, sizeof(options->serial)) &&
           take_format(arguments, options, why);
}

// --- verbs ---------------------------------------------------------------------------------------

int status_export_create(struct exports *exports, struct json_object *arguments,
                         struct json_object *result, const char **why)
{
    struct export_options options;
    struct export_status status;
    if (!status_export_take_options(arguments, &options, why))
        return -EINVAL;
    *why = NULL;
    int error = exports_create(exports, &options, &status, why);
    if (error == 0)
        add_export(result, &status);
    if (error != -ESTALE || options.after == 0)
        return error;
    status_add_flag(result, "taken", true); // an answer that is final, as no error is
    return 0;
}

int status_export_offer(struct exports *exports, struct json_object *arguments,
                        struct json_object *result, const char **why)
{
    uint64_t inode;
    (void)result;
    if (!take_inode(arguments, &inode, why))
        return -EINVAL;
    int error = exports_offer(exports, inode, take_number(arguments, "generation"));
    if (error == -ENOENT)
        *why = "this node serves no such disk: `lunfs export list --json` has the generations";
    return error;
}

int status_export_expect(struct exports *exports, struct json_object *arguments,
                         struct json_object *result, const char **why)
{
    uint64_t inode;
    (void)result;
    if (!take_inode(arguments, &inode, why))
        return -EINVAL;
    exports_expect(exports, inode);
    return 0;
}

int status_export_delete(struct exports *exports, struct json_object *arguments,
                         struct json_object *result, const char **why)
{
    uint64_t inode;
    (void)result;
    if (!take_inode(arguments, &inode, why))
        return -EINVAL;
    int error = exports_delete(exports, inode);
    if (error == -ENOENT)
        *why = "the file is no disk of this node";
    else if (error == -EALREADY)
        *why = "the export is ending already";
    return error;
}

int status_export_resize(struct exports *exports, struct json_object *arguments,
                         struct json_object *result, const char **why)
{
    uint64_t inode;
    (void)result;
    if (!take_inode(arguments, &inode, why))
        return -EINVAL;
    int error = exports_resize(exports, inode, take_number(arguments, "size_bytes"));
    if (error == -ENOENT)
        *why = "the file is not exported by this node";
    else if (error == -EINVAL)
        *why = "a machine's disk does not get smaller";
    else if (error == -EOPNOTSUPP)
        *why = "the disk is an image, or on other storage: lunvhd resize, while no machine has it";
    else if (error == -ENOSPC && (inode & EXPORT_DEVICE) != 0)
        *why = "the device is not so large";
    return error;
}

static void add_row(void *context, const struct export_status *status)
{
    struct json_object *row = json_object_new_object();
    add_export(row, status);
    json_object_array_add(context, row);
}

int status_export_list(struct exports *exports, struct json_object *arguments,
                       struct json_object *result, const char **why)
{
    struct json_object *rows = json_object_new_array();
    (void)arguments, (void)why;
    exports_visit(exports, add_row, rows);
    json_object_object_add(result, "exports", rows);
    return 0;
}
