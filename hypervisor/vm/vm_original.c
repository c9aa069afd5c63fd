// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/vm_original.h"

#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/host/program_answer.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"

static bool is_disk(const struct vm *vm, const char *path)
{
    for (unsigned i = 0; i < vm->disk_count; i++) {
        if (strcmp(vm->disks[i], path) == 0)
            return true;
    }
    return false;
}

static struct json_object *ask_volume(const char *path)
{
    CLEANUP_FREE char *real = realpath(path, NULL);
    CLEANUP_PATHS struct paths volume = {.count = 0};
    if (real != NULL)
        mount_type_find_volume(real, &volume);
    if (volume.count == 0)
        return json_object_new_object();
    return program_ask((const char *const[]){"lunfs", "info", "--json", volume.each[0], NULL});
}

static bool has_same(struct json_object *one, struct json_object *other, const char *name)
{
    return json_object_equal(json_object_object_get(one, name),
                             json_object_object_get(other, name));
}

enum vm_original vm_original_find(const char *home, const char *path)
{
    struct stat directory, file;
    if (stat(home, &directory) != 0 || stat(path, &file) != 0 || directory.st_dev == file.st_dev ||
        mount_type_is_foreign(path))
        return VM_ORIGINAL_NO;
    struct json_object *own = ask_volume(home);
    bool is_copy = json_flag(own, "is_copy");
    struct json_object *other = is_copy ? ask_volume(path) : NULL;
    bool is_known = own != NULL && (!is_copy || other != NULL);
    bool is_original =
        is_copy && has_same(own, other, "format_id") && !has_same(own, other, "uuid");
    json_object_put(own);
    json_object_put(other);
    return !is_known ? VM_ORIGINAL_UNKNOWN : is_original ? VM_ORIGINAL_YES : VM_ORIGINAL_NO;
}

bool vm_original_check_untouched(const struct vm *vm, const char *path, struct text *why)
{
    enum vm_original found =
        is_disk(vm, path) ? vm_original_find(vm->directory, path) : VM_ORIGINAL_NO;
    if (found == VM_ORIGINAL_UNKNOWN)
        text_fail(why, CODE_ACCESS,
                  "%s: cannot tell whether the VM's volume is a copy of this disk's", path);
    else if (found == VM_ORIGINAL_YES)
        text_fail(why, CODE_ACCESS,
                  "%s: refused: the VM is on a copy of a volume, and this disk is on the original "
                  "or on another copy; name the copy's own file with `lunvm edit`",
                  path);
    return found == VM_ORIGINAL_NO;
}

bool vm_original_check_links(const char *named, const char *real, struct text *why)
{
    char way[PATH_MAX];
    size_t length = strcmp(named, real) != 0 ? strlen(named) : 0;
    for (size_t end = 1; end <= length && end < sizeof(way); end++) {
        struct stat found;
        text_copy(way, end + 1, named);
        if ((end < length && named[end] != '/') || lstat(way, &found) != 0 ||
            !S_ISLNK(found.st_mode) || vm_original_find(dirname(way), real) == VM_ORIGINAL_NO)
            continue;
        text_fail(why, CODE_ACCESS,
                  "%s: refused: a link on a copy of a volume may lead to the original's VM, %s",
                  named, real);
        return false;
    }
    return true;
}
