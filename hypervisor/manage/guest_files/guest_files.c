// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/guest_files/guest_files.h"

#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>

#include "base/cleanup.h"
#include "base/crc32c.h"
#include "base/host/child.h"
#include "base/host/draft.h"
#include "base/host/local_socket.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/section.h"
#include "hypervisor/manage/guest_files/file_server.h"

enum { BACKLOG = 64 };

// A place can be a path, which would not fit.
static struct sockaddr_un address_of(const struct guest_request *request)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    struct text name;
    text_init(&name, address.sun_path + 1, sizeof(address.sun_path) - 1);
    text_add(&name, "lunvm-guest-files/%08x/%s", crc32c(0, request->place, strlen(request->place)),
             request->backup);
    return address;
}

// -1 unless it is open. Any user can bind an abstract name.
static int connect_to_open(const struct guest_request *request)
{
    const struct sockaddr_un address = address_of(request);
    int server = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (server >= 0 && connect(server, (const struct sockaddr *)&address, sizeof(address)) == 0 &&
        local_socket_is_root(server))
        return server;
    cleanup_close_descriptor(&server);
    return -1;
}

static int listen_for(const struct guest_request *request)
{
    const struct sockaddr_un address = address_of(request);
    int listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (listener >= 0 && bind(listener, (const struct sockaddr *)&address, sizeof(address)) == 0 &&
        listen(listener, BACKLOG) == 0)
        return listener;
    cleanup_close_descriptor(&listener);
    return -1;
}

// Returns the first connection, or -errno. The session keeps Ctrl-C from supermin, which would
// leave half an appliance in its cache.
static int start_server(const struct guest_request *request)
{
    struct child child;
    int ends[2];
    bool stays = request->idle_s > 0;
    CLEANUP_CLOSE int listener = stays ? listen_for(request) : -1;
    if ((stays && listener < 0) || socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0)
        return -errno;
    const struct child_options options = {.input = CHILD_NOTHING,
                                          .output = CHILD_NOTHING,
                                          .errors = stays ? CHILD_NOTHING : CHILD_INHERITED,
                                          .files = {ends[1], stays ? listener : 0},
                                          .death_signal = SIGKILL,
                                          .closes_files = true,
                                          .has_session = true};
    int result = child_fork(&child, &options);
    if (result == 0 && child.pid == 0)
        file_server_run(request->place, request->backup, request->idle_s);
    child_detach(&child);
    child_release(&child);
    close(ends[1]);
    if (result != 0)
        close(ends[0]);
    return result != 0 ? result : ends[0];
}

static bool converse(const struct guest_request *request, struct section_stream *server)
{
    char byte;
    bool is_connected = section_put(server, request->verb, request->path, strlen(request->path));
    while (is_connected && section_get(server) && section_is(server, "data")) {
        if (draft_write(request->output, server->bytes, server->length) != 0)
            return section_stream_refuse(server, CODE_OUTPUT, "cannot write the output: %s",
                                         strerror(errno));
    }
    if (server->why->length > 0 && !section_is(server, "error")) {
        text_init(server->why, server->why->bytes, server->why->capacity);
        return section_stream_refuse(server, CODE_PROGRAM_FAILED,
                                     "the process that reads backup %s has ended; try again",
                                     request->backup);
    }
    (void)!read(server->file, &byte, 1); // a server that ends stops its appliance first
    if (!section_require(server, "end"))
        return false;
    text_add(server->why, "%s", (const char *)server->bytes);
    return true;
}

bool guest_files_request(const struct guest_request *request, struct text *why)
{
    struct section_stream server;
    int connection = connect_to_open(request);
    if (connection < 0 && strcmp(request->verb, "close") == 0)
        return true;
    if (connection < 0 && request->needs_open) {
        text_fail(why, CODE_NO_BACKUP, "backup %.80s is not open on this host; open it first",
                  request->backup);
        return false;
    }
    if (connection < 0)
        connection = start_server(request);
    if (connection < 0) {
        text_fail(why, code_of_errno(-connection), "cannot open backup %.80s: %s", request->backup,
                  connection == -EADDRINUSE ? "another process is opening it"
                                            : strerror(-connection));
        return false;
    }
    section_stream_open(&server, connection, "", why);
    bool is_done = converse(request, &server);
    section_stream_close(&server);
    return is_done;
}
