// SPDX-License-Identifier: Apache-2.0
// The pages of a checkpoint in sections "changes". A guest usually writes only a few bytes of a
// dirty page in an epoch, so only the lines of 64 bytes are sent that the standby does not have.
//
//   │ flags │ records, or zstd │
//
//   a record:  │ the page's number * 2, + 1 if it begins as zeroes │ a bit for each line │ lines │
#pragma once

#include "hypervisor/link/pages.h"

// A section "twins" has these: a page of a disk's cache equals one of the guest's memory, as of the
// end of this epoch. Most data is there before the guest writes it, and would be sent twice.
struct twin_wire {
    le64_t page, source;
};

enum {
    TWINS_MAX = SECTION_BYTES_MAX / sizeof(struct twin_wire), // of a checkpoint
    CHANGES_BUSY_PAGES = 512, // after so many, a side shows that it works
};

struct change_sender {
    struct section_stream *to;
    struct ZSTD_CCtx_s *compressor; // NULL: nothing is compressed
    uint8_t *records;               // that are not sent yet
    size_t length;
    uint64_t sent_bytes;
};

void change_sender_init(struct change_sender *sender, struct section_stream *to, bool compresses);
void change_sender_deinit(struct change_sender *sender);
// `theirs` is the page as the standby has it, or NULL if that is not known. A page comes at most
// once in an epoch. Both return false if the stream has failed.
bool change_sender_add(struct change_sender *sender, uint64_t page, const uint8_t *bytes,
                       const uint8_t *theirs);
bool change_sender_flush(struct change_sender *sender);

// Of the section that `from` got last. `read` is called with the store's context, and gives a page
// as it was after the previous epoch.
bool page_changes_unpack(struct section_stream *from, page_reader *read,
                         const struct page_store *store);
