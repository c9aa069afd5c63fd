// SPDX-License-Identifier: Apache-2.0
// A guest's memory in sections "pages": up to 256 each, from anywhere. A later one counts.
//
//   │ count │ flags │ for each: its number in the memfd * 2, + 1 if it has data │ the data, or zstd
//   of it
//
// A page without data is zeroes, and so is one that is never named.
#pragma once

#include "hypervisor/machine/dirty_pages.h"
#include "hypervisor/machine/section.h"

struct page_sender {
    int memory;          // the guest's memfd; not owned
    bool is_first_round; // the other side has zeroes everywhere
    uint8_t *plain;
    struct ZSTD_CCtx_s *compressor; // NULL: nothing is compressed
    uint64_t next_page;
    uint64_t copied_bytes, sent_bytes; // of the memory, and of sections for it
};

void page_sender_init(struct page_sender *sender, int memory, bool compresses);
void page_sender_deinit(struct page_sender *sender); // of zeroes: nothing
// The next dirty pages. `*is_over`: they were the last, and the next call begins another round.
bool page_sender_send(struct page_sender *sender, struct dirty_pages *dirty,
                      struct section_stream *to, bool *is_over);

struct page_receiver {
    struct guest_ram ram; // all of the memfd, as one region
    uint8_t *plain;
};

// `memory` is the receiver's in any case. False with errno.
bool page_receiver_init(struct page_receiver *receiver, int memory, uint64_t bytes,
                        enum guest_pages pages);
void page_receiver_deinit(struct page_receiver *receiver); // of zeroes: nothing
// The section that `from` got last.
bool page_receiver_take(struct page_receiver *receiver, struct section_stream *from);

// The guest's memfd, as its process hands it out (hypervisor/machine/machine_move.h); or -1.
int pages_get_memory(struct section_stream *machine);
