// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/moving/state_file.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/draft.h"
#include "base/host/path_beneath.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"

enum { RUNS_A_SECTION = SECTION_BYTES_MAX / sizeof(struct state_run) };

static bool fail(struct section_stream *stream)
{
    return section_stream_refuse(stream, code_of_errno(errno), "%s",
                                 path_beneath_error_text(-errno));
}

// For writing too: so it is read past the host's cache, where it would stand beside the machine's
// memory.
bool state_file_open(struct section_stream *stream, const char *path, struct text *why)
{
    section_stream_open(stream, path_named_open(path, O_RDWR | O_NOFOLLOW, 0), path, why);
    return stream->file >= 0 || fail(stream);
}

le64_t state_file_tell(const struct section_stream *stream)
{
    return le64_make((uint64_t)lseek(stream->file, 0, SEEK_CUR));
}

bool state_file_seek(struct section_stream *stream, le64_t offset)
{
    return lseek(stream->file, (off_t)le64_get(offset), SEEK_SET) >= 0 || fail(stream);
}

// A file that has lost them is read from its beginning, which names the damage if it does any harm.
static void find_places(const struct section_stream *from, struct state_places *places)
{
    const off_t length = sizeof(struct section_head_wire) + sizeof(*places);
    struct section_stream quiet = *from;
    TEXT(ignored, 1); // the file is then read from its beginning
    quiet.why = &ignored;
    memset(places, 0, sizeof(*places));
    if (lseek(quiet.file, -length, SEEK_END) >= 0 && section_expect(&quiet, "places") &&
        quiet.length == sizeof(*places))
        memcpy(places, quiet.bytes, sizeof(*places));
}

bool state_file_get_head(struct section_stream *from, struct manifest *manifest,
                         struct state_places *places)
{
    find_places(from, places);
    return state_file_seek(from, places->machine) && section_get(from) &&
           manifest_take(manifest, from) && state_file_seek(from, le64_make(0)) &&
           section_expect(from, "machine");
}

// --- the index -----------------------------------------------------------------------------------

static void add_run(struct state_index *index, struct state_run run)
{
    if (index->count == index->capacity) {
        index->capacity = 2 * index->capacity + 64;
        index->runs = memory_resize(index->runs, index->capacity, sizeof(run));
    }
    index->runs[index->count++] = run;
}

void state_index_add(struct state_index *index, const struct page_list *list,
                     const struct section_stream *to)
{
    const uint64_t *pages = list->pages;
    le64_t section = state_file_tell(to);
    for (size_t first = 0, end = 1; first < list->count; first = end++) {
        while (end < list->count && (list->is_first_round || pages[end] == pages[end - 1] + 1))
            end++;
        add_run(index, (struct state_run){le64_make(pages[first]),
                                          le64_make(pages[end - 1] + 1 - pages[first]), section});
    }
}

bool state_index_put(const struct state_index *index, le64_t state, struct section_stream *to)
{
    const struct state_places places = {.state = state, .index = state_file_tell(to)};
    for (size_t done = 0; done < index->count; done += RUNS_A_SECTION) {
        size_t count = index->count - done < RUNS_A_SECTION ? index->count - done : RUNS_A_SECTION;
        if (!section_put(to, "index", index->runs + done, count * sizeof(*index->runs)))
            return false;
    }
    return section_put(to, "places", &places, sizeof(places));
}

bool state_index_get(struct state_index *index, const struct state_places *places,
                     uint64_t page_count, struct section_stream *from)
{
    if (!state_file_seek(from, places->index))
        return false;
    while (section_get(from)) {
        const struct state_run *runs = (const void *)from->bytes;
        if (!section_is(from, "index"))
            return section_require(from, "places");
        for (size_t i = 0; i < from->length / sizeof(*runs); i++) {
            uint64_t first = le64_get(runs[i].first_page);
            if (first > page_count || le64_get(runs[i].page_count) > page_count - first)
                return section_stream_fail(from,
                                           "section \"index\" does not match this VM's memory");
            add_run(index, runs[i]);
        }
    }
    return false;
}

// --- a new one -----------------------------------------------------------------------------------

bool state_file_create(struct section_stream *to, const struct vm *vm, struct text *why)
{
    CLEANUP_CLOSE int folder = vm_open(vm, ".", O_PATH | O_DIRECTORY, 0);
    int file = folder >= 0 ? draft_open_unnamed(&(struct draft){.folder = folder}) : -1;
    section_stream_open(to, file >= 0 ? file : -1, "the VM's state file", why);
    return to->file >= 0 || fail(to);
}

bool state_file_sync(struct section_stream *to)
{
    return fsync(to->file) == 0 || fail(to);
}

bool state_file_name(struct section_stream *to, const char *directory, const char *name)
{
    CLEANUP_CLOSE int folder = path_named_find(directory, R_OK | W_OK);
    struct draft draft = {.folder = folder};
    return (folder >= 0 && draft_publish(&draft, to->file, name, false) == 0) || fail(to);
}
