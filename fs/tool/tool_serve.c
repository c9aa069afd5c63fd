// SPDX-License-Identifier: Apache-2.0
// lunfs snapshot serve: a file of a snapshot as a read-only NBD export, with its allocation and its
// changes since other snapshots.
#include "fs/tool/tool_serve.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/host/local_socket.h"
#include "base/json.h"
#include "base/nbd/nbd_session.h"
#include "base/nbd/nbd_wire.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/nbd/nbd_server.h"
#include "fs/nbd/snapshot_disk.h"
#include "fs/tool/metrics/metrics_server.h"

#define BITMAP_PREFIX "qemu:dirty-bitmap:"

enum { ACTIVATED_SOCKET = 3, BACKLOG = 128 };

// Context 0 is base:allocation of disks[0]; context i compares that with disks[i].
struct served {
    struct nbd_export export; // first
    struct snapshot_disk disks[NBD_CONTEXTS_MAX];
    char bitmaps[NBD_CONTEXTS_MAX][sizeof(BITMAP_PREFIX) + NAME_MAX];
};

static bool check_result(const struct nbd_export *export, int result, uint64_t offset)
{
    if (result != 0)
        tool_fail(TOOL_EXIT_FAILURE, "%s: cannot read at offset %llu: %s", export->name,
                  (unsigned long long)offset, error_text(result));
    return result == 0;
}

static bool read_disk(struct nbd_export *self, uint64_t offset, void *bytes, size_t length)
{
    const struct served *served = (struct served *)self;
    return check_result(self, snapshot_disk_read(&served->disks[0], offset, bytes, length), offset);
}

static bool find_status(struct nbd_export *self, unsigned context, uint64_t offset,
                        uint64_t *length, uint32_t *flags)
{
    const struct served *served = (struct served *)self;
    bool differs;
    int result = snapshot_disk_compare(context > 0 ? &served->disks[context] : NULL,
                                       &served->disks[0], offset, length, &differs);
    if (context > 0)
        *flags = differs ? NBD_STATE_DIRTY : 0;
    else
        *flags = differs ? 0 : NBD_STATE_HOLE | NBD_STATE_ZERO;
    return check_result(self, result, offset);
}

static bool add_snapshot(struct served *served, const struct cli_call *call, const char *name,
                         struct text *why)
{
    unsigned index = served->export.context_count;
    if (*name == '\0' || *name == '.' || strchr(name, '/') != NULL || strlen(name) > NAME_MAX) {
        text_add(why, "invalid snapshot name '%s'", name);
        return false;
    }
    for (unsigned i = 1; i < index; i++) {
        if (strcmp(served->bitmaps[i] + strlen(BITMAP_PREFIX), name) == 0)
            return true;
    }
    if (index == NBD_CONTEXTS_MAX) {
        text_add(why, "--since can be given at most %d times", NBD_CONTEXTS_MAX - 1);
        return false;
    }
    (void)snprintf(served->bitmaps[index], sizeof(served->bitmaps[index]), BITMAP_PREFIX "%s",
                   name);
    served->export.contexts[index] = index > 0 ? served->bitmaps[index] : "base:allocation";
    served->export.context_count++;
    return snapshot_disk_open(&served->disks[index], call->operands[0], name, cli_has(call, "raw"),
                              why);
}

static bool open_snapshots(struct served *served, const struct cli_call *call, struct text *why)
{
    bool is_open = add_snapshot(served, call, call->operands[1], why);
    for (int i = 0; is_open && i < call->given_count; i++) {
        if (strcmp(call->given[i].option->name, "since") == 0)
            is_open = add_snapshot(served, call, call->given[i].value, why);
    }
    served->export.size = served->disks[0].size;
    return is_open;
}

// --- sockets -------------------------------------------------------------------------------------

// As sd_listen_fds(3) describes.
static bool is_activated(void)
{
    const char *pid = getenv("LISTEN_PID"), *count = getenv("LISTEN_FDS");
    int listens = 0;
    socklen_t length = sizeof(listens);
    return pid != NULL && count != NULL && strtol(pid, NULL, 10) == getpid() &&
           strcmp(count, "1") == 0 &&
           getsockopt(ACTIVATED_SOCKET, SOL_SOCKET, SO_ACCEPTCONN, &listens, &length) == 0 &&
           listens != 0;
}

// Only the socket of a server that was killed is replaced. A descriptor, or -errno.
static int listen_unix(const char *path)
{
    struct stat found;
    if (lstat(path, &found) == 0 && !S_ISSOCK(found.st_mode))
        return -EEXIST;
    return local_socket_is_bound(path) ? -EADDRINUSE : local_socket_listen(path, BACKLOG);
}

