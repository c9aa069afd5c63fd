// SPDX-License-Identifier: Apache-2.0
#include "fs/client/config_replace.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include "base/cleanup.h"
#include "base/host/draft.h"
#include "base/memory.h"
#include "base/text.h"

enum { BACKUPS_MAX = 1000 };

static bool copy_xattrs(const char *from, int to)
{
    CLEANUP_FREE char *names = memory_new(XATTR_LIST_MAX);
    CLEANUP_FREE char *value = memory_new(XATTR_SIZE_MAX);
    ssize_t length = listxattr(from, names, XATTR_LIST_MAX);
    if (length < 0)
        return errno == EOPNOTSUPP;
    // The new file may have inherited an ACL from its directory.
    fremovexattr(to, "system.posix_acl_access");
    for (ssize_t at = 0; at < length; at += (ssize_t)strlen(names + at) + 1) {
        ssize_t bytes = getxattr(from, names + at, value, XATTR_SIZE_MAX);
        if (bytes < 0 || fsetxattr(to, names + at, value, (size_t)bytes, 0) != 0)
            return false;
    }
    return true;
}

static bool copy_attributes(const char *from, int to)
{
    struct stat old;
    return stat(from, &old) == 0 && fchown(to, old.st_uid, old.st_gid) == 0 &&
           copy_xattrs(from, to) && fchmod(to, old.st_mode & ALLPERMS) == 0;
}

// A second name for the old file keeps its content and all of its attributes.
static bool make_backup(const char *path, char backup[PATH_MAX])
{
    for (int i = 0; i < BACKUPS_MAX; i++) {
        struct text name;
        text_init(&name, backup, PATH_MAX);
        text_add(&name, "%s.lunfs-backup", path);
        if (i > 0)
            text_add(&name, ".%d", i);
        if (link(path, backup) == 0)
            return true;
        if (errno != EEXIST)
            break;
    }
    backup[0] = '\0';
    return false;
}

// `model`: the file whose attributes the draft gets, or NULL.
static bool write_draft(int draft, const struct config_content *content, const char *model)
{
    return draft_write(draft, content->bytes, content->length) == 0 &&
           (model != NULL ? copy_attributes(model, draft) : fchmod(draft, content->mode) == 0);
}

bool config_replace(const char *path, const struct config_content *content, char *backup,
                    struct text *why)
{
    char real[PATH_MAX], parent[PATH_MAX], kept[PATH_MAX] = "";
    struct draft draft = {.has_name = false};
    TEXT(temporary, NAME_MAX + 1);
    bool exists = realpath(path, real) != NULL;
    if (!exists)
        text_copy(real, sizeof(real), path);
    const char *slash = strrchr(real, '/'), *name = slash != NULL ? slash + 1 : real;
    text_copy(parent, sizeof(parent), real);
    text_add(&temporary, "%.200s.lunfs-new", name);
    CLEANUP_CLOSE int folder = open(dirname(parent), O_PATH | O_DIRECTORY | O_CLOEXEC);
    CLEANUP_CLOSE int file =
        folder >= 0 ? draft_open_named(&draft, folder, temporary.bytes, 0600) : -1;
    bool is_done = file >= 0 &&
                   write_draft(file, content, exists && !content->is_secret ? real : NULL) &&
                   (!exists || backup == NULL || make_backup(real, kept)) &&
                   draft_publish(&draft, file, name, true) == 0;
    if (!is_done)
        text_add(why, "cannot %s %s: %s", draft.is_published ? "flush the directory of" : "write",
                 real, strerror(errno));
    draft_discard(&draft);
    if (!draft.is_published && kept[0] != '\0')
        unlink(kept);
    if (draft.is_published && backup != NULL)
        text_copy(backup, PATH_MAX, kept);
    return is_done;
}
