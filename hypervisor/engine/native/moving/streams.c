// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/moving/streams.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/local_socket.h"
#include "base/host/socket_files.h"
#include "hypervisor/engine/native/moving/remote_ram.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/link.h"
#include "hypervisor/link/pages.h"
#include "hypervisor/vm/vm.h"

// Beside the memory's files.
struct handed {
    uint64_t length, address, pages;
};

bool streams_announce(struct section_stream *first, unsigned further_count)
{
    return section_put_number(first, "streams", further_count) && section_expect(first, "streams");
}

bool streams_connect(struct section_stream *stream, const char *node, uint64_t id, struct text *why)
{
    return link_connect(stream, node, why) && section_put_number(stream, "stream", id) &&
           section_expect(stream, "welcome");
}

static void name_socket(uint64_t id, char path[VM_RUN_PATH_BYTES])
{
    snprintf(path, VM_RUN_PATH_BYTES, VM_RUN "/streams-%" PRIx64, id);
}

// The source says nothing meanwhile, unless it hangs up.
static bool hand_out(int listener, int source, const struct remote_ram *ram, enum guest_pages pages)
{
    struct pollfd files[] = {{listener, POLLIN, 0}, {source, POLLIN, 0}};
    struct handed handed = {ram->length, ram->address, pages};
    poll(files, 2, LINK_PATIENCE_S * 1000);
    CLEANUP_CLOSE int socket =
        files[0].revents != 0 ? accept4(listener, NULL, NULL, SOCK_CLOEXEC) : -1;
    return socket >= 0 && socket_files_send(socket, &(struct iovec){&handed, sizeof(handed)}, 1,
                                            (const int[]){ram->file, ram->private_file},
                                            ram->private_file >= 0 ? 2 : 1, 0);
}

bool streams_admit(struct section_stream *first, uint64_t id, const struct remote_ram *ram,
                   enum guest_pages pages)
{
    char path[VM_RUN_PATH_BYTES];
    uint64_t count = section_number(first);
    name_socket(id, path);
    CLEANUP_CLOSE int listener = local_socket_listen(path, STREAMS_MAX);
    bool is_good = listener >= 0 && count < STREAMS_MAX && section_say(first, "streams");
    for (uint64_t i = 0; i < count && is_good; i++)
        is_good = hand_out(listener, first->file, ram, pages);
    unlink(path);
    return is_good ||
           section_stream_refuse(first, CODE_STREAM, "not all migration streams connected");
}

static bool get_memory(uint64_t id, struct remote_ram *ram)
{
    char path[VM_RUN_PATH_BYTES];
    struct handed handed;
    int files[2];
    name_socket(id, path);
    CLEANUP_CLOSE int keeper = local_socket_connect(path);
    if (keeper < 0 || !socket_files_receive(keeper, &handed, sizeof(handed), files, 2, 0))
        return false;
    *ram = remote_ram_of_file(files[0], handed.length);
    ram->private_file = files[1];
    ram->address = handed.address;
    return remote_ram_map(ram, (enum guest_pages)handed.pages);
}

void streams_serve(struct section_stream *from)
{
    struct remote_ram ram = {.length = 0};
    bool goes_on = get_memory(section_number(from), &ram)
                       ? section_say(from, "welcome")
                       : section_stream_fail(from, "no incoming migration expects this stream");
    while (goes_on)
        goes_on = pages_receive(from, &ram) && section_require(from, "round") &&
                  section_say(from, "round");
    remote_ram_close(&ram);
}
