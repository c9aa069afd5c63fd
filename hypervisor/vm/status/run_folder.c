// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/status/run_folder.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/vm.h"

static bool is_link(const char *path)
{
    struct stat status;
    TEXT(folder, PATH_MAX);
    text_add(&folder, "%.*s", (int)(sizeof(VM_RUN) + strcspn(path + sizeof(VM_RUN), "/")), path);
    return lstat(folder.bytes, &status) == 0 && S_ISLNK(status.st_mode);
}

void run_folders_glob(const char *rest, glob_t *found)
{
    size_t count = 0;
    TEXT(pattern, PATH_MAX);
    text_add(&pattern, VM_RUN "/*%s", rest);
    *found = (glob_t){.gl_pathc = 0};
    glob(pattern.bytes, 0, NULL, found);
    for (size_t i = 0; i < found->gl_pathc; i++) {
        if (is_link(found->gl_pathv[i]))
            free(found->gl_pathv[i]);
        else
            found->gl_pathv[count++] = found->gl_pathv[i];
    }
    if (count < found->gl_pathc)
        found->gl_pathv[found->gl_pathc = count] = NULL;
}

static bool leads_to_own(const struct vm *vm, const char *path)
{
    struct stat own, found;
    return fstat(vm->here, &own) == 0 && stat(path, &found) == 0 && own.st_ino == found.st_ino;
}

bool run_folder_check_free(const struct vm *vm, const char *target, const char *becoming,
                           struct text *why)
{
    CLEANUP_FREE struct vm *next = memory_new(sizeof(*next));
    char path[VM_RUN_PATH_BYTES];
    if (!vm_find(next, becoming, why))
        return false;
    text_copy(next->directory, sizeof(next->directory), target);
    next->name = strrchr(target, '/') + 1;
    vm_run_path(next, "", path);
    CLEANUP_CLOSE int folder = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (folder < 0 || leads_to_own(vm, path) || flock(folder, LOCK_SH | LOCK_NB) == 0 ||
        vm_run_step_aside(next))
        return true;
    text_fail(why, CODE_EXISTS, "another VM of this host has %s; choose another name", path);
    return false;
}

// The exchange leaves no moment in which the old path leads nowhere.
static bool rename_folder(const char *former, const char *path)
{
    const char *name = strrchr(path, '/') + 1;
    CLEANUP_CLOSE int run = open(VM_RUN, O_PATH | O_DIRECTORY | O_CLOEXEC);
    return path_beneath_remove_tree(run, name, NULL) == 0 && symlink(name, path) == 0 &&
           renameat2(AT_FDCWD, former, AT_FDCWD, path, RENAME_EXCHANGE) == 0;
}

bool run_folder_follow(const struct vm *vm, const char *former)
{
    char path[VM_RUN_PATH_BYTES];
    vm_run_path(vm, "", path);
    unlinkat(vm->here, VM_RUN_LINK ".next", 0);
    return symlinkat(vm->directory, vm->here, VM_RUN_LINK ".next") == 0 &&
           renameat(vm->here, VM_RUN_LINK ".next", vm->here, VM_RUN_LINK) == 0 &&
           (strcmp(path, former) == 0 || rename_folder(former, path));
}

// One link may lead through another, so all are found before the first is removed.
void run_folder_remove_links(const struct vm *vm)
{
    CLEANUP_PATHS struct paths links = {.count = 0};
    glob_t found = {.gl_pathc = 0};
    glob(VM_RUN "/*", 0, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        if (is_link(found.gl_pathv[i]) && leads_to_own(vm, found.gl_pathv[i]))
            paths_add(&links, found.gl_pathv[i]);
    }
    globfree(&found);
    for (size_t i = 0; i < links.count; i++)
        unlink(links.each[i]);
}
