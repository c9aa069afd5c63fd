// SPDX-License-Identifier: Apache-2.0
// Decodes the sections of a backup. Unpacking and verifying share this, so they accept the same.
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <zstd.h>

#include "base/check.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/protocol/file_identity.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/backup.h"

// gzip, xz, zstd or bzip2. A pipe cannot be looked at, and counts as not compressed.
static bool is_compressed(int file)
{
    static const char *const magics[] = {"\x1f\x8b", "\xfd\x37zXZ", "\x28\xb5\x2f\xfd", "BZh"};
    char start[8] = "";
    bool is_read = pread(file, start, sizeof(start), 0) > 0;
    for (size_t i = 0; is_read && i < sizeof(magics) / sizeof(magics[0]); i++) {
        if (memcmp(start, magics[i], strlen(magics[i])) == 0)
            return true;
    }
    return false;
}

bool backup_input_open(struct backup_input *input, const char *path, struct text *why)
{
    struct section_stream *from = &input->stream;
    struct stat found;
    bool is_file = strcmp(path, "-") != 0;
    *input = (struct backup_input){0};
    int file = is_file ? path_named_open(path, O_RDONLY, 0) : STDIN_FILENO;
    if (file < 0) {
        from->error = errno;
        text_fail(why, code_of_errno(file), "%s: %s", path, path_beneath_error_text(file));
        return false;
    }
    section_stream_open(from, file, is_file ? path : "the backup", why);
    from->version = BACKUP_COMPRESSED_VERSION;
    if (fstat(file, &found) == 0 && S_ISREG(found.st_mode))
        input->total_bytes = (uint64_t)found.st_size;
    if (is_compressed(file))
        return section_stream_fail(from, "it is compressed; decompress it first");
    if (!section_expect(from, "backup"))
        return false;
    const char *snapshot = (const char *)from->bytes;
    size_t length = strlen(snapshot);
    if (length == 0 || length == from->length || from->length >= PATH_MAX)
        return section_stream_fail(from, "it does not name a snapshot");
    input->snapshot = strdup(snapshot);
    input->since = strdup(snapshot + length + 1);
    length += 1 + strlen(snapshot + length + 1);
    input->alias = strdup(length < from->length ? snapshot + length + 1 : "");
    CHECK(input->snapshot != NULL && input->since != NULL && input->alias != NULL);
    length += 1 + strlen(input->alias);
    if (length < from->length)
        input->about = json_tokener_parse(snapshot + length + 1);
    return true;
}

bool backup_input_follows(const struct backup_input *input, const char *snapshot)
{
    if (input->ignores_birth && file_identity_texts_may_match(input->since, snapshot))
        return true;
    return strcmp(input->since, snapshot) == 0 ||
           (*input->alias != '\0' && strcmp(input->alias, snapshot) == 0);
}

const char *backup_input_advice(const struct backup_input *input, const char *snapshot)
{
    if (*snapshot == '\0' || !file_identity_texts_may_match(input->since, snapshot))
        return "";
    return "; a snapshot of that name is there, but an older release has recorded no time for "
           "one of the two. If it is the same snapshot, add --ignore-time";
}

void backup_input_close(struct backup_input *input)
{
    section_stream_close(&input->stream);
    free(input->snapshot);
    free(input->since);
    free(input->alias);
    free(input->expanded);
    json_object_put(input->about);
}

static uint64_t number_at(const struct section_stream *from, size_t index)
{
    return le64_get(((const le64_t *)(const void *)from->bytes)[index]);
}

bool backup_input_file(struct backup_input *input, struct backup_file *file)
{
    struct section_stream *from = &input->stream;
    const char *name = (const char *)from->bytes + sizeof(le64_t);
    if (from->length <= sizeof(le64_t) || *name == '\0' || *name == '.' ||
        strchr(name, '/') != NULL || strlen(name) > NAME_MAX || strcmp(name, VM_LOCK) == 0)
        return section_stream_fail(from, "it contains an invalid file name");
    file->size = number_at(from, 0);
    text_copy(file->name, sizeof(file->name), name);
    return file->size <= INT64_MAX || section_stream_fail(from, "%s has an invalid size", name);
}

bool backup_input_change(struct backup_input *input, const struct backup_file *file,
                         struct backup_change *change)
{
    struct section_stream *from = &input->stream;
    if (!section_get(from))
        return false;
    input->done_bytes += sizeof(from->head) + from->length;
    return backup_input_decode(input, file, change);
}

static bool expand(struct backup_input *input, struct backup_change *change)
{
    if (input->expanded == NULL)
        input->expanded = memory_new(BACKUP_DATA_BYTES_MAX);
    change->length =
        ZSTD_decompress(input->expanded, BACKUP_DATA_BYTES_MAX, change->data, change->length);
    change->data = input->expanded;
    return !ZSTD_isError(change->length) ||
           section_stream_refuse(&input->stream, CODE_STREAM, "its compressed data is damaged");
}

bool backup_input_decode(struct backup_input *input, const struct backup_file *file,
                         struct backup_change *change)
{
    struct section_stream *from = &input->stream;
    if ((section_is(from, "data") || section_is(from, "zstd")) && from->length >= sizeof(le64_t))
        *change = (struct backup_change){number_at(from, 0), from->length - sizeof(le64_t),
                                         from->bytes + sizeof(le64_t)};
    else if (section_is(from, "zeroes") && from->length >= 2 * sizeof(le64_t))
        *change = (struct backup_change){number_at(from, 0), number_at(from, 1), NULL};
    else
        return false;
    if (section_is(from, "zstd") && !expand(input, change))
        return false;
    return (change->offset <= file->size && change->length <= file->size - change->offset) ||
           section_stream_fail(from, "it has a change beyond the end of %s", file->name);
}

// Not every file system punches holes: one that is there is enough.
bool backup_change_apply(const struct backup_change *change, int file)
{
    off_t offset = (off_t)change->offset;
    if (change->data == NULL)
        return (lseek(file, offset, SEEK_DATA) < 0 && errno == ENXIO) ||
               fallocate(file, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, offset,
                         (off_t)change->length) == 0;
    errno = ENOSPC; // of a short write
    return pwrite(file, change->data, change->length, offset) == (ssize_t)change->length;
}
