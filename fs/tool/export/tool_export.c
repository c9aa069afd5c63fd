// SPDX-License-Identifier: Apache-2.0
// Exported disks: the daemon serves them, this verb asks for it.
#include <errno.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/cli/value.h"
#include "base/escape.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/control/status_volume.h"
#include "fs/tool/block/tool_export_block.h"
#include "fs/tool/export/tool_export_checks.h"
#include "fs/tool/export/tool_export_list.h"
#include "fs/tool/export/tool_export_options.h"

struct request {
    const struct cli_call *call;
    const char *what;    // a file, or for `list` and with a device a mount
    const char *device;  // of --device; NULL: the disk is a file
    const char *foreign; // of --foreign; NULL: the file is the disk, and no stand-in
    const char *block;   // of --block; NULL: the export has a socket
    bool is_block;       // the disk is a block export, or is to become one
    struct json_object *arguments;
    char file[PATH_MAX]; // `what` without symbolic links, once it is known to be a file; else ""
};

// --- asking --------------------------------------------------------------------------------------

static bool find_target(const struct request *request, struct tool_target *target)
{
    TEXT(why, 512);
    // An inode number means something only on the volume that a symbolic link leads to.
    const char *what = request->file[0] != '\0' ? request->file : request->what;
    bool is_found = request->file[0] != '\0' ? tool_target_of_file(what, target, &why)
                    : what != NULL           ? tool_target_find(what, target, &why)
                                             : tool_target_only(target, &why);
    if (is_found && !target->is_mounted)
        text_add(&why, "%s is not mounted on this node", target->name);
    if (why.length > 0)
        tool_fail(0, "%s", why.bytes);
    return is_found && target->is_mounted;
}

static struct json_object *ask(struct request *request, const char *verb)
{
    struct tool_target target;
    if (!find_target(request, &target))
        return NULL;
    if (request->file[0] != '\0') // errors name the disk, not its mount
        text_copy(target.name, sizeof(target.name), request->file);
    return request->is_block ? tool_export_block_ask(&target, verb, request->arguments)
                             : tool_target_ask(&target, verb, request->arguments);
}

static bool find(const struct request *request, const char *name, char path[PATH_MAX],
                 struct stat *found)
{
    TEXT(link, 32);
    int access = json_flag(request->arguments, "read_only") ? R_OK : R_OK | W_OK;
    CLEANUP_CLOSE int file = path_named_find(name, access);
    text_add(&link, "/proc/self/fd/%d", file);
    if (file >= 0 && fstat(file, found) == 0 && path_named_resolve(link.bytes, access, path) == 0)
        return true;
    tool_fail(0, "%s: %s", name, path_beneath_error_text(-errno));
    return false;
}

// By the name that it was given, if that is absolute: links of udev stay true when the kernel
// numbers its devices anew.
static bool name_device(struct request *request)
{
    struct stat found;
    char path[PATH_MAX];
    if (!find(request, request->device, path, &found))
        return false;
    if (!S_ISBLK(found.st_mode)) {
        tool_fail(0, "%s is not a block device", request->device);
        return false;
    }
    json_add_number(request->arguments, "device", found.st_rdev);
    json_add_text(request->arguments, "file", *request->device == '/' ? request->device : path);
    return true;
}

static bool name_file(struct request *request)
{
    struct stat found;
    if (request->device != NULL)
        return name_device(request);
    if (!find(request, request->what, request->file, &found))
        return false;
    if (!S_ISREG(found.st_mode)) {
        tool_fail(0, "%s is not a regular file", request->what);
        return false;
    }
    json_add_number(request->arguments, "inode", found.st_ino);
    json_add_text(request->arguments, "file", request->file);
    return true;
}

// --- actions -------------------------------------------------------------------------------------

