// SPDX-License-Identifier: Apache-2.0
// The indirect ways to another VM: the files that a request names, a new VM's name, and the folder
// and tags by which permissions go.
#include <string.h>

#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/vm/catalog/vm_disks.h"
#include "hypervisor/vm/catalog/vm_names.h"
#include "hypervisor/vm/vm.h"
#include "hypervisor/web/api/fields.h"
#include "hypervisor/web/broker/access.h"
#include "hypervisor/web/broker/people_store.h"
#include "hypervisor/web/broker/places.h"

static bool refuse_member(struct request *request, const struct field *field)
{
    return request_refuse(request, 403, "'%s' needs the role %s in the whole cluster", field->name,
                          role_name(request->match.route->role));
}

// --- files ---------------------------------------------------------------------------------------

// What follows the mount point and its slash; "" for the mount point.
static const char *below_volume(const char *path)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    mount_type_list_volumes(&volumes);
    const char *volume = paths_find_holder(&volumes, path);
    const char *rest = path + strlen(volume != NULL ? volume : path);
    return rest + (*rest == '/');
}

static bool is_in_library(const char *path)
{
    return path_is_within(below_volume(path), ACCESS_LIBRARY);
}

// Not deeper, where its snapshots are.
// Its directory may have a disk that an administrator has handed to another VM (rule 100).
static bool is_of_own_vm(const struct request *request, const char *path)
{
    static struct vm vm;
    VM_DISKS(disks);
    TEXT(ignored, 1); // in doubt the file is refused
    if (request->vm[0] == '\0' || !vm_load(&vm, request->vm, &ignored))
        return false;
    const char *name = vm_inside(&vm, path);
    bool is_own = vm_disks_read(&vm, &disks, &ignored) &&
                  (name != NULL ? strchr(name, '/') == NULL && !paths_have(&disks.lent, name)
                                : vm_disks_select(&disks, path, &ignored) != NULL);
    vm_unload(&vm);
    return is_own;
}

// Events of release 0.3.0 have only the name, so a namesake would be shown those of the other.
static bool admit_new_vm(struct request *request, const char *word)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    CLEANUP_PATHS struct paths namesakes = {.count = 0};
    TEXT(usual, PATH_MAX);
    TEXT(why, 2 * PATH_MAX);
    const char *name = basename(word);
    size_t parent_length = (size_t)(name - word);
    text_add(&usual, VM_FOLDER "/%s", name);
    bool is_beside = request->vm[0] != '\0' &&
                     basename(request->vm) == request->vm + parent_length &&
                     strncmp(word, request->vm, parent_length) == 0;
    if (name[0] == '.' || strcmp(name, ACCESS_LIBRARY) == 0 ||
        (parent_length > 0 && !is_beside && strcmp(below_volume(word), usual.bytes) != 0))
        return request_refuse(request, 403,
                              "%s: only an operator of the whole cluster can put a VM there; give "
                              "a name, or a directory in " VM_FOLDER "/ of a volume",
                              word);
    if (!places_usable_volumes(&volumes, &why) ||
        !vm_names_find_anywhere(&volumes, name, &namesakes, &why))
        return request_refuse_why(request, 503, &why);
    return namesakes.count == 0 || request_refuse(request, 409, "the name %s is in use", name);
}

bool access_admit_word(struct request *request, const struct field *field, const char *word)
{
    if (request->caller.role >= request->match.route->role)
        return true;
    switch (field->kind) {
    case FIELD_FLAG:
    case FIELD_NUMBER:
    case FIELD_TEXT:
    case FIELD_SWITCH:
    case FIELD_CONTENT:
    case FIELD_SSH_KEY:
        return true;
    case FIELD_NEW_VM:
        return admit_new_vm(request, word);
    case FIELD_OWN_DISK:
    case FIELD_DISK: // the guest writes to it
        return word[0] != '/' || is_of_own_vm(request, word) ||
               request_refuse(
                   request, 403,
                   "%s: an image from outside the VM's directory, or of another VM, needs the role "
                   "operator in the whole cluster",
                   word);
    case FIELD_CD:
    case FIELD_FILE:
    case FIELD_IMAGE:
        return word[0] != '/' || is_of_own_vm(request, word) || is_in_library(word) ||
               request_refuse(request, 403,
                              "%s is neither in the VM's directory nor in " ACCESS_LIBRARY
                              "/ of a volume",
                              word);
    default:
        return refuse_member(request, field);
    }
}

