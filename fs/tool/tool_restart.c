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
#include "base/text.h"
#include "fs/protocol/control_protocol.h"
#include "fs/protocol/supervisor_link.h"
#include "fs/tool/tool.h"

enum { SILENCE_MS = 3000 };

static int ask(const struct tool_target *target, bool is_forced)
{
    char path[sizeof(target->socket) + sizeof(SUPERVISOR_SOCKET_SUFFIX)], answer[600] = "";
    int stem = (int)(strlen(target->socket) - strlen(CONTROL_SOCKET_SUFFIX));
    snprintf(path, sizeof(path), "%.*s%s", stem, target->socket, SUPERVISOR_SOCKET_SUFFIX);
    CLEANUP_CLOSE int socket = local_socket_connect(path);
    if (socket == -ENOENT || socket == -ECONNREFUSED)
        return tool_fail(
            TOOL_EXIT_FAILURE,
            "%s cannot be restarted: it was mounted with norejoin or norecovery, or by "
            "an earlier release; unmount it and mount it again",
            target->name);
    if (socket < 0)
        return tool_fail(TOOL_EXIT_FAILURE, "%s: %s", path, strerror(-socket));
    const char *request = is_forced ? SUPERVISOR_REQUEST_FORCED : SUPERVISOR_REQUEST;
    // A supervisor that is busy may have answered and closed already.
    send(socket, request, 1, MSG_NOSIGNAL);
    if (poll(&(struct pollfd){.fd = socket, .events = POLLIN}, 1, SILENCE_MS) == 0)
        fprintf(stderr,
                "lunfs: %s: the restart is waiting for the LUN or the cluster (see the log); it "
                "continues if you interrupt this command\n",
                target->name);
    if (recv(socket, answer, sizeof(answer) - 1, MSG_WAITALL) <= 0)
        return tool_fail(TOOL_EXIT_FAILURE, "%s: the daemon ended without an answer (see the log)",
                         target->name);
    answer[strcspn(answer, "\n")] = '\0';
    if (strcmp(answer, SUPERVISOR_RESTARTED) != 0)
        return tool_fail(TOOL_EXIT_FAILURE, "%s: restart failed: %s", target->name, answer);
    printf("%s: the daemon was restarted\n", target->name);
    return TOOL_EXIT_OK;
}

int tool_restart(const struct tool_verb *verb, int argc, char **argv)
{
    struct tool_options options;
    struct tool_target target;
    int exit_code = tool_begin(verb, argc, argv, &options, &target);
    if (exit_code >= 0)
        return exit_code;
    if (!target.is_mounted)
        return tool_fail(TOOL_EXIT_FAILURE, "%s is not mounted on this node", target.name);
    return ask(&target, options.force);
}
