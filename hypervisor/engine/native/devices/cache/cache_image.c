// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/cache/cache_image.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/mman.h>

#include "base/check.h"
#include "base/memory.h"
#include "base/virtio/virtio_ring.h"
#include "hypervisor/engine/native/devices/virtio/virtio_pci.h"

enum {
    PAGE = CACHE_PAGE_BYTES,
    QUEUE_BYTES = CACHE_QUEUE_PAGES * PAGE,
    CHANGED_WORDS = CACHE_IMAGE_PAGES / 64 + 1,
};

_Static_assert(sizeof(struct virtio_inflight) +
                       VIRTIO_QUEUE_SIZE_MAX * sizeof(struct virtio_inflight_entry) <=
                   QUEUE_BYTES,
               "the region of a queue");

static void *page_at(const struct cache_image *image, uint64_t page)
{
    return image->bytes + page * PAGE;
}

static void mark(struct cache_image *image, const void *bytes, size_t length)
{
    size_t at = (size_t)((const uint8_t *)bytes - image->bytes);
    for (size_t page = at / PAGE; page * PAGE < at + length; page++)
        image->changed[page / 64] |= UINT64_C(1) << page % 64;
}

static void put(struct cache_image *image, void *place, const void *bytes, size_t length)
{
    mark(image, memcpy(place, bytes, length), length);
}

static void put_head(struct cache_image *image)
{
    const struct cache_head_wire head = {le64_make(image->first), le64_make(image->end),
                                         le32_make(1), le32_make(image->has_lost_write)};
    put(image, image->bytes, &head, sizeof(head));
}

static bool map(struct cache_image *image, int file, off_t offset)
{
    void *bytes = mmap(NULL, CACHE_IMAGE_BYTES, PROT_READ | PROT_WRITE,
                       MAP_PRIVATE | MAP_NORESERVE | (file < 0 ? MAP_ANONYMOUS : 0), file, offset);
    if (bytes == MAP_FAILED)
        return false;
    image->bytes = bytes;
    image->changed = memory_new(CHANGED_WORDS * sizeof(*image->changed));
    return true;
}

static void open_once(struct cache_image *image)
{
    if (image->bytes != NULL)
        return;
    CHECK(map(image, -1, 0));
    put_head(image);
}

void cache_image_close(struct cache_image *image)
{
    if (image->bytes != NULL)
        munmap(image->bytes, CACHE_IMAGE_BYTES);
    free(image->changed);
    *image = (struct cache_image){.bytes = NULL};
}

// --- entries -------------------------------------------------------------------------------------

static struct cache_entry_wire *wire_of(const struct cache_image *image, uint64_t number)
{
    return (struct cache_entry_wire *)page_at(image, CACHE_ENTRIES_PAGE) + number % CACHE_ENTRIES;
}

static uint64_t pages_of(uint32_t operation, uint64_t bytes)
{
    return operation == BLOCK_WRITE ? (bytes + PAGE - 1) / PAGE : 0;
}

static uint64_t page_after(const struct cache_entry_wire *wire)
{
    return le32_get(wire->data_page) + pages_of(le32_get(wire->operation), le32_get(wire->bytes));
}

// The data never reaches the oldest again, which would look like no data at all. An empty ring
// starts over, so that a calm guest uses only its first pages.
static bool find_room(const struct cache_image *image, uint64_t count, uint64_t *page)
{
    *page = 0;
    if (image->first == image->end)
        return true;
    uint64_t oldest = le32_get(wire_of(image, image->first)->data_page);
    uint64_t next = page_after(wire_of(image, image->end - 1));
    if (next >= oldest && next + count > CACHE_DATA_PAGES)
        return count < oldest;
    *page = next;
    return next >= oldest || next + count < oldest;
}

bool cache_image_append(struct cache_image *image, const struct cache_entry *entry)
{
    const struct block_request *request = &entry->request;
    uint64_t page;
    open_once(image);
    if (image->end - image->first == CACHE_ENTRIES ||
        !find_room(image, pages_of(request->operation, request->bytes), &page))
        return false;
    const struct cache_entry_wire wire = {
        le64_make(request->offset),    le64_make(entry->stamp),   le32_make(request->bytes),
        le32_make(request->operation), le32_make((uint32_t)page), le32_make(request->may_unmap)};
    if (request->operation == BLOCK_WRITE)
        put(image, page_at(image, CACHE_DATA_PAGE + page), entry->data, request->bytes);
    put(image, wire_of(image, image->end++), &wire, sizeof(wire));
    put_head(image);
    return true;
}