// An image's parents are looked for from its folder on. Its format is what the command line says,
// or the file's name: the daemon decides, and never by what a guest may have written.
static bool name_image(struct request *request)
{
    struct stat found;
    struct json_object *file;
    if (!name_file(request))
        return false;
    if (request->device != NULL)
        return true;
    json_object_object_get_ex(request->arguments, "file", &file);
    CLEANUP_FREE char *folder = strdup(json_object_get_string(file));
    if (folder != NULL && stat(dirname(folder), &found) == 0)
        json_add_number(request->arguments, "folder", found.st_ino);
    if (!json_object_object_get_ex(request->arguments, "format", NULL))
        json_add_text(request->arguments, "format", request->block != NULL ? "raw" : "auto");
    return true;
}

// A file of a volume would be served past its claim.
static struct json_object *ask_for_foreign(struct request *request)
{
    char path[PATH_MAX];
    struct stat found;
    if (*request->foreign != '/' || *json_text(request->arguments, "changes") != '/' ||
        !mount_type_is_foreign(request->foreign)) {
        tool_fail(0,
                  "%s: --foreign needs a disk outside any lunfs volume, and --foreign and "
                  "--changes need absolute paths",
                  request->foreign);
        return NULL;
    }
    if (!find(request, request->foreign, path, &found))
        return NULL;
    json_add_text(request->arguments, "file", request->foreign);
    return ask(request, "export-foreign");
}

static bool check_paths(const struct request *request)
{
    struct tool_target target;
    return find_target(request, &target) &&
           tool_export_check_outside("--socket", json_text(request->arguments, "socket"),
                                     target.name) &&
           tool_export_check_outside("--block", json_text(request->arguments, "block"),
                                     target.name) &&
           tool_export_check_outside("--changes", json_text(request->arguments, "changes"),
                                     target.name);
}

// A hypervisor that gives a generation or a lock file coordinates the disk's users itself.
static bool check_writers(const struct request *request)
{
    return request->device != NULL || cli_has(request->call, "read-only") ||
           cli_has(request->call, "generation") || cli_has(request->call, "while-locked") ||
           tool_export_check_unused(request->file);
}

static struct json_object *ask_to_create(struct request *request)
{
    if (request->foreign != NULL)
        return ask_for_foreign(request);
    if (request->block == NULL)
        return ask(request, "export-create");
    request->is_block = true;
    json_add_number(request->arguments, "ticket", (uint64_t)time(NULL) << 32 | (uint64_t)getpid());
    return tool_export_block_check_host(!cli_has(request->call, "no-direct"))
               ? ask(request, "export-block")
               : NULL;
}

static int create(struct request *request)
{
    if (!name_image(request) || !check_paths(request) || !check_writers(request))
        return TOOL_EXIT_FAILURE;
    struct json_object *result = ask_to_create(request);
    if (result == NULL)
        return TOOL_EXIT_FAILURE;
    if (json_flag(result, "taken")) {
        json_object_put(result);
        return tool_fail(TOOL_EXIT_NOTHING,
                         "%s: another export has taken the disk since that generation",
                         request->what);
    }
    if (!cli_has(request->call, "format") && request->block == NULL)
        tool_export_warn_of_format(request->file);
    if (cli_has(request->call, "json"))
        return tool_print_json(result);
    escape_printf("%s\n", json_text(result, request->block != NULL ? "block" : "socket"));
    json_object_put(result);
    return TOOL_EXIT_OK;
}

// For a program that has no time to run this one when it needs the answer.
static int resolve(struct request *request)
{
    struct tool_target target;
    if (!name_image(request) || !find_target(request, &target))
        return TOOL_EXIT_FAILURE;
    struct json_object *result = json_object_new_object();
    json_add_text(result, "daemon", target.socket);
    json_object_object_add(result, "arguments", json_object_get(request->arguments));
    return tool_print_json(result);
}

