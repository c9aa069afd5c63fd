// SPDX-License-Identifier: Apache-2.0
#include "fs/export/export_json.h"

#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "fs/export/blockdev/blockdev_node.h"
#include "fs/export/export.h"

static void add_block(struct json_object *object, const struct export_options *options)
{
    json_add_text(object, "block", options->block);
    json_add_flag(object, "no_image_lock", options->has_no_image_lock);
    json_add_flag(object, "no_direct", options->avoids_direct);
    json_add_flag(object, "transient", options->is_transient);
}

void status_export_add_options(struct json_object *object, const struct export_options *options)
{
    json_add_text(object, "file", options->file);
    if ((options->inode & EXPORT_DEVICE) != 0)
        json_add_number(object, "device", options->inode & ~EXPORT_DEVICE);
    else
        json_add_number(object, "inode", options->inode);
    json_add_text(object, "format", export_format_name(options->format));
    json_add_number(object, "folder", options->folder);
    json_add_text(object, "socket", options->path);
    if (options->block[0] != '\0')
        add_block(object, options);
    if (options->has_standby)
        json_add_flag(object, "has_standby", true);
    if (options->is_also_block)
        json_add_flag(object, "also_block", true);
    if (export_has_block_device(options) && options->block_number != EXPORT_NO_BLOCK_NUMBER)
        json_add_text(object, "block_device",
                      blockdev_node_of(options->block_kind, options->block_number).path);
    if (options->has_access) {
        json_add_number(object, "socket_owner", options->access.owner);
        json_add_number(object, "socket_group", options->access.group);
        json_add_number(object, "socket_mode", options->access.mode);
    }
    if (options->changes[0] != '\0')
        json_add_text(object, "changes", options->changes);
    if (options->lock[0] != '\0')
        json_add_text(object, "while_locked", options->lock);
    if (options->claim[0] != '\0')
        json_add_text(object, "claim", options->claim);
    json_add_number(object, "queues", options->queues);
    json_add_flag(object, "read_only", options->is_read_only);
    json_add_flag(object, "migratable", options->is_migratable);
    json_add_text(object, "serial", options->serial);
    json_add_number(object, "requests_per_s", options->requests_per_s);
    json_add_number(object, "bytes_per_s", options->bytes_per_s);
    json_add_number(object, "burst_ms", options->burst_ms);
    json_add_number(object, "shares", export_shares_of(options));
    json_add_text(object, "no_space", options->fails_when_full ? "fail" : "wait");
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

bool status_export_take_inode(struct json_object *arguments, uint64_t *inode, const char **why)
{
    struct json_object *number;
    if (json_object_object_get_ex(arguments, "device", &number)) {
        *inode = json_object_get_uint64(number) | EXPORT_DEVICE;
        return true;
    }
    if (!json_object_object_get_ex(arguments, "inode", &number) ||
        !json_object_is_type(number, json_type_int)) {
        *why = "missing argument: inode or device";
        return false;
    }
    *inode = json_object_get_uint64(number);
    return true;
}

static bool take_no_space(struct json_object *arguments, struct export_options *options,
                          const char **why)
{
    struct json_object *member;
    options->fails_when_full = options->block[0] != '\0';
    if (!json_object_object_get_ex(arguments, "no_space", &member))
        return true;
    const char *text = json_object_get_string(member);
    options->fails_when_full = text != NULL && strcmp(text, "fail") == 0;
    *why = "invalid no_space: use wait or fail";
    return options->fails_when_full || (text != NULL && strcmp(text, "wait") == 0);
}

// Whoever names none means a raw disk.
static bool take_format(struct json_object *arguments, struct export_options *options,
                        const char **why)
{
    char format[8] = "raw";
    *why = "invalid disk format: use auto, raw, vhd or vhdx";
    return take_text(arguments, "format", format, sizeof(format)) &&
           export_format_parse(format, options->file, &options->format);
}

static bool take_access(struct json_object *arguments, struct export_options *options,
                        const char **why)
{
    bool has_mode = json_object_object_get_ex(arguments, "socket_mode", NULL);
    uint64_t owner = json_number(arguments, "socket_owner");
    uint64_t group = json_number(arguments, "socket_group");
    uint64_t mode = has_mode ? json_number(arguments, "socket_mode") : 0600;
    options->has_access = has_mode || json_object_object_get_ex(arguments, "socket_owner", NULL) ||
                          json_object_object_get_ex(arguments, "socket_group", NULL);
    options->access = (struct local_socket_access){(uid_t)owner, (gid_t)group, (mode_t)mode};
    *why = "invalid socket owner, group or mode: IDs are below 4294967295, a mode is at most 0777";
    return owner < UINT32_MAX && group < UINT32_MAX && mode <= 0777;
}

bool status_export_take_shares(struct json_object *arguments, uint64_t *shares, const char **why)
{
    struct json_object *member;
    *shares = 0;
    if (!json_object_object_get_ex(arguments, "shares", &member))
        return true;
    *shares = json_object_is_type(member, json_type_int) ? json_object_get_uint64(member) : 0;
    *why = "invalid shares: use a number from 1 to 1000000";
    return *shares >= 1 && *shares <= VALUE_SHARES_MAX;
}

bool status_export_take_options(struct json_object *arguments, struct export_options *options,
                                const char **why)
{
    struct json_object *member;
    *options = (struct export_options){.queues = EXPORT_QUEUES_DEFAULT,
                                       .block_number = EXPORT_NO_BLOCK_NUMBER};
    *why = "the path given with --block is too long: the limit is 1023 bytes";
    if (!take_text(arguments, "block", options->block, sizeof(options->block)) ||
        !status_export_take_inode(arguments, &options->inode, why) ||
        !take_no_space(arguments, options, why) || !take_access(arguments, options, why) ||
        !status_export_take_shares(arguments, &options->shares, why))
        return false;
    if (json_object_object_get_ex(arguments, "queues", &member))
        options->queues = (unsigned)json_object_get_int(member);
    if (json_object_object_get_ex(arguments, "read_only", &member))
        options->is_read_only = json_object_get_boolean(member);
    if (json_object_object_get_ex(arguments, "migratable", &member))
        options->is_migratable = json_object_get_boolean(member);
    if (json_object_object_get_ex(arguments, "no_image_lock", &member))
        options->has_no_image_lock = json_object_get_boolean(member);
    options->avoids_direct = json_flag(arguments, "no_direct");
    options->is_also_block = json_flag(arguments, "also_block");
    options->is_transient = json_flag(arguments, "transient");
    options->inode_generation = json_number(arguments, "inode_generation");
    options->folder = json_number(arguments, "folder");
    options->requests_per_s = json_number(arguments, "requests_per_s");
    options->bytes_per_s = json_number(arguments, "bytes_per_s");
    options->after = json_number(arguments, "generation");
    options->ticket = json_number(arguments, "ticket");
    options->burst_ms = json_number(arguments, "burst_ms");
    if (json_object_object_get_ex(arguments, "force", &member))
        options->is_forced = json_object_get_boolean(member);
    *why = "the name of the Kubernetes claim is too long";
    if (!take_text(arguments, "claim", options->claim, sizeof(options->claim)))
        return false;
    *why = "argument too long: the limit is 107 bytes for the path of a socket, lock file or "
           "change map, and 20 bytes for a serial number";
    return take_text(arguments, "file", options->file, sizeof(options->file)) &&
           take_text(arguments, "socket", options->path, sizeof(options->path)) &&
           take_text(arguments, "changes", options->changes, sizeof(options->changes)) &&
           take_text(arguments, "while_locked", options->lock, sizeof(options->lock)) &&
           take_text(arguments, "serial", options->serial, sizeof(options->serial)) &&
           take_format(arguments, options, why);
}
