// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/broker/access.h"

#include <fcntl.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/cluster/background.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/web/broker/places.h"

enum { LOOKUP_MS = 2000 };

static bool has_tag(struct json_object *tags, const char *tag)
{
    for (size_t i = 0; i < json_length(tags); i++) {
        const char *other = json_object_get_string(json_at(tags, i));
        if (other != NULL && strcmp(other, tag) == 0)
            return true;
    }
    return false;
}

enum role access_role(const struct caller *caller, const char *folder, struct json_object *tags)
{
    enum role role = caller->role;
    for (unsigned i = 0; i < caller->permission_count; i++) {
        const struct permission *permission = &caller->permissions[i];
        if (permission->is_tag ? has_tag(tags, permission->name)
                               : folder != NULL && path_is_within(folder, permission->name))
            role = role_higher(role, permission->role);
    }
    return role;
}

enum role access_role_on(const struct caller *caller, struct json_object *labelled)
{
    return access_role(caller, json_string(labelled, "folder"),
                       json_object_object_get(labelled, "tags"));
}

// A snapshot has the labels of its time, and the VM may have left that folder since.
static bool is_hidden(const char *directory)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    mount_type_list_volumes(&volumes);
    const char *volume = paths_find_holder(&volumes, directory);
    return volume == NULL || strstr(directory + strlen(volume), "/.") != NULL;
}

// With an `id`, the directory is held open, so the labels are those of that very VM.
static struct json_object *read_labels_in(const char *directory, const char *id)
{
    static struct vm vm;
    struct persistent_id found;
    struct vm_labels labels = {.tag_count = 0};
    struct json_object *described = json_object_new_object();
    TEXT(ignored, 1); // without labels, fewer permissions apply
    if (directory != NULL && !is_hidden(directory) && vm_find(&vm, directory, &ignored)) {
        CLEANUP_CLOSE int folder =
            id != NULL ? open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC) : -1;
        vm.folder = folder;
        vm.is_pinned = folder >= 0;
        if (id == NULL ||
            (vm.is_pinned && vm_id_read(&vm, &found, &ignored) && strcmp(found.text, id) == 0))
            vm_labels_read(&vm, &labels, &ignored);
        vm.is_pinned = false;
    }
    vm_labels_describe(&labels, described);
    return described;
}

struct json_object *access_read_labels(const char *directory)
{
    return read_labels_in(directory, NULL);
}

static struct json_object *read_labels_by_id(const char *id, const char *last)
{
    char directory[PATH_MAX];
    TEXT(ignored, 1); // without labels it gives no role
    return read_labels_in(vm_id_find(id, last, directory, &ignored) ? directory : NULL, id);
}

struct json_object *access_read_own_labels(const struct request *request)
{
    if (request->is_new_vm)
        return NULL;
    return request->vm_id[0] != '\0' ? read_labels_by_id(request->vm_id, request->vm)
                                     : access_read_labels(request->vm);
}

enum role access_role_by_id(const struct caller *caller, const char *id, const char *directory)
{
    CLEANUP_JSON struct json_object *labels = read_labels_by_id(id, directory);
    return access_role_on(caller, labels);
}

enum role access_role_in(const struct caller *caller, const char *directory)
{
    CLEANUP_JSON struct json_object *labels =
        caller->permission_count > 0 ? access_read_labels(directory) : NULL;
    return access_role_on(caller, labels);
}

enum role access_role_for(const struct caller *caller, const struct route *route)
{
    return route_scope(route) == SCOPE_CLUSTER ? caller->role : caller->best_role;
}

void access_describe(const struct caller *caller, struct json_object *session)
{
    struct json_object *all =
        caller->permission_count > 0 ? json_add_array(session, "permissions") : NULL;
    for (unsigned i = 0; i < caller->permission_count; i++) {
        const struct permission *permission = &caller->permissions[i];
        struct json_object *described = json_append_object(all);
        json_add_text(described, "role", role_name(permission->role));
        json_add_text(described, "folder", permission->is_tag ? NULL : permission->name);
        json_add_text(described, "tag", permission->is_tag ? permission->name : NULL);
    }
}

// --- a request -----------------------------------------------------------------------------------

bool access_admit(struct request *request)
{
    const struct route *route = request->match.route;
    const char *name = route_parameter(&request->match, "vm");
    if (access_role_for(&request->caller, route) < route->role)
        return request_refuse(request, 403, "this needs the role %s", role_name(route->role));
    if (request->caller.role >= route->role || name == NULL)
        return true;
    if (!places_find_vm(request))
        return false;
    if (request->is_new_vm) // its folder and tags decide
        return true;
    CLEANUP_JSON struct json_object *labels = access_read_own_labels(request);
    enum role role = access_role_on(&request->caller, labels);
    if (role == ROLE_NONE)
        return request_refuse(request, 404, "there is no VM '%.255s'", name);
    if (role < route->role)
        return request_refuse(request, 403, "this needs the role %s on %s", role_name(route->role),
                              basename(request->vm));
    return true;
}

static struct json_object *read_labels(const void *request)
{
    return access_read_own_labels(request);
}

bool access_still_holds(const struct request *request)
{
    const struct route *route = request->match.route;
    if (request->caller.role >= route->role || route_scope(route) != SCOPE_VM)
        return access_role_for(&request->caller, route) >= route->role;
    CLEANUP_JSON struct json_object *labels = background_run(read_labels, request, LOOKUP_MS);
    return access_role_on(&request->caller, labels) >= route->role;
}
