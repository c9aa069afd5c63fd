// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/broker/places.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/text.h"
#include "fs/protocol/csi_folder.h"
#include "fs/protocol/mount_health.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/catalog/vm_names.h"
#include "hypervisor/web/broker/inventory.h"

// --- volumes -------------------------------------------------------------------------------------

static bool is_usable(const char *volume, struct text *why)
{
    struct mount_health health;
    mount_health_read(volume, &health);
    if (health.state != MOUNT_RUNNING && why->length == 0)
        text_fail(why, CODE_VOLUME_UNAVAILABLE, "this node cannot use %s now: %s", volume,
                  health.reason[0] != '\0' ? health.reason : mount_state_name(health.state));
    return health.state == MOUNT_RUNNING;
}

bool places_usable_volumes(struct paths *volumes, struct text *why)
{
    CLEANUP_PATHS struct paths all = {.count = 0};
    mount_type_list_volumes(&all);
    if (all.count == 0) {
        text_fail(why, CODE_NO_VOLUME, "no lunfs volume is mounted on this node");
        return false;
    }
    paths_sort(&all);
    for (size_t i = 0; i < all.count; i++) {
        if (is_usable(all.each[i], why))
            paths_add(volumes, all.each[i]);
    }
    return volumes->count == all.count;
}

bool places_find_volume(struct request *request, const char *name, char volume[PATH_MAX])
{
    CLEANUP_PATHS struct paths all = {.count = 0};
    unsigned count = 0;
    mount_type_list_volumes(&all);
    for (size_t i = 0; i < all.count; i++) {
        if (strcmp(name[0] == '/' ? all.each[i] : basename(all.each[i]), name) == 0) {
            text_copy(volume, PATH_MAX, all.each[i]);
            count++;
        }
    }
    if (count > 1)
        return request_refuse(request, 400, "several volumes are called '%s'; give the path", name);
    return count == 1 ||
           request_refuse(request, 404, "no volume '%s' is mounted on this node", name);
}

// --- paths ---------------------------------------------------------------------------------------

static bool has_part(const char *path, const char *part)
{
    for (const char *at = strchr(path, '/'); at != NULL; at = strchr(at + 1, '/')) {
        if (path_is_within(at + 1, part))
            return true;
    }
    return false;
}

// By its text alone, so that the reply says nothing about files elsewhere.
static bool check_text(struct request *request, const char *path)
{
    CLEANUP_PATHS struct paths all = {.count = 0};
    const char *volume = "";
    TEXT(why, PATH_MAX + MOUNT_REASON_BYTES);
    mount_type_list_volumes(&all);
    for (size_t i = 0; i < all.count; i++) {
        if (path_is_within(path, all.each[i]) && strlen(all.each[i]) > strlen(volume))
            volume = all.each[i];
    }
    if (path[0] != '/' || has_part(path, "..") || strlen(path) >= PATH_MAX)
        return request_refuse(request, 400, "'%.200s' is not an absolute path without '..'", path);
    if (volume[0] == '\0')
        return request_refuse(request, 403, "%s is not on a lunfs volume", path);
    if (has_part(path + strlen(volume), PLACES_PRIVATE))
        return request_refuse(request, 403, "%s is reserved for lunvm", path);
    if (has_part(path + strlen(volume), CSI_FOLDER))
        return request_refuse(request, 403, "%s is reserved for Kubernetes", path);
    return is_usable(volume, &why) || request_refuse_why(request, 503, &why);
}

