// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/host/resume_list.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/crc32c.h"
#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/vm.h"

#define HOME "/var/lib/lunvm"
#define LIST HOME "/saved"

// False with errno.
static bool describe(const struct vm *vm, struct text *entry)
{
    char runner[HOST_NAME_MAX + VM_GROUP_BYTES + 2];
    CLEANUP_CLOSE int file = vm_open(vm, VM_LOCK, O_RDONLY, 0);
    ssize_t length = file >= 0 ? read(file, runner, sizeof(runner)) : -1;
    if (length >= 0)
        text_add(entry, "%08x %s", crc32c(0, runner, (size_t)length), vm->directory);
    return length >= 0;
}

bool resume_list_add(const struct vm *vm, struct text *why)
{
    char folder[VM_RUN_PATH_BYTES];
    TEXT(entry, VM_PATH_BYTES);
    vm_run_path(vm, "", folder);
    mkdir(HOME, ACCESSPERMS & ~(S_IWGRP | S_IWOTH));
    mkdir(LIST, S_IRWXU);
    CLEANUP_CLOSE int list = open(LIST, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (list >= 0 && (unlinkat(list, basename(folder), 0) == 0 || errno == ENOENT) &&
        describe(vm, &entry) && symlinkat(entry.bytes, list, basename(folder)) == 0 &&
        fsync(list) == 0)
        return true;
    text_fail(why, CODE_HOST_STEP, "cannot record it in " LIST ": %s", strerror(errno));
    return false;
}

void resume_list_read(struct paths *entries)
{
    glob_t found = {.gl_pathc = 0};
    glob(LIST "/*", 0, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc; i++)
        paths_add(entries, found.gl_pathv[i]);
    globfree(&found);
}

static enum resume_state judge_failure(int error)
{
    return error == ENOENT || error == ENOTDIR ? RESUME_OBSOLETE : RESUME_UNREADABLE;
}

enum resume_state resume_list_examine(const char *entry, char directory[PATH_MAX])
{
    static struct vm vm;
    char recorded[PATH_MAX] = "";
    TEXT(ignored, 1); // the result says that it cannot be read
    TEXT(present, VM_PATH_BYTES);
    const char *space =
        readlink(entry, recorded, sizeof(recorded) - 1) > 0 ? strchr(recorded, ' ') : NULL;
    if (space == NULL)
        return RESUME_OBSOLETE;
    text_copy(directory, PATH_MAX, space + 1);
    if (access(directory, F_OK) != 0) {
        int error = errno;
        return mount_type_is_below_volume(directory) ? judge_failure(error) : RESUME_WAITING;
    }
    if (!vm_find(&vm, directory, &ignored))
        return RESUME_UNREADABLE;
    if (!describe(&vm, &present))
        return judge_failure(errno);
    return vm_is_saved(&vm) && strcmp(present.bytes, recorded) == 0 ? RESUME_DUE : RESUME_OBSOLETE;
}
