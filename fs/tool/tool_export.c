// SPDX-License-Identifier: Apache-2.0
// Exported disks: the daemon serves them, this verb asks for it.
#include <errno.h>
#include <grp.h>
#include <json-c/json.h>
#include <libgen.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/escape.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/text.h"
#include "fs/control/status_volume.h"
#include "fs/tool/tool.h"
#include "fs/tool/tool_export_names.h"

struct request {
    const char *action, *what; // what: a file, or for `list` and with a device a mount
    const char *device;        // of --device; NULL: the disk is a file
    const char *foreign;       // of --foreign; NULL: the file is the disk, and no stand-in
    struct json_object *arguments;
    bool json;
    char file[PATH_MAX]; // `what` without symbolic links, once it is known to be a file; else ""
};

// --- the command line ----------------------------------------------------------------------------

// Options with a value: the member of the request that it becomes. Numbers may be sizes: 20G.
static const struct {
    const char *option, *member;
    bool is_number;
} options[] = {
    {"--queues", "queues", true},         {"--socket", "socket", false},
    {"--serial", "serial", false},        {"--iops", "requests_per_s", true},
    {"--bandwidth", "bytes_per_s", true}, {"--burst-ms", "burst_ms", true},
    {"--size", "size_bytes", true},       {"--format", "format", false},
    {"--generation", "generation", true}, {"--ticket", "ticket", true},
    {"--changes", "changes", false},      {"--while-locked", "while_locked", false},
};

static bool take_no_space(struct request *request, const char *value)
{
    bool is_known = strcmp(value, "wait") == 0 || strcmp(value, "fail") == 0;
    if (is_known)
        status_add_text(request->arguments, "no_space", value);
    return is_known;
}

static bool parse_number(const char *text, int base, uint64_t most, uint64_t *number)
{
    char *end;
    *number = strtoull(text, &end, base);
    return *text >= '0' && *text <= '9' && *end == '\0' && *number <= most;
}

// USER, USER:GROUP or :GROUP, by name or number. A user's name alone brings the login group.
static bool take_owner(struct request *request, const char *value)
{
    CLEANUP_FREE char *user_name = strndup(value, strcspn(value, ":"));
    const char *group_name = strchr(value, ':') != NULL ? strchr(value, ':') + 1 : NULL;
    const struct passwd *user = user_name != NULL ? getpwnam(user_name) : NULL;
    uint64_t owner = user != NULL ? user->pw_uid : 0, group = user != NULL ? user->pw_gid : 0;
    if (user == NULL && *value != ':' &&
        (user_name == NULL || !parse_number(user_name, 10, UINT32_MAX - 1, &owner))) {
        tool_fail(0, "--owner %s: no such user", value);
        return false;
    }
    const struct group *named = group_name != NULL ? getgrnam(group_name) : NULL;
    if (named == NULL && group_name != NULL &&
        !parse_number(group_name, 10, UINT32_MAX - 1, &group)) {
        tool_fail(0, "--owner %s: no such group", value);
        return false;
    }
    status_add_number(request->arguments, "socket_owner", owner);
    status_add_number(request->arguments, "socket_group", named != NULL ? named->gr_gid : group);
    return true;
}

static bool take_mode(struct request *request, const char *value)
{
    uint64_t mode;
    bool is_valid = parse_number(value, 8, 0777, &mode);
    if (is_valid)
        status_add_number(request->arguments, "socket_mode", mode);
    else
        tool_fail(0, "invalid --mode '%s' (example: 0660)", value);
    return is_valid;
}

static bool take_value(struct request *request, const char *option, const char *value)
{
    uint64_t number = 0;
    if (strcmp(option, "--no-space") == 0)
        return take_no_space(request, value);
    if (strcmp(option, "--owner") == 0)
        return take_owner(request, value);
    if (strcmp(option, "--mode") == 0)
        return take_mode(request, value);
    for (unsigned i = 0; i < sizeof(options) / sizeof(options[0]); i++) {
        if (strcmp(option, options[i].option) != 0)
            continue;
        if (options[i].is_number && !text_parse_size(value, &number))
            return false;
        if (options[i].is_number)
            status_add_number(request->arguments, options[i].member, number);
        else
            status_add_text(request->arguments, options[i].member, value);
        return true;
    }
    return false;
}