// A file that was removed has no name any more: its socket or link, which `list` shows, tells which
// it is.
static bool name_by_path(struct request *request, struct json_object *exports, const char *kind)
{
    const char *path = json_text(request->arguments, kind);
    struct json_object *row = NULL;
    for (unsigned i = 0; row == NULL && *path != '\0' && i < json_count(exports, "exports"); i++) {
        if (strcmp(json_text(json_element(exports, "exports", i), kind), path) == 0)
            row = json_element(exports, "exports", i);
    }
    const char *member = json_number(row, "device") > 0 ? "device" : "inode";
    if (row != NULL)
        json_add_number(request->arguments, member, json_number(row, member));
    else
        tool_fail(0, "%s: no export has the %s %s", request->what,
                  request->block != NULL ? "link" : "socket", path);
    return row != NULL;
}

// NULL if the disk is not a block export.
static struct json_object *find_block_row(const struct request *request,
                                          struct json_object *exports)
{
    for (unsigned i = 0; i < json_count(exports, "exports"); i++) {
        struct json_object *row = json_element(exports, "exports", i);
        if (json_number(row, "inode") == json_number(request->arguments, "inode") &&
            *json_text(row, "block") != '\0')
            return row;
    }
    return NULL;
}

static int delete_listed(struct request *request, struct json_object *exports)
{
    struct json_object *row = find_block_row(request, exports);
    request->is_block = row != NULL;
    if (row != NULL)
        tool_export_block_find_users(json_object_object_get(exports, "exports"));
    struct json_object *result = ask(request, "export-delete");
    if (result == NULL)
        return TOOL_EXIT_FAILURE;
    if (row != NULL && json_number(row, "user_pid") != 0)
        tool_warn("the export is deleted, but process %llu still had %s open: it has "
                  "lost its disk",
                  json_number(row, "user_pid"), json_text(row, "block_device"));
    else if (row != NULL && json_flag(row, "connected"))
        tool_warn("the export is deleted, but a mount or another device still had %s open: it has "
                  "lost its disk",
                  json_text(row, "block_device"));
    json_object_put(result);
    return TOOL_EXIT_OK;
}

static int delete (struct request *request)
{
    const char *kind = request->block != NULL             ? "block"
                       : cli_has(request->call, "socket") ? "socket"
                                                          : NULL;
    if (kind == NULL && !name_file(request))
        return TOOL_EXIT_FAILURE;
    struct json_object *exports = ask(request, "export-list");
    bool is_named = exports != NULL && (kind == NULL || name_by_path(request, exports, kind));
    int exit_code = is_named ? delete_listed(request, exports) : TOOL_EXIT_FAILURE;
    json_object_put(exports);
    return exit_code;
}

static int change(struct request *request, const char *verb)
{
    struct json_object *result = ask(request, verb);
    json_object_put(result);
    return result != NULL ? TOOL_EXIT_OK : TOOL_EXIT_FAILURE;
}

// The size that the guest sees, which for a device may be less than the device has. 0 if the disk
// is not exported: the daemon then refuses the resize.
static bool find_exported_size(struct request *request, uint64_t *bytes)
{
    const char *member = request->device != NULL ? "device" : "inode";
    struct json_object *exports = ask(request, "export-list");
    if (exports == NULL)
        return false;
    *bytes = 0;
    request->is_block = find_block_row(request, exports) != NULL;
    for (unsigned i = 0; i < json_count(exports, "exports"); i++) {
        struct json_object *row = json_element(exports, "exports", i);
        if (json_number(row, member) == json_number(request->arguments, member))
            *bytes = json_number(row, "size_bytes");
    }
    json_object_put(exports);
    return true;
}

static int resize(struct request *request)
{
    const struct value_rule rule = {.name = "--size", .example = "80G"};
    const char *size = cli_value(request->call, "size");
    uint64_t current_bytes, bytes;
    TEXT(why, VALUE_WHY_BYTES);
    if (size == NULL)
        return cli_refuse(request->call, "export resize needs --size");
    if (!value_parse_new_size(size, &rule, 0, &bytes, &why))
        return cli_refuse(request->call, "%s", why.bytes);
    if (!name_file(request) || !find_exported_size(request, &current_bytes))
        return TOOL_EXIT_FAILURE;
    if (!value_parse_new_size(size, &rule, current_bytes, &bytes, &why))
        return cli_refuse(request->call, "%s", why.bytes);
    json_add_number(request->arguments, "size_bytes", bytes);
    return change(request, "export-resize");
}

