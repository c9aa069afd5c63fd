// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/catalog/vm_remains.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/vm.h"

// The type of an entry, as in st_mode; 0 if there is none.
static mode_t type_of(int folder, const char *name)
{
    struct stat found;
    return fstatat(folder, name, &found, AT_SYMLINK_NOFOLLOW) == 0 ? found.st_mode & S_IFMT : 0;
}

// The status of .NAME.SUFFIX; zeroed if there is none.
static struct stat stat_hidden(int parent, const char *name, const char *suffix)
{
    struct stat found;
    TEXT(hidden, NAME_MAX + 16);
    text_add(&hidden, ".%s.%s", name, suffix);
    return fstatat(parent, hidden.bytes, &found, AT_SYMLINK_NOFOLLOW) == 0 ? found
                                                                           : (struct stat){0};
}

// With .NAME.cloning, the partial directory belongs to `lunfs clone`.
static bool has_hidden_remains(const char *directory)
{
    char name[NAME_MAX + 1];
    CLEANUP_CLOSE int parent = path_named_parent(directory, name);
    if (parent < 0 || stat_hidden(parent, name, "cloning").st_mode != 0)
        return false;
    struct stat lock = stat_hidden(parent, name, "lock");
    return S_ISDIR(stat_hidden(parent, name, "partial").st_mode) ||
           S_ISDIR(stat_hidden(parent, name, "warm").st_mode) ||
           (S_ISREG(lock.st_mode) && lock.st_size == 0);
}

static int open_folder(const char *directory)
{
    return path_named_open(directory, O_RDONLY | O_DIRECTORY, 0);
}

static bool has_description(int folder)
{
    return type_of(folder, VM_DESCRIPTION) != 0 || errno != ENOENT;
}

static bool is_file_of_define(const char *name)
{
    return strcmp(name, ".") == 0 || strcmp(name, "..") == 0 || strcmp(name, VM_LOCK) == 0 ||
           strcmp(name, "." VM_DESCRIPTION) == 0;
}

static bool is_left_by_define(int folder)
{
    if (type_of(folder, VM_LOCK) != S_IFREG)
        return false;
    int listed = openat(folder, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *entries = listed >= 0 ? fdopendir(listed) : NULL;
    if (entries == NULL) {
        if (listed >= 0)
            close(listed);
        return false;
    }
    const struct dirent *entry;
    errno = 0;
    while ((entry = readdir(entries)) != NULL && is_file_of_define(entry->d_name))
        continue;
    bool has_nothing_else = entry == NULL && errno == 0;
    closedir(entries);
    return has_nothing_else;
}

static bool is_left_by_unpack(int folder)
{
    return type_of(folder, VM_UNPACKING) == S_IFLNK && !has_description(folder);
}

bool vm_remains_exist(const char *directory)
{
    CLEANUP_CLOSE int folder = open_folder(directory);
    if (folder < 0)
        return folder == -ENOENT && has_hidden_remains(directory);
    return is_left_by_unpack(folder) || is_left_by_define(folder);
}

// Takes the lock of the command that may still be at work, and then looks again.
static bool lock_unfinished(struct vm *vm, int folder, struct text *why)
{
    bool is_unpacked = is_left_by_unpack(folder);
    if (!is_unpacked && !vm_lock(vm, why))
        return false;
    bool is_abandoned = is_unpacked
                            ? flock(folder, LOCK_EX | LOCK_NB) == 0 && is_left_by_unpack(folder)
                            : is_left_by_define(folder);
    if (!is_abandoned)
        text_fail(why, CODE_BUSY, "%s: another command is creating this VM", vm->directory);
    return is_abandoned;
}

bool vm_remains_remove(const char *directory, struct text *why)
{
    struct vm vm;
    CLEANUP_CLOSE int folder = open_folder(directory);
    if (folder < 0 || !(is_left_by_unpack(folder) || is_left_by_define(folder)))
        return machine_directory_remove_partial(directory, why);
    if (!vm_find(&vm, directory, why))
        return false;
    bool is_removed =
        lock_unfinished(&vm, folder, why) && machine_directory_remove(vm.directory, why);
    vm_unload(&vm);
    return is_removed;
}