static bool parse(struct request *request, int argc, char **argv)
{
    for (int i = 1; i < argc; i++) {
        bool has_value = i + 1 < argc;
        if (strcmp(argv[i], "--json") == 0)
            request->json = true;
        else if (strcmp(argv[i], "--read-only") == 0)
            status_add_flag(request->arguments, "read_only", true);
        else if (strcmp(argv[i], "--force") == 0)
            status_add_flag(request->arguments, "force", true);
        else if (strcmp(argv[i], "--device") == 0 && has_value)
            request->device = argv[++i];
        else if (strcmp(argv[i], "--foreign") == 0 && has_value)
            request->foreign = argv[++i];
        else if (argv[i][0] == '-' && has_value && take_value(request, argv[i], argv[i + 1]))
            i++;
        else if (argv[i][0] == '-' || request->what != NULL)
            return false;
        else if (request->action == NULL)
            request->action = argv[i];
        else
            request->what = argv[i];
    }
    return request->action != NULL &&
           (request->foreign != NULL) ==
               json_object_object_get_ex(request->arguments, "changes", NULL);
}

// --- asking --------------------------------------------------------------------------------------

static bool find_target(const struct request *request, struct tool_target *target)
{
    TEXT(why, 512);
    // An inode number means something only on the volume that a symbolic link leads to.
    const char *what = request->file[0] != '\0' ? request->file : request->what;
    bool is_found =
        what != NULL ? tool_target_find(what, target, &why) : tool_target_only(target, &why);
    if (is_found && !target->is_mounted)
        text_add(&why, "%s is not mounted on this node", target->name);
    if (why.length > 0)
        tool_fail(0, "%s", why.bytes);
    return is_found && target->is_mounted;
}

static struct json_object *ask(struct request *request, const char *verb)
{
    struct tool_target target;
    return find_target(request, &target) ? tool_target_ask(&target, verb, request->arguments)
                                         : NULL;
}

static bool find(const struct request *request, const char *name, char path[PATH_MAX],
                 struct stat *found)
{
    TEXT(link, 32);
    int access = tool_flag(request->arguments, "read_only") ? R_OK : R_OK | W_OK;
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
        tool_fail(0, "%s is no block device", request->device);
        return false;
    }
    status_add_number(request->arguments, "device", found.st_rdev);
    status_add_text(request->arguments, "file", *request->device == '/' ? request->device : path);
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
        tool_fail(0, "%s is not a file", request->what);
        return false;
    }
    status_add_number(request->arguments, "inode", found.st_ino);
    status_add_text(request->arguments, "file", request->file);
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
        status_add_number(request->arguments, "folder", found.st_ino);
    if (!json_object_object_get_ex(request->arguments, "format", NULL))
        status_add_text(request->arguments, "format", "auto");
    return true;
}

// A file of a volume would be served past its claim.
static struct json_object *ask_for_foreign(struct request *request)
{
    char path[PATH_MAX];
    struct stat found;
    if (*request->foreign != '/' || *tool_text(request->arguments, "changes") != '/' ||
        !mount_type_is_foreign(request->foreign)) {
        tool_fail(
            0, "%s: --foreign takes a disk that is on no lunfs volume, and both paths are absolute",
            request->foreign);
        return NULL;
    }
    if (!find(request, request->foreign, path, &found))
        return NULL;
    status_add_text(request->arguments, "file", request->foreign);
    return ask(request, "export-foreign");
}

static bool has_access(struct json_object *object)
{
    return json_object_object_get_ex(object, "socket_owner", NULL) ||
           json_object_object_get_ex(object, "socket_mode", NULL);
}

static int create(struct request *request)
{
    if (!name_image(request))
        return TOOL_EXIT_FAILURE;
    struct json_object *result =
        request->foreign != NULL ? ask_for_foreign(request) : ask(request, "export-create");
    if (result == NULL)
        return TOOL_EXIT_FAILURE;
    if (tool_flag(result, "taken")) {
        json_object_put(result);
        return tool_fail(TOOL_EXIT_NOTHING,
                         "%s: somebody else has had the disk since that generation", request->what);
    }
    if (has_access(request->arguments) && !has_access(result)) {
        tool_fail(0,
                  "%s is exported at %s, but the running daemon is too old for --owner and --mode: "
                  "use chown and chmod, or `lunfs restart`",
                  request->what, tool_text(result, "socket"));
        json_object_put(result);
        return TOOL_EXIT_FAILURE;
    }
    if (request->json)
        return tool_print_json(result);
    escape_printf("%s\n", tool_text(result, "socket"));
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
    status_add_text(result, "daemon", target.socket);
    json_object_object_add(result, "arguments", json_object_get(request->arguments));
    return tool_print_json(result);
}

