// SPDX-License-Identifier: Apache-2.0
#include "base/host/draft.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/text.h"

enum { MODE = 0600, DESCRIPTOR_PATH_BYTES = 32 };

static int result_of(int returned)
{
    return returned >= 0 ? returned : -errno;
}

// --- opening -------------------------------------------------------------------------------------

static int create(int folder, const char *name, mode_t mode)
{
    return result_of(openat(folder, name, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, mode));
}

static int create_temporary(struct draft *draft, mode_t mode)
{
    int file = create(draft->folder, draft->name, mode);
    draft->has_name = file >= 0;
    return file;
}

void draft_init(struct draft *draft, int folder, const char *prefix, const char *suffix)
{
    uint64_t number;
    *draft = (struct draft){.folder = folder};
    CHECK(TEMP_FAILURE_RETRY(getrandom(&number, sizeof(number), 0)) == sizeof(number));
    (void)snprintf(draft->name, sizeof(draft->name), "%.202s%016" PRIx64 "%.16s", prefix, number,
                   suffix);
}

int draft_open_unnamed(const struct draft *draft)
{
    if (access("/proc/self/fd", X_OK) != 0) { // linkat() needs it to name the file
        errno = EOPNOTSUPP;
        return -errno;
    }
    return result_of(openat(draft->folder, ".", O_TMPFILE | O_RDWR | O_CLOEXEC, MODE));
}

int draft_open(struct draft *draft)
{
    int file = draft_open_unnamed(draft);
    return file == -EOPNOTSUPP ? create_temporary(draft, MODE) : file;
}

int draft_open_named(struct draft *draft, int folder, const char *name, mode_t mode)
{
    if (name == NULL) {
        draft_init(draft, folder, ".", "");
        return create_temporary(draft, mode);
    }
    *draft = (struct draft){.folder = folder};
    text_copy(draft->name, sizeof(draft->name), name);
    int file = create_temporary(draft, mode);
    if (file != -EEXIST || unlinkat(folder, draft->name, 0) != 0)
        return result_of(file);
    return create_temporary(draft, mode);
}

void draft_discard(struct draft *draft)
{
    int error = errno;
    if (draft->has_name)
        unlinkat(draft->folder, draft->name, 0);
    draft->has_name = false;
    errno = error;
}

// --- naming --------------------------------------------------------------------------------------

static int link_unnamed(int file, int folder, const char *name)
{
    TEXT(path, DESCRIPTOR_PATH_BYTES);
    text_add(&path, "/proc/self/fd/%d", file);
    return result_of(linkat(AT_FDCWD, path.bytes, folder, name, AT_SYMLINK_FOLLOW));
}

static int take_back(int folder, const char *name, int result)
{
    unlinkat(folder, name, 0);
    errno = -result;
    return result;
}

static bool is_unsupported(int error)
{
    return error == EINVAL || error == ENOSYS || error == EOPNOTSUPP || error == EPERM;
}

// An empty file reserves the name. A crash may leave it behind.
static int rename_over_placeholder(int folder, const char *temporary, const char *name)
{
    int placeholder = create(folder, name, MODE);
    if (placeholder < 0)
        return placeholder;
    close(placeholder);
    return renameat(folder, temporary, folder, name) == 0 ? 0 : take_back(folder, name, -errno);
}

// NFS has hard links but no RENAME_NOREPLACE; some FUSE file systems have neither, and `rclone
// mount` says so with EIO.
static int rename_to_new(int folder, const char *temporary, const char *name)
{
    if (renameat2(folder, temporary, folder, name, RENAME_NOREPLACE) == 0)
        return 0;
    if (!is_unsupported(errno))
        return -errno;
    if (linkat(folder, temporary, folder, name, 0) != 0)
        return is_unsupported(errno) || errno == EIO
                   ? rename_over_placeholder(folder, temporary, name)
                   : -errno;
    unlinkat(folder, temporary, 0);
    return 0;
}

static int give_name(struct draft *draft, int file, const char *name, bool replaces)
{
    int result = 0;
    if (!draft->has_name) {
        result = link_unnamed(file, draft->folder, replaces ? draft->name : name);
        if (result != 0 || !replaces)
            return result;
    }
    result = replaces ? result_of(renameat(draft->folder, draft->name, draft->folder, name))
                      : rename_to_new(draft->folder, draft->name, name);
    draft->has_name = result != 0;
    return result;
}

static int sync_directory(int directory)
{
    return fsync(directory) == 0 || errno == EINVAL ? 0 : -errno;
}

static int sync_folder(int folder, int file)
{
    int result = sync_directory(folder);
    if (result != -EBADF) // of O_PATH
        return result;
    CLEANUP_CLOSE int directory = openat(folder, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (directory >= 0)
        return sync_directory(directory);
    return errno == EACCES ? result_of(syncfs(file)) : -errno; // writable, but not readable
}

int draft_publish(struct draft *draft, int file, const char *name, bool replaces)
{
    int result = fsync(file) == 0 ? give_name(draft, file, name, replaces) : -errno;
    if (result != 0)
        return result;
    result = sync_folder(draft->folder, file);
    draft->is_published = result == 0 || replaces;
    return draft->is_published ? result : take_back(draft->folder, name, result);
}

// --- contents ------------------------------------------------------------------------------------

int draft_write(int file, const void *bytes, size_t length)
{
    for (size_t done = 0; done < length;) {
        ssize_t count = TEMP_FAILURE_RETRY(write(file, (const char *)bytes + done, length - done));
        if (count == 0)
            errno = ENOSPC;
        if (count <= 0)
            return -errno;
        done += (size_t)count;
    }
    return 0;
}

int draft_replace(int folder, const char *name, const struct draft_content *content)
{
    struct draft draft;
    if (content->bytes == NULL && content->length > 0) {
        errno = EBADMSG;
        return -errno;
    }
    CLEANUP_CLOSE int file = draft_open_named(&draft, folder, content->temporary, content->mode);
    int result = file >= 0 ? draft_write(file, content->bytes, content->length) : file;
    if (result == 0 && content->is_volatile)
        result = fchmod(file, content->mode) == 0 ? give_name(&draft, file, name, true) : -errno;
    else if (result == 0)
        result = draft_publish(&draft, file, name, true);
    draft_discard(&draft);
    return result;
}
