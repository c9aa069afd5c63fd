// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/pages.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <zstd.h>

#include "base/cleanup.h"
#include "base/memory.h"

enum { PAGE = GUEST_RAM_PAGE_BYTES, DATA_BYTES_MAX = PAGES_MAX * PAGE, IS_ZSTD = 1 };

struct pages_wire {
    le32_t count, flags;
    le64_t entries[];
};

// --- sending -------------------------------------------------------------------------------------

void page_sender_init(struct page_sender *sender, page_reader *read, const void *memory,
                      bool compresses)
{
    *sender = (struct page_sender){
        .read = read,
        .memory = memory,
        .plain = memory_new(DATA_BYTES_MAX),
        .compressor = compresses ? ZSTD_createCCtx() : NULL,
    };
}

void page_sender_deinit(struct page_sender *sender)
{
    ZSTD_freeCCtx(sender->compressor);
    free(sender->plain);
}

static bool read_pages(struct page_sender *sender, const uint64_t *pages, size_t count)
{
    for (size_t first = 0, end = 1; first < count; first = end++) {
        while (end < count && pages[end] == pages[end - 1] + 1)
            end++;
        if (!sender->read(sender->memory, pages[first], end - first, sender->plain + first * PAGE))
            return false;
    }
    return true;
}

// Returns how much data there is, now at the front of `plain`.
static size_t list_pages(struct page_sender *sender, const struct page_list *list,
                         struct pages_wire *wire)
{
    uint32_t named = 0;
    size_t bytes = 0;
    for (size_t i = 0; i < list->count; i++) {
        bool has_data = !memory_is_zero(sender->plain + i * PAGE, PAGE);
        if (has_data || !list->is_first_round)
            wire->entries[named++] = le64_make(2 * list->pages[i] + has_data);
        if (has_data && bytes != i * PAGE)
            memcpy(sender->plain + bytes, sender->plain + i * PAGE, PAGE);
        bytes += has_data ? PAGE : 0;
    }
    wire->count = le32_make(named);
    return bytes;
}

bool page_sender_send(struct page_sender *sender, const struct page_list *list,
                      struct section_stream *to)
{
    struct pages_wire *wire = (void *)to->bytes;
    if (!read_pages(sender, list->pages, list->count))
        return section_stream_fail(to, "cannot read the guest's memory: %s", strerror(errno));
    size_t bytes = list_pages(sender, list, wire);
    uint8_t *data = (uint8_t *)&wire->entries[le32_get(wire->count)];
    size_t packed = sender->compressor != NULL ? ZSTD_compressCCtx(sender->compressor, data, bytes,
                                                                   sender->plain, bytes, 1)
                                               : bytes;
    bool is_packed = !ZSTD_isError(packed) && packed < bytes;
    wire->flags = le32_make(is_packed ? IS_ZSTD : 0);
    if (!is_packed)
        memcpy(data, sender->plain, bytes);
    size_t length = (size_t)(data - to->bytes) + (is_packed ? packed : bytes);
    sender->sent_bytes += length;
    return section_put(to, "pages", wire, length);
}

// --- receiving -----------------------------------------------------------------------------------

static bool refuse(struct section_stream *from)
{
    return section_stream_fail(from, "a \"pages\" section does not match this VM's memory");
}

static bool put_all(struct section_stream *from, const struct page_store *store,
                    const uint8_t *data, size_t bytes)
{
    const struct pages_wire *wire = (const void *)from->bytes;
    size_t done = 0;
    for (uint32_t i = 0; i < le32_get(wire->count); i++) {
        uint64_t page = le64_get(wire->entries[i]) / 2;
        bool has_data = le64_get(wire->entries[i]) % 2 != 0;
        if (page >= store->page_count || (has_data && bytes - done < PAGE))
            return refuse(from);
        if (!store->put(store->context, page, has_data ? data + done : NULL))
            return section_stream_fail(from, "cannot write the guest's memory: %s",
                                       strerror(errno));
        done += has_data ? PAGE : 0;
    }
    return done == bytes || refuse(from);
}

bool pages_unpack(struct section_stream *from, const struct page_store *store)
{
    const struct pages_wire *wire = (const void *)from->bytes;
    if (from->length < sizeof(*wire) || le32_get(wire->flags) > IS_ZSTD ||
        le32_get(wire->count) > (from->length - sizeof(*wire)) / sizeof(le64_t))
        return refuse(from);
    const uint8_t *data = (const uint8_t *)&wire->entries[le32_get(wire->count)];
    size_t bytes = from->length - (size_t)(data - from->bytes);
    if (le32_get(wire->flags) != IS_ZSTD)
        return put_all(from, store, data, bytes);
    CLEANUP_FREE uint8_t *plain = memory_resize(NULL, DATA_BYTES_MAX, 1);
    bytes = ZSTD_decompress(plain, DATA_BYTES_MAX, data, bytes);
    return ZSTD_isError(bytes) ? refuse(from) : put_all(from, store, plain, bytes);
}
