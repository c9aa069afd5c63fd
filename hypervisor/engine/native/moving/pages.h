// SPDX-License-Identifier: Apache-2.0
// A guest's memory in sections "pages": up to 256 each, from anywhere. A later one counts.
//
//   │ count │ flags │ for each: its number in the memfd * 2, + 1 if it has data │ data, or zstd │
//
// A page without data is zeroes, and so is one that is never named.
#pragma once

#include "hypervisor/engine/native/moving/remote_ram.h"

enum { PAGES_MAX = 256 };

// Those of one section, in rising order.
struct page_list {
    size_t count;
    bool is_first_round; // the other side has zeroes there, and in between
    uint64_t pages[PAGES_MAX];
};

struct page_sender {
    const struct remote_ram *ram;
    uint8_t *plain;
    struct ZSTD_CCtx_s *compressor; // NULL: nothing is compressed
    uint64_t sent_bytes;
};

void page_sender_init(struct page_sender *sender, const struct remote_ram *ram, bool compresses);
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
// Into `ram`, which is mapped, up to a section that has none, which the stream has then.
bool pages_receive(struct section_stream *from, struct remote_ram *ram);