static int listen_tcp(const struct metrics_address *address)
{
    const int on = 1;
    int listener = socket(address->storage.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (listener >= 0 && setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) == 0 &&
        bind(listener, (const struct sockaddr *)&address->storage, (socklen_t)address->length) ==
            0 &&
        listen(listener, BACKLOG) == 0)
        return listener;
    int result = -errno;
    cleanup_close_descriptor(&listener);
    return result;
}

// The line tells a script that it can connect.
static void announce(const struct served *served, const struct cli_call *call, const char *where)
{
    struct json_object *result = tool_result_text("address", where);
    struct json_object *contexts = json_object_new_array();
    json_add_text(result, "export", served->export.name);
    json_add_number(result, "size", served->export.size);
    for (unsigned i = 0; i < served->export.context_count; i++)
        json_append_text(contexts, served->export.contexts[i]);
    json_object_object_add(result, "contexts", contexts);
    tool_report(call, result, "serving snapshot %s of %s on %s", call->operands[1],
                call->operands[0], where);
    (void)fflush(stdout);
}

static int serve(struct served *served, const struct cli_call *call,
                 const struct metrics_address *address)
{
    const char *path = cli_value(call, "socket"), *port = cli_value(call, "listen");
    const char *where = path != NULL ? path : port;
    nbd_server_hold_signals();
    CLEANUP_CLOSE int listener = path != NULL   ? listen_unix(path)
                                 : port != NULL ? listen_tcp(address)
                                                : ACTIVATED_SOCKET;
    if (listener < 0)
        return tool_fail(TOOL_EXIT_FAILURE, "cannot listen on %s: %s", where, strerror(-listener));
    if (where != NULL) // otherwise standard output may be the client's
        announce(served, call, where);
    int status =
        nbd_server_run(listener, port != NULL && strchr(port, ':') == NULL, &served->export)
            ? TOOL_EXIT_OK
            : tool_fail(TOOL_EXIT_FAILURE, "cannot serve: %s", strerror(errno));
    if (path != NULL)
        unlink(path);
    return status;
}

static int run_serve(const struct cli_call *call)
{
    struct served served = {
        .export = {.name = basename(call->operands[0]), .read = read_disk, .status = find_status}};
    struct metrics_address address = {0};
    const char *port = cli_value(call, "listen");
    TEXT(why, 4 * PATH_MAX);
    if (port != NULL && cli_has(call, "socket"))
        return cli_refuse(call, "give either --socket or --listen, not both");
    if (port == NULL && !cli_has(call, "socket") && !is_activated())
        return cli_refuse(call, "give --socket or --listen, or use socket activation");
    if (port != NULL && !metrics_address_parse(port, &address))
        return cli_refuse(call, "invalid address '%s' (examples: 10809, 192.0.2.1:10809)", port);
    int status = open_snapshots(&served, call, &why)
                     ? serve(&served, call, &address)
                     : tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
    for (unsigned i = 0; i < served.export.context_count; i++)
        snapshot_disk_close(&served.disks[i]);
    return status;
}

static const struct cli_option serve_options[] = {
    {.name = "since",
     .value = "SNAPSHOT",
     .repeats = true,
     .help = "Offer the changes since this snapshot as qemu:dirty-bitmap:SNAPSHOT"},
    {.name = "socket",
     .value = "PATH",
     .help = "Listen on a Unix socket, to which only the same user can connect"},
    {.name = "listen",
     .value = "[ADDRESS:]PORT",
     .help = "Listen on TCP, for this user on 127.0.0.1; with ADDRESS, for all who reach it, "
             "without authentication or encryption"},
    {.name = "raw", .help = "Serve a VHD or VHDX file as it is, not the disk that it contains"},
    {0},
};

const struct cli_command tool_snapshot_serve_command = {
    .name = "serve",
    .operands = "FILE NAME",
    .summary = "Serve a file of a snapshot read-only over NBD",
    .notes = "Runs until it is interrupted. Without --socket and --listen, it takes its socket "
             "from systemd or libnbd (socket activation).",
    .examples = "lunfs snapshot serve /vm/web/disk0.raw tue --since mon --socket /run/web.nbd\n"
                "nbdcopy -- [ lunfs snapshot serve /vm/web/disk0.raw tue ] web.raw\n",
    .options = {serve_options, cli_json_options},
    .run = run_serve,
};
