// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/files/new_file.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/text.h"
#include "hypervisor/vm/signal_cleanup.h"

enum { MODE = 0600, DESCRIPTOR_PATH_BYTES = 32 };

static void remove_hidden(void *context)
{
    const struct new_file *file = context;
    unlinkat(file->folder, file->hidden, 0);
}

bool new_file_open(struct new_file *file, const char *path)
{
    uint64_t number;
    *file = (struct new_file){.descriptor = -1, .folder = -1};
    CLEANUP_CLOSE int parent = path_named_parent(path, file->name);
    file->folder = parent >= 0 ? path_beneath_open(parent, ".", O_RDONLY | O_DIRECTORY, 0) : -1;
    if (file->folder < 0 || getrandom(&number, sizeof(number), 0) != sizeof(number))
        return false;
    (void)snprintf(file->hidden, sizeof(file->hidden), ".%.200s.%016" PRIx64, file->name, number);
    file->descriptor = openat(file->folder, ".", O_WRONLY | O_TMPFILE | O_CLOEXEC, MODE);
    if (file->descriptor >= 0 || errno != EOPNOTSUPP)
        return file->descriptor >= 0;
    signal_cleanup_begin(remove_hidden, file);
    file->has_cleanup = true;
    file->descriptor =
        path_beneath_open(file->folder, file->hidden, O_WRONLY | O_CREAT | O_EXCL, MODE);
    file->has_hidden_name = file->descriptor >= 0;
    return file->has_hidden_name;
}

static bool link_unnamed(const struct new_file *file, const char *name)
{
    TEXT(path, DESCRIPTOR_PATH_BYTES);
    text_add(&path, "/proc/self/fd/%d", file->descriptor);
    return linkat(AT_FDCWD, path.bytes, file->folder, name, AT_SYMLINK_FOLLOW) == 0;
}

static bool give_name(struct new_file *file, bool replaces)
{
    if (!file->has_hidden_name && !replaces)
        return link_unnamed(file, file->name);
    file->has_hidden_name = file->has_hidden_name || link_unnamed(file, file->hidden);
    if (!file->has_hidden_name)
        return false;
    if (renameat2(file->folder, file->hidden, file->folder, file->name,
                  replaces ? 0 : RENAME_NOREPLACE) == 0) {
        file->has_hidden_name = false;
        return true;
    }
    // NFS does not know RENAME_NOREPLACE.
    return errno == EINVAL && linkat(file->folder, file->hidden, file->folder, file->name, 0) == 0;
}

bool new_file_publish(struct new_file *file, bool replaces)
{
    return fsync(file->descriptor) == 0 && give_name(file, replaces) &&
           (fsync(file->folder) == 0 || errno == EINVAL);
}

void new_file_close(struct new_file *file)
{
    if (file->has_cleanup)
        signal_cleanup_end();
    if (file->descriptor >= 0)
        close(file->descriptor);
    if (file->has_hidden_name)
        remove_hidden(file);
    if (file->folder >= 0)
        close(file->folder);
}
