// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/import/unpack.h"

#include <archive.h>
#include <archive_entry.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <strings.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/host/clock.h"
#include "base/host/path_beneath.h"
#include "base/host/progress.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/import/confined.h"
#include "hypervisor/storage/import/gzip_check.h"
#include "hypervisor/storage/import/readers/source_vm.h"
#include "vhd/host/file_posix.h"

enum { MEMBERS_MAX = 8192, BLOCK_BYTES = 4096, READ_BYTES = 256 << 10 };

enum mode { LIST, UNPACK, DECOMPRESS };

struct unpacking {
    enum mode mode;
    const struct vhd_file *file;
    // The child's:
    int64_t position;
    char *buffer;
    struct gzip_check gzip;
    // The parent's:
    struct ova_listing *listing;
    int folder, target;
    unsigned member_count;
    bool is_descriptor; // the present member
    uint64_t end_bytes; // of the target
    struct progress progress;
};

static bool is_descriptor(const char *name)
{
    const char *ending = strrchr(name, '.');
    return ending != NULL && strcasecmp(ending, ".ovf") == 0;
}

// --- the child -----------------------------------------------------------------------------------

static la_ssize_t read_input(struct archive *archive, void *context, const void **buffer)
{
    struct unpacking *job = context;
    ssize_t count = pread(vhd_posix_descriptor(job->file), job->buffer, READ_BYTES, job->position);
    if (count < 0)
        archive_set_error(archive, errno, "%s", strerror(errno));
    if (count > 0 && job->mode != LIST)
        gzip_check_add(&job->gzip, job->buffer, (size_t)count);
    job->position += count > 0 ? count : 0;
    *buffer = job->buffer;
    return count;
}

// Stops at the end, so that libarchive notices a truncated member.
static la_int64_t skip_input(struct archive *archive, void *context, la_int64_t wanted)
{
    struct unpacking *job = context;
    int64_t left = (int64_t)job->file->size_bytes - job->position;
    int64_t count = wanted < left ? wanted : left > 0 ? left : 0;
    (void)archive;
    job->position += count;
    return count;
}

static bool refuse_archive(struct archive *archive, struct text *why)
{
    const char *cause = archive_error_string(archive);
    text_fail(why, CODE_SOURCE, "it is damaged, incomplete or not an archive: %s",
              cause != NULL ? cause : "unknown cause");
    return false;
}

static bool send_data(struct unpacking *job, struct archive *archive, int output, struct text *why)
{
    const void *block;
    size_t length;
    la_int64_t offset;
    int result;
    while ((result = archive_read_data_block(archive, &block, &length, &offset)) == ARCHIVE_OK) {
        for (size_t done = 0, count; done < length; done += count) {
            count = length - done < READ_BYTES ? length - done : READ_BYTES;
            confined_send(output,
                          (struct confined_record){CONFINED_DATA, (uint32_t)count,
                                                   (uint64_t)offset + done,
                                                   (uint64_t)job->position},
                          (const char *)block + done);
        }
    }
    return result == ARCHIVE_EOF || refuse_archive(archive, why);
}

static bool send_member(struct unpacking *job, struct archive *archive, struct archive_entry *entry,
                        int output, struct text *why)
{
    const char *path = archive_entry_pathname(entry);
    if (path == NULL) {
        text_fail(why, CODE_SOURCE, "the name of a member cannot be read; pack it again with tar");
        return false;
    }
    const char *name = path + strlen(path);
    while (name > path && name[-1] != '/' && name[-1] != '\\')
        name--;
    // macOS adds a member ._NAME for each file.
    if (archive_entry_filetype(entry) == AE_IFDIR || *name == '.')
        return true;
    if (archive_entry_filetype(entry) != AE_IFREG || archive_entry_hardlink(entry) != NULL) {
        text_fail(why, CODE_SOURCE, "its member %.200s is a link or a device, not a regular file",
                  path);
        return false;
    }
    confined_send(output,
                  (struct confined_record){CONFINED_MEMBER, (uint32_t)strnlen(name, PATH_MAX),
                                           (uint64_t)archive_entry_size(entry),
                                           (uint64_t)job->position},
                  name);
    return (job->mode == LIST && !is_descriptor(name)) || send_data(job, archive, output, why);
}

