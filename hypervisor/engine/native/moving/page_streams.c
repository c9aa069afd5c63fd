// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/moving/page_streams.h"

#include "base/host/socket_files.h"
#include "hypervisor/link/moving/streams.h"

// Beside the memory's files.
struct handed {
    uint64_t length, address, pages;
};

struct memory {
    const struct remote_ram *ram;
    enum guest_pages pages;
};

static bool hand_out(void *context, unsigned number, int socket)
{
    const struct memory *memory = context;
    const struct remote_ram *ram = memory->ram;
    struct handed handed = {ram->length, ram->address, memory->pages};
    (void)number;
    return socket_files_send(socket, &(struct iovec){&handed, sizeof(handed)}, 1,
                             (const int[]){ram->file, ram->private_file},
                             ram->private_file >= 0 ? 2 : 1, 0);
}

bool page_streams_admit(struct section_stream *first, uint64_t id, const struct remote_ram *ram,
                        enum guest_pages pages)
{
    return streams_admit(first, id, hand_out, &(struct memory){ram, pages});
}

static bool get_memory(struct section_stream *from, struct remote_ram *ram)
{
    struct handed handed;
    int files[2];
    if (!streams_join(from, &handed, sizeof(handed), files, 2))
        return false;
    *ram = remote_ram_of_file(files[0], handed.length);
    ram->private_file = files[1];
    ram->address = handed.address;
    return remote_ram_map(ram, (enum guest_pages)handed.pages);
}

void page_streams_serve(struct section_stream *from)
{
    struct remote_ram ram = {.length = 0};
    bool goes_on = streams_welcome(from, get_memory(from, &ram));
    while (goes_on)
        goes_on = pages_receive(from, &ram) && section_require(from, "round") &&
                  section_say(from, "round");
    remote_ram_close(&ram);
}