bool access_admit_listing(struct request *request, const char *directory)
{
    return is_in_library(directory) || access_role_in(&request->caller, directory) != ROLE_NONE ||
           request_refuse(request, 403,
                          "you can list only the directories of your VMs, and " ACCESS_LIBRARY
                          "/ of a volume");
}

// --- folders and tags ----------------------------------------------------------------------------

static const char *value_at(const struct request *request, const char *name, size_t index)
{
    return json_object_get_string(json_element(request->values, name, index));
}

static struct vm_labels labels_from(struct json_object *described)
{
    struct vm_labels labels = {.tag_count = 0};
    TEXT(ignored, 1); // these tags have been checked before
    text_copy(labels.folder, sizeof(labels.folder), json_text(described, "folder"));
    for (unsigned i = 0; i < json_count(described, "tags"); i++)
        vm_labels_add_tag(&labels, json_object_get_string(json_element(described, "tags", i)),
                          &ignored);
    return labels;
}

// What the request makes of `before`, in the order of the command's options. NULL with a sentence
// in `why`.
static struct json_object *foresee(const struct request *request, struct json_object *before,
                                   struct text *why)
{
    struct vm_labels labels = labels_from(before);
    const char *folder = fields_value(request->values, "folder");
    char tag[VM_TAG_BYTES];
    bool is_valid = folder == NULL || vm_labels_parse_folder(folder, labels.folder, why);
    for (size_t i = 0; is_valid && value_at(request, "untag", i) != NULL; i++) {
        is_valid = vm_labels_parse_tag(value_at(request, "untag", i), tag, why);
        if (is_valid)
            vm_labels_remove_tag(&labels, tag);
    }
    bool replaces_tags = request->match.route->declares && value_at(request, "tag", 0) != NULL;
    if (replaces_tags)
        labels.tag_count = 0;
    for (size_t i = 0; is_valid && value_at(request, "tag", i) != NULL; i++)
        is_valid = (replaces_tags && *value_at(request, "tag", i) == '\0') ||
                   (vm_labels_parse_tag(value_at(request, "tag", i), tag, why) &&
                    vm_labels_add_tag(&labels, tag, why));
    struct json_object *after = is_valid ? json_object_new_object() : NULL;
    if (is_valid)
        vm_labels_describe(&labels, after);
    return after;
}

static bool has_tag(struct json_object *labels, const char *tag)
{
    for (unsigned i = 0; i < json_count(labels, "tags"); i++) {
        if (strcmp(json_object_get_string(json_element(labels, "tags", i)), tag) == 0)
            return true;
    }
    return false;
}

// A tag that gives anybody a role, and that `one` has but `other` has not; or NULL.
static const char *find_giving_tag(const struct people *users, struct json_object *one,
                                   struct json_object *other)
{
    for (size_t k = 0; k < users->users.count; k++) {
        const struct user *user = people_at(users, k);
        for (size_t i = 0; i < user->permissions.count; i++) {
            const char *tag = user_grant_at(user, i)->tag;
            if (*tag != '\0' && has_tag(one, tag) && !has_tag(other, tag))
                return tag;
        }
    }
    return NULL;
}

static bool admit_folder(struct request *request, const char *folder)
{
    return access_role(&request->caller, folder, NULL) >= ROLE_OPERATOR ||
           request_refuse(request, 403, "this needs the role operator %s%s",
                          folder != NULL ? "on the folder "
                                         : "in the whole cluster, because the VM would be or is "
                                           "in no folder",
                          folder != NULL ? folder : "");
}

static bool makes_vm(const struct request *request)
{
    const struct route *route = request->match.route;
    const struct field *name = route_find_field(route, "name");
    return route->declares ? request->is_new_vm : name != NULL && name->kind == FIELD_NEW_VM;
}

// Such a tag would give its other users the clone too, and its owner could not remove it.
static void drop_giving_tags(struct request *request, const struct people *users,
                             struct json_object *original)
{
    CLEANUP_JSON struct json_object *dropped = json_object_new_object();
    struct json_object *tags = json_add_array(dropped, "tags");
    for (const char *tag; (tag = find_giving_tag(users, original, dropped)) != NULL;) {
        if (json_count(request->values, "untag") == 0)
            json_add_array(request->values, "untag");
        json_append_text(json_object_object_get(request->values, "untag"), tag);
        json_append_text(tags, tag);
    }
}