// libarchive stops at the end of a tar archive, which may be before gzip's checksum.
static bool check_gzip(struct unpacking *job, struct archive *archive, struct text *why)
{
    const void *ignored;
    while (gzip_check_wants_more(&job->gzip) && read_input(archive, job, &ignored) > 0)
        continue;
    if (gzip_check_has_passed(&job->gzip))
        return true;
    text_fail(why, CODE_SOURCE,
              "it is damaged or incomplete: its gzip checksum does not match; copy it again");
    return false;
}

static bool read_archive(void *context, int output, struct text *why)
{
    struct unpacking *job = context;
    struct archive *archive = archive_read_new();
    struct archive_entry *entry;
    job->buffer = memory_new(READ_BYTES);
    archive_read_support_filter_gzip(archive);
    archive_read_support_filter_xz(archive);
    archive_read_support_filter_bzip2(archive);
    archive_read_support_filter_zstd(archive);
    if (job->mode == DECOMPRESS) {
        archive_read_support_format_raw(archive);
    } else {
        archive_read_support_format_tar(archive);
        archive_read_support_format_zip_streamable(archive);
    }
    int result = archive_read_open2(archive, job, NULL, read_input, skip_input, NULL);
    while (result == ARCHIVE_OK || result == ARCHIVE_WARN) {
        result = archive_read_next_header(archive, &entry);
        if (result != ARCHIVE_OK && result != ARCHIVE_WARN)
            break;
        if (job->mode == DECOMPRESS)
            return send_data(job, archive, output, why) && check_gzip(job, archive, why);
        if (!send_member(job, archive, entry, output, why))
            return false;
    }
    return result == ARCHIVE_EOF ? check_gzip(job, archive, why) : refuse_archive(archive, why);
}

// --- the parent ----------------------------------------------------------------------------------

static bool refuse_write(struct text *why)
{
    text_fail(why, code_of_errno(errno), "cannot store its content: %s", strerror(errno));
    return false;
}

// Leaves holes for blocks of zeros. The caller sets the size of the file.
static bool write_sparse(int target, const char *bytes, size_t length, uint64_t offset)
{
    for (size_t begin = 0, end = 0; begin < length; begin = end) {
        size_t count = 0;
        for (; end < length; end += count) {
            count = length - end < BLOCK_BYTES ? length - end : BLOCK_BYTES;
            if (memory_is_zero(bytes + end, count))
                break;
        }
        for (ssize_t written; begin < end; begin += (size_t)written) {
            written = pwrite(target, bytes + begin, end - begin, (off_t)(offset + begin));
            if (written <= 0)
                return false;
        }
        end += end < length ? count : 0;
    }
    return true;
}

static bool end_member(struct unpacking *job, struct text *why)
{
    return job->target < 0 || ftruncate(job->target, (off_t)job->end_bytes) == 0 ||
           refuse_write(why);
}

static bool list_member(struct unpacking *job, const char *name, struct text *why)
{
    struct ova_listing *listing = job->listing;
    job->is_descriptor = is_descriptor(name);
    if (job->is_descriptor && listing->descriptor != NULL) {
        text_fail(why, CODE_SOURCE, "it has more than one .ovf file");
        return false;
    }
    if (job->is_descriptor) {
        listing->descriptor = memory_new(SOURCE_BYTES_MAX);
        listing->descriptor_index = listing->names.count;
    }
    paths_add(&listing->names, name);
    return true;
}