// A file that was removed has no name any more: its socket, which `list` shows, tells which it is.
static bool name_by_socket(struct request *request, const char *socket)
{
    struct json_object *exports = ask(request, "export-list"), *row = NULL;
    if (exports == NULL)
        return false;
    for (unsigned i = 0; row == NULL && i < tool_count(exports, "exports"); i++) {
        if (strcmp(tool_text(tool_element(exports, "exports", i), "socket"), socket) == 0)
            row = tool_element(exports, "exports", i);
    }
    const char *member = tool_number(row, "device") > 0 ? "device" : "inode";
    if (row != NULL)
        status_add_number(request->arguments, member, tool_number(row, member));
    else
        tool_fail(0, "%s: no disk has the socket %s", request->what, socket);
    json_object_put(exports);
    return row != NULL;
}

static int delete (struct request *request)
{
    struct json_object *socket, *result = NULL;
    bool is_named = json_object_object_get_ex(request->arguments, "socket", &socket)
                        ? name_by_socket(request, json_object_get_string(socket))
                        : name_file(request);
    if (is_named)
        result = ask(request, "export-delete");
    json_object_put(result);
    return result != NULL ? TOOL_EXIT_OK : TOOL_EXIT_FAILURE;
}

// Of a verb that needs one more `member` besides the file.
static int change(struct request *request, const char *verb, const char *member, const char *option)
{
    if (!json_object_object_get_ex(request->arguments, member, NULL))
        return tool_fail(TOOL_EXIT_USAGE, "export %s needs %s", request->action, option);
    struct json_object *result = name_file(request) ? ask(request, verb) : NULL;
    json_object_put(result);
    return result != NULL ? TOOL_EXIT_OK : TOOL_EXIT_FAILURE;
}

static int resize(struct request *request)
{
    return change(request, "export-resize", "size_bytes", "--size");
}

static int offer(struct request *request)
{
    return change(request, "export-offer", "generation", "--generation");
}

static void print_export(struct json_object *row)
{
    const char *format = tool_text(row, "format");
    TEXT(size, 64);
    text_add_size(&size, tool_number(row, "size_bytes"));
    if (strcmp(format, "raw") != 0)
        text_add(&size, ", %s", format);
    if (tool_flag(row, "name_is_outdated"))
        text_add(&size, ", renamed or removed");
    escape_printf("%s: %s%s, %s\n  socket %s, %llu queues, serial %s\n", tool_text(row, "file"),
                  size.bytes, tool_flag(row, "read_only") ? ", read-only" : "",
                  tool_flag(row, "connected") ? "in use" : "not connected",
                  tool_text(row, "socket"), tool_number(row, "queues"), tool_text(row, "serial"));
    printf("  %llu reads, %llu writes, %llu through the core, %llu errors\n",
           tool_number(row, "lane_reads"), tool_number(row, "lane_writes"),
           tool_number(row, "core_requests"), tool_number(row, "lane_errors"));
    if (tool_number(row, "waiting_for_space") > 0)
        printf("  %llu requests wait for space, for %lld s\n",
               tool_number(row, "waiting_for_space"),
               (long long)time(NULL) - (long long)tool_number(row, "waiting_since"));
}

static int list(struct request *request)
{
    struct json_object *result = ask(request, "export-list");
    if (result == NULL)
        return TOOL_EXIT_FAILURE;
    if (request->json)
        return tool_print_json(result);
    tool_export_names_update(json_object_object_get(result, "exports"));
    for (unsigned i = 0; i < tool_count(result, "exports"); i++)
        print_export(tool_element(result, "exports", i));
    json_object_put(result);
    return TOOL_EXIT_OK;
}

static const struct {
    const char *name;
    int (*run)(struct request *request);
    bool needs_file;
} actions[] = {
    {"create", create, true}, {"delete", delete, true},   {"resize", resize, true},
    {"offer", offer, true},   {"resolve", resolve, true}, {"list", list, false},
};

int tool_export(const struct tool_verb *verb, int argc, char **argv)
{
    struct request request = {.arguments = json_object_new_object()};
    int exit_code = TOOL_EXIT_USAGE;
    bool is_good = parse(&request, argc, argv);
    for (unsigned i = 0; is_good && i < sizeof(actions) / sizeof(actions[0]); i++) {
        if (strcmp(request.action, actions[i].name) == 0 &&
            (request.what != NULL || request.device != NULL || !actions[i].needs_file))
            exit_code = actions[i].run(&request);
    }
    json_object_put(request.arguments);
    bool asks_help = argc > 1 && strcmp(argv[argc - 1], "--help") == 0;
    return exit_code == TOOL_EXIT_USAGE ? tool_usage(verb, asks_help) : exit_code;
}