static int set(struct request *request)
{
    bool sets_limits = cli_has(request->call, "iops") || cli_has(request->call, "bandwidth");
    if (!cli_has(request->call, "shares") && !sets_limits)
        return cli_refuse(request->call, "export set needs --shares, --iops or --bandwidth");
    CLEANUP_JSON struct json_object *result =
        name_file(request) ? ask(request, "export-set") : NULL;
    return result != NULL ? TOOL_EXIT_OK : TOOL_EXIT_FAILURE;
}

static int offer(struct request *request)
{
    if (!cli_has(request->call, "generation"))
        return cli_refuse(request->call, "export offer needs --generation");
    return name_file(request) ? change(request, "export-offer") : TOOL_EXIT_FAILURE;
}

static int await(struct request *request)
{
    return name_file(request) ? change(request, "export-await") : TOOL_EXIT_FAILURE;
}

static int release(struct request *request)
{
    return name_file(request) ? change(request, "export-release") : TOOL_EXIT_FAILURE;
}

static int list(struct request *request)
{
    struct tool_target target;
    struct json_object *result = find_target(request, &target) ? ask(request, "export-list") : NULL;
    if (result == NULL)
        return TOOL_EXIT_FAILURE;
    tool_export_block_find_users(json_object_object_get(result, "exports"));
    if (cli_has(request->call, "json"))
        return tool_print_json(result);
    tool_export_list_print(&target, result);
    json_object_put(result);
    return TOOL_EXIT_OK;
}

// --- the subcommands -----------------------------------------------------------------------------

enum action { CREATE, LIST, RESIZE, SET, DELETE, OFFER, AWAIT, RELEASE, RESOLVE };

static int (*const actions[])(struct request *request) = {
    [CREATE] = create,   [LIST] = list, [RESIZE] = resize, [DELETE] = delete,   [OFFER] = offer,
    [RESOLVE] = resolve, [SET] = set,   [AWAIT] = await,   [RELEASE] = release,
};

static int run_export(const struct cli_call *call)
{
    struct request request = {.call = call,
                              .what = call->operands[0],
                              .device = cli_value(call, "device"),
                              .foreign = cli_value(call, "foreign"),
                              .block = cli_value(call, "block")};
    if (request.what == NULL && request.block != NULL && call->command->id == DELETE)
        return tool_export_block_remove_orphan(request.block);
    if (request.what == NULL && request.device == NULL && call->command->id != LIST)
        return cli_refuse(call, "missing operand FILE, or --device");
    request.arguments = tool_export_arguments(call);
    if (request.arguments == NULL)
        return TOOL_EXIT_USAGE;
    if (cli_has(call, "also-block"))
        tool_export_block_load_direct();
    int exit_code = actions[call->command->id](&request);
    json_object_put(request.arguments);
    return exit_code;
}

static const struct cli_command create_command = {
    .name = "create",
    .operands = "[FILE|MOUNT]",
    .summary = "Export a disk and print the path of its socket or link",
    .notes = "The operand is the file to export. With --device it is the mount whose daemon serves "
             "the device, and is needed only if there are several.",
    .examples = "lunfs export create /vm/guest1.img\n"
                "lunfs export create /vm/guest1.img --socket /run/guest1.sock --read-only\n"
                "lunfs export create /vm/guest1.img --owner qemu:kvm --mode 0660\n"
                "lunfs export create /vm/guest1.img --socket /run/guest1.sock --migratable\n"
                "lunfs export create /vm/guest1.img --block /run/guest1.disk --migratable\n"
                "lunfs export create /vm/guest1.img --iops 5000 --bandwidth 200M\n"
                "lunfs export create --device /dev/disk/by-id/wwn-0x6001 /vm\n",
    .options = {tool_export_device_options, tool_export_create_options, cli_json_options},
    .run = run_export,
    .id = CREATE,
};