static bool begin_member(struct unpacking *job, const char *name, uint64_t bytes, struct text *why)
{
    if (++job->member_count > MEMBERS_MAX || strchr(name, '/') != NULL) {
        text_fail(why, CODE_SOURCE, "it has more than %d members, or one with an invalid name",
                  MEMBERS_MAX);
        return false;
    }
    if (job->mode == LIST)
        return list_member(job, name, why);
    if (job->mode != UNPACK || !end_member(job, why))
        return false;
    cleanup_close_descriptor(&job->target);
    job->target = path_beneath_open(job->folder, name, O_WRONLY | O_CREAT | O_EXCL, 0600);
    job->end_bytes = bytes;
    if (job->target < 0)
        text_fail(why, code_of_errno(job->target), "cannot unpack %.200s: %s", name,
                  job->target == -EEXIST ? "two members have that name" : strerror(-job->target));
    return job->target >= 0;
}

static bool take_descriptor(struct unpacking *job, const struct confined_record *record,
                            const char *payload, struct text *why)
{
    if (!job->is_descriptor || record->number > SOURCE_BYTES_MAX - record->length) {
        text_fail(why, CODE_SOURCE, "its .ovf file is larger than %d MiB", SOURCE_BYTES_MAX >> 20);
        return false;
    }
    memcpy(job->listing->descriptor + record->number, payload, record->length);
    job->listing->descriptor_bytes = record->number + record->length;
    return true;
}

static bool take(void *context, const struct confined_record *record, const char *payload,
                 struct text *why)
{
    struct unpacking *job = context;
    progress_update(&job->progress, clock_now_ns(CLOCK_MONOTONIC),
                    record->progress < job->file->size_bytes ? record->progress
                                                             : job->file->size_bytes,
                    job->file->size_bytes);
    if (record->kind == CONFINED_MEMBER)
        return begin_member(job, payload, record->number, why);
    if (job->mode == LIST)
        return take_descriptor(job, record, payload, why);
    if (record->number + record->length > job->end_bytes)
        job->end_bytes = record->number + record->length;
    return write_sparse(job->target, payload, record->length, record->number) || refuse_write(why);
}

static bool run(struct unpacking *job, struct text *why)
{
    const struct confined_job confined = {vhd_posix_descriptor(job->file), job, read_archive, take};
    progress_init(&job->progress);
    progress_begin(&job->progress, job->mode == LIST ? "reading the archive" : "unpacking", "B");
    bool is_done = confined_run(&confined, why) && end_member(job, why);
    progress_clear(&job->progress);
    return is_done;
}

bool ova_list(const struct vhd_file *archive, struct ova_listing *listing, struct text *why)
{
    struct unpacking job = {.mode = LIST, .file = archive, .listing = listing, .target = -1};
    if (!run(&job, why))
        return false;
    if (listing->descriptor == NULL)
        text_fail(why, CODE_SOURCE, "it has no .ovf file");
    return listing->descriptor != NULL;
}

void ova_listing_deinit(struct ova_listing *listing)
{
    paths_deinit(&listing->names);
    free(listing->descriptor);
}

bool ova_unpack(const struct vhd_file *archive, int folder, struct text *why)
{
    struct unpacking job = {.mode = UNPACK, .file = archive, .folder = folder, .target = -1};
    bool is_done = run(&job, why);
    cleanup_close_descriptor(&job.target);
    return is_done;
}

bool unpack_compressed(const struct vhd_file *file, int target, struct text *why)
{
    struct unpacking job = {.mode = DECOMPRESS, .file = file, .target = target};
    return run(&job, why);
}

bool unpack_append(struct vhd_file *file, int target, struct text *why)
{
    CLEANUP_FREE char *buffer = memory_new(READ_BYTES);
    off_t end = lseek(target, 0, SEEK_END);
    if (end < 0 || ftruncate(target, end + (off_t)file->size_bytes) != 0)
        return refuse_write(why);
    for (uint64_t done = 0, count; done < file->size_bytes; done += count) {
        count = file->size_bytes - done < READ_BYTES ? file->size_bytes - done : READ_BYTES;
        int result = vhd_file_read(file, done, buffer, count);
        if (result < 0) {
            text_fail(why, code_of_errno(result), "%s", error_text(result));
            return false;
        }
        if (!write_sparse(target, buffer, count, (uint64_t)end + done))
            return refuse_write(why);
    }
    return true;
}
