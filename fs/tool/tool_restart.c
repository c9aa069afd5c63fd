// SPDX-License-Identifier: Apache-2.0
// lunfs restart: asks the mount's supervisor to replace the daemon, and waits until the new one
// serves the mount.
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "base/cleanup.h"
#include "base/host/local_socket.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/file_names.h"
#include "fs/client/tool.h"
#include "fs/protocol/control_client.h"
#include "fs/protocol/control_protocol.h"
#include "fs/protocol/supervisor_link.h"

enum { SILENCE_MS = 3000, SEARCH_MS = 10000, RESTORE_ASKS = 300000 / CONTROL_PATIENCE_MS };

// Only its path tells a job's lock, whose loss is harmless, from a guest's disk.
static void report_files(const struct tool_target *target, struct json_object *rows)
{
    struct file_names names = {0};
    file_names_search(&names, target->name, rows, SEARCH_MS);
    for (size_t i = 0; i < json_length(rows); i++) {
        struct json_object *row = json_at(rows, i);
        const char *path = file_names_get(&names, json_number(row, "inode"));
        tool_fail(0, "%s: an open descriptor of inode %llu %s", path != NULL ? path : target->name,
                  json_number(row, "inode"),
                  json_flag(row, "lost") ? "returns EIO from now on (see LUNFS-1430 in the log)"
                                         : "waits until a reader has released its lock");
    }
    file_names_deinit(&names);
}

// With --force the administrator has accepted that descriptors are lost.
static bool check_files(const struct tool_target *target, bool is_forced)
{
    struct json_object *info = tool_target_ask(target, "info", NULL);
    unsigned count = json_count(info, "unrestored_files");
    if (count > 0)
        report_files(target, json_object_object_get(info, "unrestored_files"));
    bool is_good = info != NULL && (count == 0 || is_forced);
    json_object_put(info);
    return is_good;
}

// The daemon answers once it has tried each of them. Until then it says, after a moment, that it is
// busy, which is no failure of an export.
static void await_exports(const struct tool_target *target)
{
    int error = -EBUSY;
    for (unsigned i = 0; i < RESTORE_ASKS && error == -EBUSY; i++) {
        struct json_object *list = NULL;
        TEXT(ignored, 1);
        error = control_client_call(target->socket, "export-list", NULL, &list, &ignored);
        json_object_put(list);
    }
}

static bool check_exports(const struct tool_target *target)
{
    struct json_object *list = tool_target_ask(target, "export-list", NULL);
    unsigned count = json_count(list, "unrestored");
    for (unsigned i = 0; i < count; i++) {
        struct json_object *row = json_element(list, "unrestored", i);
        tool_fail(0, "%s: its export %s: %s", json_text(row, "file"),
                  json_flag(row, "lost") ? "is lost" : "is not restored, and is tried again",
                  json_text(row, "reason"));
    }
    bool is_good = list != NULL && count == 0;
    json_object_put(list);
    return is_good;
}

static int ask(const struct cli_call *call, const struct tool_target *target)
{
    char path[sizeof(target->socket) + sizeof(SUPERVISOR_SOCKET_SUFFIX)], answer[600] = "";
    int stem = (int)(strlen(target->socket) - strlen(CONTROL_SOCKET_SUFFIX));
    snprintf(path, sizeof(path), "%.*s%s", stem, target->socket, SUPERVISOR_SOCKET_SUFFIX);
    CLEANUP_CLOSE int socket = local_socket_connect(path);
    if (socket == -ENOENT || socket == -ECONNREFUSED)
        return tool_fail(TOOL_EXIT_FAILURE,
                         "%s cannot be restarted: it was mounted with norejoin or norecovery, or "
                         "by lunfs 0.1.0; unmount it and mount it again",
                         target->name);
    if (socket < 0)
        return tool_fail(TOOL_EXIT_FAILURE, "%s: %s", path, strerror(-socket));
    const char *request = cli_has(call, "force") ? SUPERVISOR_REQUEST_FORCED : SUPERVISOR_REQUEST;
    // A supervisor that is busy may have answered and closed already.
    send(socket, request, 1, MSG_NOSIGNAL);
    if (poll(&(struct pollfd){.fd = socket, .events = POLLIN}, 1, SILENCE_MS) == 0)
        fprintf(stderr,
                "lunfs: %s: the restart is waiting for the LUN or the cluster (see the log); it "
                "continues if you interrupt this command\n",
                target->name);
    if (recv(socket, answer, sizeof(answer) - 1, MSG_WAITALL) <= 0)
        return tool_fail(TOOL_EXIT_FAILURE, "%s: the daemon exited without a reply (see the log)",
                         target->name);
    answer[strcspn(answer, "\n")] = '\0';
    if (strcmp(answer, SUPERVISOR_RESTARTED) != 0)
        return tool_fail(TOOL_EXIT_FAILURE, "%s: restart failed: %s", target->name, answer);
    await_exports(target);
    bool has_files = check_files(target, cli_has(call, "force"));
    if (!check_exports(target) || !has_files)
        return tool_fail(TOOL_EXIT_FAILURE,
                         "%s: the daemon was restarted, but not everything continues",
                         target->name);
    return tool_report(call, tool_result_flag("restarted", true), "%s: the daemon was restarted",
                       target->name);
}

static int run_restart(const struct cli_call *call)
{
    struct tool_target target;
    if (!tool_find(call->operands[0], &target))
        return TOOL_EXIT_FAILURE;
    if (!target.is_mounted)
        return tool_fail(TOOL_EXIT_FAILURE, "%s is not mounted on this node", target.name);
    return ask(call, &target);
}

static const struct cli_option restart_options[] = {
    {.name = "force",
     .help = "Restart even if open files may return EIO afterwards",
     .details = "Without it, the restart is refused while I/O is suspended on any node, the "
                "cluster waits, the volume is frozen or a clone is being made. Beside a daemon of "
                "release 0.4.0, it is also refused while a deleted file is open."},
    {0},
};

const struct cli_command tool_restart_command = {
    .name = "restart",
    .operands = "MOUNT",
    .summary = "Replace the daemon with the installed one while VMs run",
    .notes = "After an upgrade, run this on one node at a time. It fails if an export or an open "
             "file does not continue.",
    .examples = "lunfs restart /vm\n",
    .options = {restart_options, cli_json_options},
    .run = run_restart,
};