// JSON shows a byte that is not UTF-8 as \xHH. Returns `path`, or `raw` with such bytes restored if
// only that file exists. They are all above ASCII, so what check_text has found still holds.
static const char *restore_bytes(const char *path, char raw[PATH_MAX])
{
    struct stat status;
    size_t length = 0;
    if (strstr(path, "\\x") == NULL || lstat(path, &status) == 0)
        return path;
    for (const char *next = path; *next != '\0'; next++) {
        raw[length++] = *next;
        if (strncmp(next, "\\x", 2) != 0 || strspn(next + 2, "89abcdef") == 0 ||
            strspn(next + 3, "0123456789abcdef") == 0)
            continue;
        raw[length - 1] = (char)strtoul((const char[]){next[2], next[3], '\0'}, NULL, 16);
        next += 3;
    }
    raw[length] = '\0';
    return lstat(raw, &status) == 0 ? raw : path;
}

bool places_find(struct request *request, const char *path, unsigned type, char found[PATH_MAX])
{
    struct stat status;
    char raw[PATH_MAX];
    if (!check_text(request, path))
        return false;
    path = restore_bytes(path, raw);
    int error = path_named_resolve(path, R_OK, found);
    if (error != 0)
        return request_refuse_errno(request, path, -error);
    if (strcmp(found, path) != 0 && !check_text(request, found))
        return false;
    if (mount_type_is_foreign(found))
        return request_refuse(request, 403, "%s is not on a lunfs volume", path);
    if (lstat(found, &status) != 0)
        return request_refuse_errno(request, path, errno);
    return (status.st_mode & S_IFMT) == type ||
           request_refuse(request, 400, "%s is not a %s", path,
                          type == S_IFDIR ? "directory" : "regular file");
}

bool places_find_entry(struct request *request, const char *path, char found[PATH_MAX])
{
    char parent[PATH_MAX], real_parent[PATH_MAX], raw[PATH_MAX];
    struct text result;
    if (!check_text(request, path))
        return false;
    path = restore_bytes(path, raw);
    text_copy(parent, sizeof(parent), path);
    char *name = strrchr(parent, '/');
    *name++ = '\0';
    if (name[0] == '\0' || strcmp(name, ".") == 0 || parent[0] == '\0')
        return request_refuse(request, 400, "%s does not end in the name of a file", path);
    if (!places_find(request, parent, S_IFDIR, real_parent))
        return false;
    text_init(&result, found, PATH_MAX);
    text_add(&result, "%s/%s", real_parent, name);
    return !result.truncated || request_refuse_errno(request, path, ENAMETOOLONG);
}

// --- VMs -----------------------------------------------------------------------------------------

static bool exists(const char *volume, const char *folder, const char *name, const char *file,
                   char directory[PATH_MAX])
{
    TEXT(path, PATH_MAX);
    text_add(&path, "%s%s/%s", volume, folder, name);
    size_t length = path.length;
    text_add(&path, "/%s", file);
    if (path.truncated || access(path.bytes, F_OK) != 0)
        return false;
    text_copy(directory, length + 1, path.bytes);
    return true;
}

static bool find_by_name(struct request *request, const char *name, char directory[PATH_MAX])
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    CLEANUP_PATHS struct paths elsewhere = {.count = 0};
    char path[PATH_MAX];
    unsigned count = 0;
    TEXT(why, PATH_MAX + MOUNT_REASON_BYTES);
    if (strchr(name, '/') != NULL)
        return places_find(request, name, S_IFDIR, directory);
    bool has_all = places_usable_volumes(&volumes, &why);
    // In vms/, the remains of an interrupted command have no description but can be deleted.
    for (size_t i = 0; i < volumes.count && name[0] != '.'; i++)
        count += exists(volumes.each[i], "/vms", name, ".", path) +
                 exists(volumes.each[i], "", name, "vm.json", path);
    if (count == 0 && !vm_names_find_anywhere(&volumes, name, &elsewhere, &why))
        return request_refuse_why(request, 503, &why);
    for (size_t i = 0; i < elsewhere.count; i++, count++)
        text_copy(path, sizeof(path), elsewhere.each[i]);
    if (count > 1)
        return request_refuse(request, 400, "several VMs are called '%s'; give the directory",
                              name);
    if (count == 1)
        return places_find(request, path, S_IFDIR, directory);
    request->is_new_vm = has_all && request->match.route->declares;
    if (request->is_new_vm)
        return true;
    return has_all ? request_refuse(request, 404, "there is no VM '%.255s'", name)
                   : request_refuse_why(request, 503, &why);
}

