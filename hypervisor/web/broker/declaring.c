// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/broker/declaring.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/vm/files/vm_changes.h"
#include "hypervisor/vm/files/vm_pending.h"
#include "hypervisor/web/api/fields.h"
#include "hypervisor/web/broker/places.h"

// A declaration that was read may name a file that its reader could not have given to the VM.
static void drop_present_files(struct request *request)
{
    static struct vm vm, next;
    TEXT(ignored, 1); // all files are checked then, and the command reports the cause
    if (!vm_load(&vm, request->vm, &ignored))
        return;
    bool is_loaded = vm_pending_next(&next, &vm, &ignored);
    for (const char *const *member = vm_file_members; is_loaded && *member != NULL; member++) {
        const char *given = fields_value(request->values, *member);
        const char *present = vm_file_setting(&next, *member);
        if (given != NULL && present != NULL && strcmp(given, present) == 0)
            json_object_object_del(request->values, *member);
    }
    if (is_loaded)
        vm_unload(&next);
    vm_unload(&vm);
}

bool declaring_prepare(struct request *request)
{
    const char *vm = route_parameter(&request->match, "vm");
    const char *name = fields_value(request->values, "name");
    char id[PERSISTENT_ID_BYTES];
    bool is_by_id = persistent_id_parse(vm, id);
    if (!places_find_vm(request))
        return false;
    if (request->is_new_vm && is_by_id && name == NULL)
        return request_refuse(request, 404, "there is no VM '%s'; give 'name' to create it", id);
    if (!is_by_id && name != NULL &&
        strcmp(basename(name), request->is_new_vm ? vm : basename(request->vm)) != 0)
        return request_refuse(request, 400, "to rename a VM, give it by its ID");
    // The command would look for the VM with that ID, on which the role has not been checked.
    if (!is_by_id && request->vm_id[0] == '\0' && fields_value(request->values, "id") != NULL)
        return request_refuse(request, 404,
                              "there is no VM '%.255s'; to create it with 'id', put that ID in "
                              "the path",
                              vm);
    if (request->is_new_vm) {
        if (name == NULL)
            json_append_text(json_add_array(request->values, "name"), vm);
        return true;
    }
    if (name != NULL && strcmp(basename(name), basename(request->vm)) == 0)
        json_object_object_del(request->values, "name");
    // These only matter to a new VM, and may be gone by now.
    json_object_object_del(request->values, "image");
    json_object_object_del(request->values, "allow_dir");
    drop_present_files(request);
    return true;
}

bool declaring_is_first_of_volume(const char *path)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    struct stat found;
    TEXT(ignored, 1); // a path on a volume that is missing is refused as usual
    TEXT(folder, PATH_MAX);
    places_usable_volumes(&volumes, &ignored);
    const char *volume = paths_find_holder(&volumes, path), *name = basename(path);
    if (volume == NULL || *name == '\0' || *name == '.')
        return false;
    text_add(&folder, "%s/" VM_FOLDER, volume);
    return path_is_below(path, folder.bytes) && name == path + folder.length + 1 &&
           lstat(folder.bytes, &found) != 0 && errno == ENOENT;
}