static const struct cli_command list_command = {
    .name = "list",
    .operands = "[MOUNT]",
    .summary = "List the exports of this node",
    .notes = "Without --json, it also searches the volume for 2 seconds for disks that are owned "
             "without an export.",
    .examples = "lunfs export list /vm\n",
    .options = {cli_json_options},
    .run = run_export,
    .id = LIST,
};

static const struct cli_command resize_command = {
    .name = "resize",
    .operands = "[FILE|MOUNT]",
    .summary = "Grow an exported raw disk; the guest sees it at once",
    .examples = "lunfs export resize /vm/guest1.img --size 80G\n"
                "lunfs export resize /vm/guest1.img --size +10G\n",
    .options = {tool_export_device_options, tool_export_resize_options, tool_no_result_options},
    .run = run_export,
    .id = RESIZE,
};

static const struct cli_command set_command = {
    .name = "set",
    .operands = "FILE",
    .summary = "Change the I/O shares or limits of an exported disk, also while it is in use",
    .examples = "lunfs export set /vm/guest1.img --shares high\n",
    .options = {tool_export_set_options, tool_no_result_options},
    .run = run_export,
    .id = SET,
};

static const struct cli_command delete_command = {
    .name = "delete",
    .operands = "[FILE|MOUNT]",
    .summary = "Remove an export, even if a VM is using it",
    .notes =
        "--block without an operand removes a device on the direct path that no daemon serves.",
    .examples = "lunfs export delete /vm/guest1.img\n"
                "lunfs export delete /vm --socket /run/guest1.sock\n",
    .options = {tool_export_device_options, tool_export_delete_options, tool_no_result_options},
    .run = run_export,
    .id = DELETE,
};

static const struct cli_command offer_command = {
    .name = "offer",
    .operands = "[FILE|MOUNT]",
    .summary = "End an export and offer the disk to another node",
    .notes =
        "This is for a live migration. The destination takes the disk with the second example.",
    .examples = "lunfs export offer /vm/guest1.img --generation 5\n"
                "lunfs export create /vm/guest1.img --generation 5 --ticket 4711\n",
    .options = {tool_export_device_options, tool_export_offer_options},
    .run = run_export,
    .id = OFFER,
};

static const struct cli_command await_command = {
    .name = "await",
    .operands = "FILE",
    .summary = "Let a VM migrate from another node's block export to this mount",
    .examples = "lunfs export await /vm/guest1.img\n",
    .options = {tool_no_result_options},
    .run = run_export,
    .id = AWAIT,
};

static const struct cli_command release_command = {
    .name = "release",
    .operands = "FILE",
    .summary = "End the ownership of a disk whose node has failed",
    .notes = "Does nothing if that node still has the export, or is not fenced yet. If the node "
             "was only cut off, its VM loses the disk.",
    .examples = "lunfs export release /vm/guest1.img\n",
    .options = {tool_export_release_options, tool_no_result_options},
    .run = run_export,
    .id = RELEASE,
};

static const struct cli_command resolve_command = {
    .name = "resolve",
    .operands = "[FILE|MOUNT]",
    .summary = "Print the request that create would send, as JSON",
    .examples = "lunfs export resolve /vm/guest1.img --queues 4\n",
    .options = {tool_export_device_options, tool_export_create_options, cli_json_options},
    .run = run_export,
    .id = RESOLVE,
};

const struct cli_command tool_export_command = {
    .name = "export",
    .summary = "Serve disks to VMs through vhost-user-blk or as block devices",
    .subcommands =
        CLI_COMMANDS(&create_command, &list_command, &resize_command, &set_command, &delete_command,
                     &offer_command, &await_command, &release_command, &resolve_command),
};
