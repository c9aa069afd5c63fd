// SPDX-License-Identifier: Apache-2.0
// A guest's memory in sections "pages": up to 256 each, from anywhere. A later one counts.
//
//   │ count │ flags │ for each: its number in the memfd * 2, + 1 if it has data │ data, or zstd │
//
// A page without data is zeroes, and so is one that is never named.
#pragma once

#include "hypervisor/link/section.h"
#include "hypervisor/vm/hardware/machine_options.h"

enum { PAGES_MAX = 256 };

// Those of one section, in rising order.
struct page_list {
    size_t count;
    bool is_first_round; // the other side has zeroes there, and in between
    uint64_t pages[PAGES_MAX];
};

// Copies `count` pages from `page` on. False with errno.
typedef bool page_reader(const void *memory, uint64_t page, size_t count, void *bytes);

struct page_sender {
    page_reader *read;
    const void *memory;
    uint8_t *plain;
    struct ZSTD_CCtx_s *compressor; // NULL: nothing is compressed
    uint64_t sent_bytes;
};

void page_sender_init(struct page_sender *sender, page_reader *read, const void *memory,
                      bool compresses);
void page_sender_deinit(struct page_sender *sender); // of zeroes: nothing
bool page_sender_send(struct page_sender *sender, const struct page_list *list,
                      struct section_stream *to);

struct page_store {
    uint64_t page_count;
    bool (*put)(void *context, uint64_t page, const void *bytes); // NULL: zeroes. False with errno
    void *context;
};

// Of the section that `from` got last.
bool pages_unpack(struct section_stream *from, const struct page_store *store);
