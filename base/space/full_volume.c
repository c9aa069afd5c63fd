// SPDX-License-Identifier: Apache-2.0
#include "base/space/full_volume.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/draft.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/text.h"

// docs/reference/on-disk-format.md. A file that is stored in its inode counts as one sector.
enum { INLINE_BYTES_MAX = 1280, INLINE_SECTORS = 1, DESCRIPTOR_PATH_BYTES = 32 };

struct replacement {
    int folder;
    const char *name;
    struct stat old;
    const char *bytes;
    size_t length;
};

bool full_volume_is_cause(int error)
{
    return abs(error) == ENOSPC || abs(error) == EDQUOT;
}

static bool is_on_volume(int file)
{
    TEXT(path, DESCRIPTOR_PATH_BYTES);
    text_add(&path, "/proc/self/fd/%d", file);
    return !mount_type_is_foreign(path.bytes);
}

static bool has_same_access(const struct stat *one, const struct stat *other)
{
    return one->st_uid == other->st_uid && one->st_gid == other->st_gid &&
           one->st_mode == other->st_mode;
}

// Only root can give a file away.
static bool copy_access(int file, const struct stat *from)
{
    return (geteuid() != 0 || fchown(file, from->st_uid, from->st_gid) == 0) &&
           fchmod(file, from->st_mode & ACCESSPERMS) == 0;
}

// --- the spare -----------------------------------------------------------------------------------

static struct draft spare_of(int folder, const char *name)
{
    struct draft spare = {.folder = folder, .has_name = true};
    (void)snprintf(spare.name, sizeof(spare.name), ".%.240s.spare", name);
    return spare;
}

// A descriptor, or -1. One that others could have opened for writing must not become the record.
static int open_spare(const struct draft *spare, const struct stat *record)
{
    struct stat found;
    int file = path_beneath_open(spare->folder, spare->name, O_WRONLY, 0);
    if (file < 0)
        return -1;
    if (fstat(file, &found) == 0 && found.st_nlink == 1 && has_same_access(&found, record))
        return file;
    close(file);
    return -1;
}

void full_volume_prepare(int folder, const char *name)
{
    struct stat record;
    struct draft spare = spare_of(folder, name), created;
    if (fstatat(folder, name, &record, AT_SYMLINK_NOFOLLOW) != 0 || !S_ISREG(record.st_mode) ||
        record.st_size <= INLINE_BYTES_MAX || !is_on_volume(folder))
        return;
    CLEANUP_CLOSE int file = open_spare(&spare, &record);
    if (file >= 0) { // after a revert it is a hole
        (void)fallocate(file, 0, 0, 2 * record.st_size);
        return;
    }
    file = draft_open_named(&created, folder, spare.name, S_IRUSR | S_IWUSR);
    if (file < 0 || !copy_access(file, &record) || fallocate(file, 0, 0, 2 * record.st_size) != 0)
        draft_discard(&created);
}

void full_volume_remove_spare(int folder, const char *name)
{
    unlinkat(folder, spare_of(folder, name).name, 0);
}

// --- the three ways ------------------------------------------------------------------------------

// Spaces cover the rest of the old record, because a truncation would be a second transaction.
static int overwrite_inline(const struct replacement *r)
{
    char padded[INLINE_BYTES_MAX];
    struct stat found;
    CLEANUP_CLOSE int file = path_beneath_open(r->folder, r->name, O_WRONLY, 0);
    if (file < 0 || fstat(file, &found) != 0 || found.st_blocks != INLINE_SECTORS ||
        found.st_nlink != 1 || !is_on_volume(file))
        return -ENOSPC;
    size_t length = MAX(r->length, (size_t)found.st_size);
    if (length > sizeof(padded))
        return -ENOSPC;
    memset(padded, ' ', length);
    memcpy(padded, r->bytes, r->length);
    int result = draft_write(file, padded, length);
    return result == 0 && fsync(file) != 0 ? -errno : result;
}

static int publish(const struct replacement *r, struct draft *draft, int file)
{
    int result = draft_write(file, r->bytes, r->length);
    if (result == 0 && ftruncate(file, (off_t)r->length) != 0)
        result = -errno;
    return result == 0 ? draft_publish(draft, file, r->name, true) : result;
}

static int replace_with_new(const struct replacement *r)
{
    struct draft draft;
    draft_init(&draft, r->folder, ".", "");
    CLEANUP_CLOSE int file = draft_open(&draft);
    int result = file < 0 ? file : copy_access(file, &r->old) ? publish(r, &draft, file) : -errno;
    draft_discard(&draft);
    return result;
}

static int replace_with_spare(const struct replacement *r)
{
    struct draft spare = spare_of(r->folder, r->name);
    struct stat named, opened;
    CLEANUP_CLOSE int file = open_spare(&spare, &r->old);
    // Another writer may have made it the record meanwhile.
    bool is_ours = file >= 0 && flock(file, LOCK_EX) == 0 && fstat(file, &opened) == 0 &&
                   fstatat(r->folder, spare.name, &named, AT_SYMLINK_NOFOLLOW) == 0 &&
                   named.st_ino == opened.st_ino;
    return is_ours ? publish(r, &spare, file) : -ENOSPC;
}

static int replace(struct replacement *r, struct json_object *record)
{
    if (fstatat(r->folder, r->name, &r->old, AT_SYMLINK_NOFOLLOW) != 0 || !S_ISREG(r->old.st_mode))
        return -ENOSPC;
    r->bytes = json_record_encode(record, JSON_C_TO_STRING_NOSLASHESCAPE, &r->length);
    int result = r->bytes != NULL ? overwrite_inline(r) : -EBADMSG;
    if (full_volume_is_cause(result))
        result = replace_with_new(r);
    return full_volume_is_cause(result) ? replace_with_spare(r) : result;
}

int full_volume_settle(int folder, const char *name, struct json_object *record, int result)
{
    if (full_volume_is_cause(result)) {
        int second = replace(&(struct replacement){.folder = folder, .name = name}, record);
        result = full_volume_is_cause(second) ? result : second;
    }
    if (result == 0)
        full_volume_prepare(folder, name);
    errno = -result;
    return result;
}