static bool has_id(const char *directory, const char *id)
{
    struct persistent_id found;
    return persistent_id_read_path(directory, &found) == 0 && strcmp(found.text, id) == 0;
}

// The inventory spares a search, but may be behind.
static bool find_by_id(const char *id, struct paths *found, struct text *why)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    struct vm_inventory inventory;
    TEXT(ignored, 1); // find_by_name refuses for a volume that is missing
    places_usable_volumes(&volumes, &ignored);
    inventory_load(&inventory);
    for (size_t i = 0; i < inventory.header.count; i++) {
        const char *directory = inventory_text(inventory.records[i], INVENTORY_DIRECTORY);
        if (strcmp(inventory_text(inventory.records[i], INVENTORY_ID), id) == 0 &&
            paths_find_holder(&volumes, directory) != NULL && has_id(directory, id))
            paths_add(found, directory);
    }
    inventory_unload(&inventory);
    return found->count > 0 || vm_id_search(&volumes, id, found, why);
}

// lunvm finds no other directory by its ID.
static void note_id(struct request *request)
{
    struct persistent_id id;
    TEXT(description, PATH_MAX + sizeof(VM_DESCRIPTION));
    text_add(&description, "%s/" VM_DESCRIPTION, request->vm);
    if (strstr(request->vm, "/.") == NULL && access(description.bytes, F_OK) == 0 &&
        persistent_id_read_path(request->vm, &id) == 0)
        text_copy(request->vm_id, sizeof(request->vm_id), id.text);
}

bool places_find_vm(struct request *request)
{
    CLEANUP_PATHS struct paths found = {.count = 0};
    const char *name = route_parameter(&request->match, "vm");
    char id[PERSISTENT_ID_BYTES];
    TEXT(why, PATH_MAX + MOUNT_REASON_BYTES);
    if (request->vm[0] != '\0' || request->is_new_vm)
        return true;
    if (persistent_id_parse(name, id) && !find_by_id(id, &found, &why))
        return request_refuse_why(request, 503, &why);
    if (found.count > 1)
        return request_refuse(request, 400, "several VMs have the ID %s; give the directory", id);
    if (!find_by_name(request, found.count > 0 ? found.each[0] : name, request->vm))
        return false;
    if (found.count > 0 && strstr(request->vm, "/.") == NULL)
        text_copy(request->vm_id, sizeof(request->vm_id), id);
    else if (!request->is_new_vm)
        note_id(request);
    if (request->vm_id[0] != '\0')
        vm_id_remember(request->vm_id, request->vm);
    return true;
}

// --- names ---------------------------------------------------------------------------------------

static bool ends_in(const char *path, const char *ending)
{
    const char *dot = strrchr(path, '.');
    return dot != NULL && strcasecmp(dot + 1, ending) == 0;
}

bool places_is_image_name(const char *path)
{
    static const char *const endings[] = {"iso",  "img",  "raw",   "qcow2", "vmdk", "vhd",
                                          "vhdx", "avhd", "avhdx", "vdi",   "qed"};
    for (size_t i = 0; i < sizeof(endings) / sizeof(endings[0]); i++) {
        if (ends_in(path, endings[i]))
            return true;
    }
    return false;
}

bool places_is_backup_name(const char *path)
{
    return ends_in(path, "backup");
}

bool places_is_ova_name(const char *path)
{
    return ends_in(path, "ova");
}

bool places_is_source_name(const char *path)
{
    return ends_in(path, "ova") || ends_in(path, "ovf") || ends_in(path, "vmx") ||
           ends_in(path, "vmtx") || ends_in(path, "vmcx");
}
