// SPDX-License-Identifier: Apache-2.0
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <zstd.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/path_beneath.h"
#include "base/host/progress.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/protocol/changes.h"
#include "fs/protocol/persistent_id.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/backup.h"
#include "hypervisor/storage/backup_contents.h"
#include "hypervisor/vm/catalog/snapshot.h"

struct writing {
    const struct vm *vm;
    const char *snapshot, *since;
    struct section_stream *to;
    uint64_t written_bytes;
    struct json_object *index;
    ZSTD_CCtx *compressor; // or NULL
    uint8_t *frame;        // its output
    struct progress progress;
    char path[VM_PATH_BYTES]; // of what is under way
};

static bool fail(const struct writing *w)
{
    text_fail(w->to->why, code_of_errno(errno), "%s: %s", w->path, path_beneath_error_text(-errno));
    return false;
}

// A name may be given again, and so may an inode number. `alias` may be NULL.
static bool identify(struct writing *w, const char *name, struct text *identity, struct text *alias)
{
    struct file_identity found;
    snapshot_path(w->vm, name, "", w->path);
    if (!snapshot_find(w->vm, name, w->to->why))
        return false;
    CLEANUP_CLOSE int folder = snapshot_open(w->vm, name, "", O_PATH | O_DIRECTORY);
    int result = folder < 0 ? folder : persistent_id_read_first(folder, &found);
    errno = -result;
    if (result != 0)
        return fail(w);
    text_add(identity, "%s ", name);
    file_identity_to_text(&found, identity);
    if (alias != NULL && !file_identity_is_marked(folder)) {
        text_add(alias, "%s ", name);
        file_identity_to_text(&(struct file_identity){.inode = found.inode}, alias);
    }
    return true;
}

static bool put(struct writing *w, const char *name, const void *bytes, size_t length)
{
    w->written_bytes += sizeof(struct section_head_wire) + length;
    return section_put(w->to, name, bytes, length);
}

static bool put_head(struct writing *w, const char *about)
{
    TEXT(head, PATH_MAX);
    TEXT(alias, 2 * SNAPSHOT_NAME_BYTES);
    if (!identify(w, w->snapshot, &head, NULL))
        return false;
    text_add(&head, "%c", '\0');
    if (w->since != NULL && !identify(w, w->since, &head, &alias))
        return false;
    if (alias.length > 0 || about != NULL)
        text_add(&head, "%c%s", '\0', alias.bytes);
    if (about != NULL) // one that is cut off here reads as none
        text_add(&head, "%c%s", '\0', about);
    return put(w, "backup", head.bytes, head.length);
}

// The stream's buffer has the offset and the data. What does not shrink stays as it is.
static bool put_data(struct writing *w, size_t length)
{
    uint8_t *data = w->to->bytes + sizeof(le64_t);
    size_t packed = w->compressor != NULL ? ZSTD_compress2(w->compressor, w->frame,
                                                           ZSTD_compressBound(length), data, length)
                                          : length;
    if (ZSTD_isError(packed) || packed >= length)
        return put(w, "data", w->to->bytes, sizeof(le64_t) + length);
    memcpy(data, w->frame, packed);
    return put(w, "zstd", w->to->bytes, sizeof(le64_t) + packed);
}

static bool put_changes(struct writing *w, int file, const struct changes *changes, uint64_t size)
{
    le64_t *numbers = (void *)w->to->bytes;
    bool is_put = true;
    for (uint64_t offset = 0, length; offset < size && is_put; offset += length) {
        length = size - offset;
        enum change change = changes_find(changes, offset, &length);
        numbers[0] = le64_make(offset);
        numbers[1] = le64_make(length);
        if (change == CHANGE_TO_ZEROES)
            is_put = put(w, "zeroes", numbers, 2 * sizeof(*numbers));
        if (change != CHANGE_TO_DATA)
            continue;
        length = length < BACKUP_DATA_BYTES_MAX ? length : BACKUP_DATA_BYTES_MAX;
        is_put = (pread(file, numbers + 1, length, (off_t)offset) == (ssize_t)length || fail(w)) &&
                 put_data(w, length);
        progress_update(&w->progress, clock_now_ns(CLOCK_MONOTONIC), offset, size);
    }
    return is_put;
}

static bool put_file(struct writing *w, const struct backup_contents *contents,
                     const struct backup_member *member)
{
    struct changes changes;
    struct json_object *entry = json_append_object(w->index);
    json_add_text(entry, "name", member->name);
    json_add_number(entry, "size", member->size);
    json_add_flag(entry, "whole", !member->has_base);
    json_add_number(entry, "at", w->written_bytes);
    snapshot_path(w->vm, w->snapshot, member->name, w->path);
    le64_t *size = (void *)w->to->bytes;
    *size = le64_make(member->size);
    text_copy((char *)(size + 1), NAME_MAX + 1, member->name);
    const le64_t all[] = {le64_make(0), *size}; // a still earlier snapshot may have had that name
    progress_begin(&w->progress, member->name, "B");
    bool is_put = backup_contents_compare(contents, member, &changes, w->to->why) &&
                  put(w, "file", size, sizeof(*size) + strlen(member->name)) &&
                  (member->has_base || put(w, "zeroes", all, sizeof(all))) &&
                  put_changes(w, member->file, &changes, member->size);
    changes_deinit(&changes);
    progress_clear(&w->progress);
    return is_put;
}

static bool put_end(struct writing *w)
{
    size_t length;
    const char *index = json_record_encode(w->index, 0, &length);
    if (index == NULL)
        return section_stream_fail(w->to, "its index cannot be encoded");
    if (length + sizeof(le32_t) > SECTION_BYTES_MAX)
        return section_say(w->to, "end");
    const le32_t all = le32_make((uint32_t)(length + sizeof(all)));
    memcpy(mempcpy(w->to->bytes, index, length), &all, sizeof(all));
    return put(w, "end", w->to->bytes, le32_get(all));
}

bool backup_write(const struct backup_contents *contents, bool compresses, const char *about,
                  struct section_stream *to)
{
    CLEANUP_JSON struct json_object *index = json_object_new_array();
    struct writing w = {.vm = contents->vm,
                        .snapshot = contents->snapshot,
                        .since = contents->since,
                        .to = to,
                        .index = index};
    if (compresses) {
        to->version = BACKUP_COMPRESSED_VERSION;
        w.frame = memory_new(ZSTD_compressBound(BACKUP_DATA_BYTES_MAX));
        w.compressor = ZSTD_createCCtx();
        CHECK(w.compressor != NULL);
    }
    progress_init(&w.progress);
    bool is_put = put_head(&w, about);
    for (size_t i = 0; is_put && i < contents->count; i++)
        is_put = put_file(&w, contents, &contents->members[i]);
    ZSTD_freeCCtx(w.compressor);
    free(w.frame);
    return is_put && put_end(&w);
}
