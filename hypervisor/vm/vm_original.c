// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/vm_original.h"

#include <json-c/json.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/host/program_answer.h"
#include "base/text.h"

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

bool vm_original_check_untouched(const struct vm *vm, const char *path, struct text *why)
{
    struct stat directory, disk;
    if (!is_disk(vm, path) || stat(vm->directory, &directory) != 0 || stat(path, &disk) != 0 ||
        directory.st_dev == disk.st_dev || mount_type_is_foreign(path))
        return true;
    struct json_object *own = ask_volume(vm->directory);
    bool is_copy = json_object_get_boolean(json_object_object_get(own, "is_copy"));
    struct json_object *other = is_copy ? ask_volume(path) : NULL;
    bool is_known = own != NULL && (!is_copy || other != NULL);
    bool is_original =
        is_copy && has_same(own, other, "format_id") && !has_same(own, other, "uuid");
    json_object_put(own);
    json_object_put(other);
    if (!is_known)
        text_add(why, "%s: cannot tell whether the VM's volume is a copy of this disk's", path);
    else if (is_original)
        text_add(why,
                 "%s: refused: the VM is on a copy of a volume, and this disk is on the original "
                 "or on another copy; name the copy's own file with `lunvm edit`",
                 path);
    return is_known && !is_original;
}
