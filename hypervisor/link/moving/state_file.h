// SPDX-License-Identifier: Apache-2.0
// A state in a file says at its end where its parts are, so that nobody has to read all of it:
//
//   "machine" "model" "pages"... "state" ... "end" │ "index"... "places" │ "machine" "places"
//   all that version 1 has, and reads              │ where each page is  │ a linked clone adds this
//
// What returns false has put one sentence into the stream's `why`.
#pragma once

#include "hypervisor/link/moving/manifest.h"
#include "hypervisor/link/pages.h"

// Offsets of sections. All 0: the file does not say.
struct state_places {
    le64_t machine, state, index;
};

// These pages are in the section at that offset, or are zeroes. A later run counts.
struct state_run {
    le64_t first_page, page_count, section;
};

struct state_index {
    struct state_run *runs; // to be freed
    size_t count, capacity;
};

// The stream is open in any case; `path` outlives it.
bool state_file_open(struct section_stream *stream, const char *path, struct text *why);
le64_t state_file_tell(const struct section_stream *stream);
bool state_file_seek(struct section_stream *stream, le64_t offset);

// The manifest that counts, and the places. The next section is "model".
bool state_file_get_head(struct section_stream *from, struct manifest *manifest,
                         struct state_places *places);

// `list` goes into the next section of `to`.
void state_index_add(struct state_index *index, const struct page_list *list,
                     const struct section_stream *to);
// Behind "end"; `state` is where that section was put.
bool state_index_put(const struct state_index *index, le64_t state, struct section_stream *to);
// All of its runs lie inside of `page_count`.
bool state_index_get(struct state_index *index, const struct state_places *places,
                     uint64_t page_count, struct section_stream *from);

// A file without a name, in the machine's directory; the stream is open in any case.
bool state_file_create(struct section_stream *to, const struct vm *vm, struct text *why);
bool state_file_sync(struct section_stream *to);
// It gets one, durably.
bool state_file_name(struct section_stream *to, const char *directory, const char *name);
