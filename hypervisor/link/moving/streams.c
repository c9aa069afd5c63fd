// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/moving/streams.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/local_socket.h"
#include "base/host/socket_files.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/link.h"
#include "hypervisor/vm/vm.h"

enum { MS_PER_S = 1000 };

bool streams_announce(struct section_stream *first, unsigned further_count)
{
    return section_put_number(first, "streams", further_count) && section_expect(first, "streams");
}

bool streams_connect(struct section_stream *stream, const struct section_stream *first,
                     const char *kind, uint64_t id, struct text *why)
{
    return link_connect_beside(stream, first, why) && section_put_number(stream, kind, id) &&
           section_expect(stream, "welcome");
}

static void name_socket(uint64_t id, char path[VM_RUN_PATH_BYTES])
{
    (void)snprintf(path, VM_RUN_PATH_BYTES, VM_RUN "/streams-%" PRIx64, id);
}

// The source says nothing meanwhile, unless it hangs up.
static int accept_next(int listener, int source)
{
    struct pollfd files[] = {{listener, POLLIN, 0}, {source, POLLIN, 0}};
    poll(files, 2, LINK_PATIENCE_S * MS_PER_S);
    return files[0].revents != 0 ? accept4(listener, NULL, NULL, SOCK_CLOEXEC) : -1;
}

bool streams_admit(struct section_stream *first, uint64_t id, streams_giver *hand_out,
                   void *context)
{
    char path[VM_RUN_PATH_BYTES];
    uint64_t count = section_number(first);
    name_socket(id, path);
    CLEANUP_CLOSE int listener = local_socket_listen(path, STREAMS_MAX);
    bool is_good = listener >= 0 && count < STREAMS_MAX && section_say(first, "streams");
    for (unsigned number = 1; number <= count && is_good; number++) {
        CLEANUP_CLOSE int socket = accept_next(listener, first->file);
        is_good = socket >= 0 && hand_out(context, number, socket);
    }
    unlink(path);
    return is_good ||
           section_stream_refuse(first, CODE_STREAM, "not all migration streams connected");
}

bool streams_join(struct section_stream *from, void *bytes, size_t length, int *files,
                  unsigned file_count)
{
    char path[VM_RUN_PATH_BYTES];
    name_socket(section_number(from), path);
    CLEANUP_CLOSE int supervisor = local_socket_connect(path);
    return supervisor >= 0 && socket_files_receive(supervisor, bytes, length, files, file_count, 0);
}

bool streams_welcome(struct section_stream *from, bool has_joined)
{
    return has_joined ? section_say(from, "welcome")
                      : section_stream_fail(from, "no incoming migration expects this stream");
}
