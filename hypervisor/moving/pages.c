// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/moving/pages.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <zstd.h>

#include "fs/base/memory.h"
#include "hypervisor/devices/socket_files.h"

enum { PAGE = DIRTY_PAGE_BYTES, PAGES_MAX = 256, DATA_BYTES_MAX = PAGES_MAX * PAGE, IS_ZSTD = 1 };

struct pages_wire {
    le32_t count, flags;
    le64_t entries[];
};

int pages_get_memory(struct section_stream *machine)
{
    char byte;
    int memory = -1;
    if (!section_expect(machine, "memory") ||
        !socket_files_receive(machine->file, &byte, 1, &memory, 1, 0) || memory < 0)
        section_stream_fail(machine, "the machine's process does not share its memory");
    return memory;
}

// --- sending -------------------------------------------------------------------------------------

void page_sender_init(struct page_sender *sender, int memory, bool compresses)
{
    *sender = (struct page_sender){
        .memory = memory,
        .is_first_round = true,
        .plain = memory_new(DATA_BYTES_MAX),
        .compressor = compresses ? ZSTD_createCCtx() : NULL,
    };
}

void page_sender_deinit(struct page_sender *sender)
{
    ZSTD_freeCCtx(sender->compressor);
    free(sender->plain);
}

// Not from a mapping: that would fill the holes, and change under the checksum.
static bool read_pages(struct page_sender *sender, const uint64_t *pages, size_t count)
{
    for (size_t first = 0, end = 1; first < count; first = end++) {
        while (end < count && pages[end] == pages[end - 1] + 1)
            end++;
        size_t bytes = (end - first) * PAGE;
        if (pread(sender->memory, sender->plain + first * PAGE, bytes,
                  (off_t)(pages[first] * PAGE)) != (ssize_t)bytes)
            return false;
    }
    return true;
}

// Returns how much data there is, now at the front of `plain`.
static size_t list_pages(struct page_sender *sender, const uint64_t *pages, size_t count,
                         struct pages_wire *wire)
{
    uint32_t named = 0;
    size_t bytes = 0;
    for (size_t i = 0; i < count; i++) {
        bool has_data = !memory_is_zero(sender->plain + i * PAGE, PAGE);
        if (has_data || !sender->is_first_round)
            wire->entries[named++] = le64_make(2 * pages[i] + has_data);
        if (has_data && bytes != i * PAGE)
            memcpy(sender->plain + bytes, sender->plain + i * PAGE, PAGE);
        bytes += has_data ? PAGE : 0;
    }
    wire->count = le32_make(named);
    return bytes;
}

static bool put_pages(struct page_sender *sender, const uint64_t *pages, size_t count,
                      struct section_stream *to)
{
    struct pages_wire *wire = (void *)to->bytes;
    size_t bytes = list_pages(sender, pages, count, wire);
    uint8_t *data = (uint8_t *)&wire->entries[le32_get(wire->count)];
    size_t packed = sender->compressor != NULL ? ZSTD_compressCCtx(sender->compressor, data, bytes,
                                                                   sender->plain, bytes, 1)
                                               : bytes;
    bool is_packed = !ZSTD_isError(packed) && packed < bytes;
    wire->flags = le32_make(is_packed ? IS_ZSTD : 0);
    if (!is_packed)
        memcpy(data, sender->plain, bytes);
    size_t length = (size_t)(data - to->bytes) + (is_packed ? packed : bytes);
    sender->copied_bytes += count * PAGE;
    sender->sent_bytes += length;
    return section_put(to, "pages", wire, length);
}

bool page_sender_send(struct page_sender *sender, struct dirty_pages *dirty,
                      struct section_stream *to, bool *is_over)
{
    uint64_t pages[PAGES_MAX];
    size_t count = 0;
    while (count < PAGES_MAX && dirty_pages_take(dirty, &sender->next_page))
        pages[count++] = sender->next_page;
    if (!read_pages(sender, pages, count))
        return section_stream_fail(to, "the guest's memory cannot be read: %s", strerror(errno));
    bool is_sent = count == 0 || put_pages(sender, pages, count, to);
    *is_over = count < PAGES_MAX;
    if (*is_over) {
        sender->next_page = 0;
        sender->is_first_round = false;
    }
    return is_sent;
}

// --- receiving -----------------------------------------------------------------------------------

bool page_receiver_init(struct page_receiver *receiver, int memory, uint64_t bytes,
                        enum guest_pages pages)
{
    int result = guest_ram_borrow(&receiver->ram, memory, bytes, pages);
    receiver->plain = result == 0 ? memory_new(DATA_BYTES_MAX) : NULL;
    errno = -result;
    return result == 0;
}

void page_receiver_deinit(struct page_receiver *receiver)
{
    if (receiver->plain != NULL)
        guest_ram_deinit(&receiver->ram);
    free(receiver->plain);
    receiver->plain = NULL;
}

static bool store(struct page_receiver *receiver, const struct pages_wire *wire,
                  const uint8_t *data, size_t bytes)
{
    const struct guest_ram_region *all = &receiver->ram.regions[0];
    size_t done = 0;
    for (uint32_t i = 0; i < le32_get(wire->count); i++) {
        uint64_t page = le64_get(wire->entries[i]) / 2;
        bool has_data = le64_get(wire->entries[i]) % 2 != 0;
        if (page >= all->length / PAGE || (has_data && bytes - done < PAGE))
            return false;
        if (has_data)
            memcpy(all->bytes + page * PAGE, data + done, PAGE);
        else
            memset(all->bytes + page * PAGE, 0, PAGE);
        done += has_data ? PAGE : 0;
    }
    return done == bytes;
}

static bool take(struct page_receiver *receiver, const struct pages_wire *wire, size_t length)
{
    if (length < sizeof(*wire) || le32_get(wire->count) > (length - sizeof(*wire)) / sizeof(le64_t))
        return false;
    const uint8_t *data = (const uint8_t *)&wire->entries[le32_get(wire->count)];
    size_t bytes = length - (size_t)(data - (const uint8_t *)wire);
    if (le32_get(wire->flags) != IS_ZSTD)
        return le32_get(wire->flags) == 0 && store(receiver, wire, data, bytes);
    bytes = ZSTD_decompress(receiver->plain, DATA_BYTES_MAX, data, bytes);
    return !ZSTD_isError(bytes) && store(receiver, wire, receiver->plain, bytes);
}

bool page_receiver_take(struct page_receiver *receiver, struct section_stream *from)
{
    return take(receiver, (const void *)from->bytes, from->length) ||
           section_stream_fail(from, "a section \"pages\" does not fit this machine's memory");
}