struct cache_entry cache_image_get(const struct cache_image *image, uint64_t number)
{
    const struct cache_entry_wire *wire = wire_of(image, number);
    return (struct cache_entry){.request = {le32_get(wire->operation), le64_get(wire->offset),
                                            le32_get(wire->bytes), le32_get(wire->may_unmap) != 0},
                                .stamp = le64_get(wire->stamp),
                                .data =
                                    page_at(image, CACHE_DATA_PAGE + le32_get(wire->data_page))};
}

void cache_image_drop(struct cache_image *image, uint64_t first)
{
    CHECK(image->first < first && first <= image->end);
    image->first = first;
    put_head(image);
}

bool cache_image_is_half_full(const struct cache_image *image)
{
    if (image->first == image->end)
        return false;
    uint64_t oldest = le32_get(wire_of(image, image->first)->data_page);
    uint64_t next = page_after(wire_of(image, image->end - 1));
    uint64_t used = next >= oldest ? next - oldest : CACHE_DATA_PAGES - oldest + next;
    return used >= CACHE_DATA_PAGES / 2 || image->end - image->first >= CACHE_ENTRIES / 2;
}

void cache_image_set_lost(struct cache_image *image, bool has_lost_write)
{
    image->has_lost_write = has_lost_write;
    put_head(image);
}

// --- queues --------------------------------------------------------------------------------------

static struct virtio_inflight *region_of(const struct cache_image *image, unsigned queue)
{
    CHECK(queue < CACHE_QUEUES);
    return page_at(image, 1 + queue * CACHE_QUEUE_PAGES);
}

struct virtio_inflight *cache_image_edit_queue(struct cache_image *image, unsigned queue)
{
    open_once(image);
    mark(image, region_of(image, queue), QUEUE_BYTES);
    return region_of(image, queue);
}

bool cache_image_has_open_requests(const struct cache_image *image)
{
    for (unsigned queue = 0; queue < CACHE_QUEUES && image->bytes != NULL; queue++) {
        for (unsigned head = 0; head < VIRTIO_QUEUE_SIZE_MAX; head++) {
            if (region_of(image, queue)->entries[head].is_in_flight != 0)
                return true;
        }
    }
    return false;
}

void cache_image_clear_queues(struct cache_image *image)
{
    for (unsigned queue = 0; queue < CACHE_QUEUES; queue++)
        memset(cache_image_edit_queue(image, queue), 0, QUEUE_BYTES);
}

// --- checkpoints ---------------------------------------------------------------------------------

const uint8_t *cache_image_take_changed(struct cache_image *image, uint64_t *page)
{
    for (uint64_t i = *page / 64; i < CHANGED_WORDS && image->bytes != NULL; i++) {
        if (image->changed[i] == 0)
            continue;
        *page = i * 64 + (uint64_t)__builtin_ctzll(image->changed[i]);
        image->changed[i] &= image->changed[i] - 1;
        return page_at(image, *page);
    }
    return NULL;
}

static bool is_valid_entry(const struct cache_entry_wire *wire)
{
    uint32_t operation = le32_get(wire->operation);
    return page_after(wire) <= CACHE_DATA_PAGES &&
           (operation == BLOCK_WRITE ? le32_get(wire->bytes) <= BLOCK_BUFFER_BYTES
                                     : operation == BLOCK_FLUSH || operation == BLOCK_DISCARD ||
                                           operation == BLOCK_ZERO);
}

bool cache_image_adopt(struct cache_image *image, int file, off_t offset)
{
    if (!map(image, file, offset))
        return false;
    const struct cache_head_wire *head = page_at(image, 0);
    image->first = le64_get(head->first);
    image->end = le64_get(head->end);
    image->has_lost_write = le32_get(head->has_lost_write) != 0;
    bool is_valid = image->first <= image->end && image->end - image->first <= CACHE_ENTRIES;
    for (uint64_t number = image->first; number < image->end && is_valid; number++)
        is_valid = is_valid_entry(wire_of(image, number));
    if (!is_valid || le32_get(head->is_in_use) == 0)
        cache_image_close(image);
    errno = EPROTO;
    return is_valid;
}
