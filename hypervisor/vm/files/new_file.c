// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/files/new_file.h"

#include <errno.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/signal_cleanup.h"

static void remove_hidden(void *context)
{
    const struct draft *draft = context;
    unlinkat(draft->folder, draft->name, 0);
}

bool new_file_open(struct new_file *file, const char *path)
{
    TEXT(prefix, NAME_MAX + 1);
    *file = (struct new_file){.descriptor = -1};
    int folder = path_named_parent(path, file->name);
    text_add(&prefix, ".%.200s.", file->name);
    draft_init(&file->draft, folder, prefix.bytes, "");
    if (folder < 0)
        return false;
    file->descriptor = draft_open_unnamed(&file->draft);
    file->has_cleanup = file->descriptor == -EOPNOTSUPP;
    if (file->has_cleanup) {
        signal_cleanup_begin(remove_hidden, &file->draft);
        file->descriptor = draft_open(&file->draft);
    }
    return file->descriptor >= 0;
}

bool new_file_publish(struct new_file *file, bool replaces)
{
    return draft_publish(&file->draft, file->descriptor, file->name, replaces) == 0;
}

void new_file_close(struct new_file *file)
{
    cleanup_close_descriptor(&file->descriptor);
    draft_discard(&file->draft);
    if (file->has_cleanup)
        signal_cleanup_end();
    cleanup_close_descriptor(&file->draft.folder);
}

static bool refuse(const char *path, int error, struct text *why)
{
    if (error == EEXIST)
        text_fail(why, CODE_EXISTS, "%s already exists; remove it, or choose another name", path);
    else
        text_fail(why, code_of_errno(error), "%s: %s", path, path_beneath_error_text(-error));
    return false;
}

bool new_file_write(const char *path, bool (*fill)(void *context, int file, struct text *why),
                    void *context, struct text *why)
{
    struct new_file file;
    struct stat found;
    if (lstat(path, &found) == 0) // not only after hours of copying
        return refuse(path, EEXIST, why);
    bool is_written = (new_file_open(&file, path) || refuse(path, errno, why)) &&
                      fill(context, file.descriptor, why) &&
                      (new_file_publish(&file, false) || refuse(path, errno, why));
    new_file_close(&file);
    return is_written;
}