static bool admit_tags(struct request *request, struct json_object *before,
                       struct json_object *after, bool is_new, bool moves)
{
    TEXT(why, 2 * PATH_MAX);
    PEOPLE(users);
    if (!people_store_read_now(&users, &why))
        return request_refuse_why(request, 503, &why);
    const char *tag = find_giving_tag(&users, after, before);
    if (tag == NULL && !is_new)
        tag = find_giving_tag(&users, before, after);
    if (is_new && moves)
        drop_giving_tags(request, &users, before);
    return tag == NULL || request_refuse(request, 403,
                                         "a permission goes by the tag %s, so only an operator of "
                                         "the whole cluster can add or remove it",
                                         tag);
}

// Nobody gains a role on an existing VM by filing it. Who has only folders and tags moves it only
// between their folders, and gives it to nobody else by a tag.
static bool admit_labels(struct request *request)
{
    const struct caller *caller = &request->caller;
    const char *vm = route_parameter(&request->match, "vm");
    bool is_new = makes_vm(request);
    TEXT(why, 400);
    if (vm != NULL && !places_find_vm(request))
        return false;
    CLEANUP_JSON struct json_object *before = vm != NULL ? access_read_own_labels(request) : NULL;
    CLEANUP_JSON struct json_object *after = foresee(request, before, &why);
    if (after == NULL)
        return request_refuse_why(request, 400, &why);
    if (!is_new && access_role_on(caller, after) > access_role_on(caller, before))
        return request_refuse(request, 403, "that would raise your own role on %s",
                              basename(request->vm));
    if (caller->role >= ROLE_OPERATOR)
        return true;
    bool moves = strcmp(json_text(before, "folder"), json_text(after, "folder")) != 0;
    if ((moves || (is_new && access_role_on(caller, after) < ROLE_OPERATOR)) &&
        !admit_folder(request, json_string(after, "folder")))
        return false;
    return (!moves || is_new || admit_folder(request, json_string(before, "folder"))) &&
           admit_tags(request, before, after, is_new, moves);
}

// The teams that share a template are its operators, and must only clone it. Nor may one of them
// put a template of its own in that one's place.
static bool admit_template(struct request *request)
{
    const struct route *route = request->match.route;
    if (request->caller.role >= route->role || route_scope(route) != SCOPE_VM ||
        strcmp(route->method, "GET") == 0 || strcmp(route->id, "cloneVm") == 0)
        return true;
    CLEANUP_JSON struct json_object *labels = access_read_own_labels(request);
    return (!json_flag(labels, "template") && strcmp(route->id, "makeTemplate") != 0) ||
           access_role_on(&request->caller, labels) == ROLE_ADMINISTRATOR ||
           request_refuse(request, 403,
                          "making or changing a template needs the role administrator on it, or "
                          "operator in the whole cluster");
}

bool access_admit_values(struct request *request)
{
    const struct route *route = request->match.route;
    for (size_t i = 0; request->caller.role < route->role && route_field_at(route, i) != NULL;
         i++) {
        const struct field *field = route_field_at(route, i);
        if (field->concerns_other_vms &&
            json_object_object_get_ex(request->values, field->name, NULL))
            return refuse_member(request, field);
    }
    return admit_template(request) &&
           (!route_files_vm(route) || request->caller.permission_count == 0 ||
            admit_labels(request));
}

void access_label_task(const struct request *request, struct json_object *task)
{
    const struct route *route = request->match.route;
    TEXT(ignored, 1); // without labels, fewer users see the task
    CLEANUP_JSON struct json_object *present =
        route_scope(route) == SCOPE_VM ? access_read_own_labels(request) : NULL;
    CLEANUP_JSON struct json_object *labels = route_files_vm(route) && makes_vm(request)
                                                  ? foresee(request, present, &ignored)
                                                  : json_object_get(present);
    if (labels == NULL)
        return;
    json_add_text(task, "folder", json_string(labels, "folder"));
    json_object_object_add(task, "tags", json_object_get(json_object_object_get(labels, "tags")));
}
