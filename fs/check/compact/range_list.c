// SPDX-License-Identifier: Apache-2.0
#include "fs/check/compact/range_list.h"

#include <stdlib.h>

#include "base/memory.h"

enum { PAGE_BYTES = 123, RANGE_BYTES_MAX = 10 };

struct range_page {
    uint32_t start; // of its first gap
    uint8_t used;
    uint8_t bytes[PAGE_BYTES]; // LEB128
};

void range_list_deinit(struct range_list *list)
{
    free(list->pages);
    *list = (struct range_list){.page_count = 0};
}

static void put_length(struct range_page *page, uint32_t length)
{
    for (; length >= 0x80; length >>= 7)
        page->bytes[page->used++] = (uint8_t)(length | 0x80);
    page->bytes[page->used++] = (uint8_t)length;
}

static uint32_t get_length(const struct range_page *page, unsigned *at)
{
    uint32_t length = 0;
    for (unsigned shift = 0;; shift += 7) {
        uint8_t byte = page->bytes[(*at)++];
        length |= (uint32_t)(byte & 0x7f) << shift;
        if (byte < 0x80)
            return length;
    }
}

static struct range_page *page_with_room(struct range_list *list)
{
    if (list->page_count > 0 &&
        list->pages[list->page_count - 1].used + RANGE_BYTES_MAX <= PAGE_BYTES)
        return &list->pages[list->page_count - 1];
    if (list->page_count == list->capacity) {
        list->capacity += list->capacity / 16 + 4;
        list->pages = memory_resize(list->pages, list->capacity, sizeof(*list->pages));
    }
    list->pages[list->page_count] = (struct range_page){.start = list->stored_end};
    return &list->pages[list->page_count++];
}

void range_list_add(struct range_list *list, uint32_t start, uint32_t end)
{
    if (start != list->last_end) {
        struct range_page *page = page_with_room(list);
        put_length(page, list->last_start - list->stored_end);
        put_length(page, list->last_end - list->last_start);
        list->stored_end = list->last_end;
        list->last_start = start;
    }
    list->last_end = end;
}

// The first range that ends behind `start` decides.
bool range_list_overlaps(const struct range_list *list, uint32_t start, uint32_t end)
{
    if (start >= list->stored_end)
        return start < list->last_end && list->last_start < end;
    uint32_t low = 0;
    for (uint32_t high = list->page_count; high - low > 1;) {
        uint32_t middle = low + (high - low) / 2;
        if (list->pages[middle].start <= start)
            low = middle;
        else
            high = middle;
    }
    const struct range_page *page = &list->pages[low];
    uint32_t range_start = 0, range_end = page->start;
    for (unsigned at = 0; range_end <= start;) {
        range_start = range_end + get_length(page, &at);
        range_end = range_start + get_length(page, &at);
    }
    return range_start < end;
}
