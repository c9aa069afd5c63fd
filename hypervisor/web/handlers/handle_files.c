// SPDX-License-Identifier: Apache-2.0
// The file browser: listing, creating directories, and deleting.
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/vm/catalog/delete_protection.h"
#include "hypervisor/vm/catalog/vm_uses.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/vm.h"
#include "hypervisor/web/api/fields.h"
#include "hypervisor/web/api/limits.h"
#include "hypervisor/web/api/members.h"
#include "hypervisor/web/broker/access.h"
#include "hypervisor/web/broker/child.h"
#include "hypervisor/web/broker/places.h"
#include "hypervisor/web/broker/query_cache.h"
#include "hypervisor/web/handlers/handlers.h"

// A snapshot is deleted as a whole, and its lock not at all.
static bool is_among_snapshots(const char *folder)
{
    TEXT(path, PATH_MAX + 1);
    text_add(&path, "%s/", folder);
    return strstr(path.bytes, "/" MACHINE_SNAPSHOTS "/") != NULL;
}

// --- listing -------------------------------------------------------------------------------------

static struct json_object *describe(const char *name, const struct stat *status)
{
    struct json_object *entry = json_object_new_object();
    json_add_text(entry, "name", name);
    json_add_text(entry, "type",
                  S_ISREG(status->st_mode)   ? "file"
                  : S_ISDIR(status->st_mode) ? "directory"
                  : S_ISLNK(status->st_mode) ? "link"
                                             : "other");
    json_add_number(entry, "size_bytes", (uint64_t)status->st_size);
    json_add_number(entry, "allocated_bytes", (uint64_t)status->st_blocks * 512);
    json_add_signed(entry, "modified_ms",
                    status->st_mtim.tv_sec % (INT64_MAX / 1001) * 1000 +
                        status->st_mtim.tv_nsec / 1000000);
    return entry;
}

static int by_name(const void *one, const void *other)
{
    return strverscmp(json_string(*(struct json_object *const *)one, "name"),
                      json_string(*(struct json_object *const *)other, "name"));
}

// False if there are more than the limit.
static bool add_entries(struct json_object *entries, DIR *directory)
{
    for (const struct dirent *entry = readdir(directory); entry != NULL;
         entry = readdir(directory)) {
        const char *name = entry->d_name;
        struct stat status;
        if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0 || strcmp(name, PLACES_PRIVATE) == 0)
            continue;
        if (json_object_array_length(entries) == WEB_LISTED_FILES)
            return false;
        if (fstatat(dirfd(directory), name, &status, AT_SYMLINK_NOFOLLOW) == 0)
            json_object_array_add(entries, describe(name, &status));
    }
    return true;
}

void handle_files(struct request *request)
{
    char path[PATH_MAX];
    if (!places_find(request, fields_value(request->values, "path"), S_IFDIR, path) ||
        !access_admit_listing(request, path))
        return;
    int folder = path_named_open(path, O_RDONLY | O_DIRECTORY, 0);
    DIR *directory = folder >= 0 ? fdopendir(folder) : NULL;
    if (directory == NULL) {
        request_refuse_errno(request, path, errno);
        return;
    }
    struct json_object *listing = json_object_new_object(), *entries = json_object_new_array();
    bool is_whole = add_entries(entries, directory);
    closedir(directory);
    json_object_array_sort(entries, by_name);
    json_add_text(listing, "path", path);
    json_object_object_add(listing, "entries", entries);
    json_add_flag(listing, "truncated", !is_whole);
    json_add_flag(listing, "in_snapshots", is_among_snapshots(path));
    request_reply_json(request, 200, listing, NULL);
}

void handle_directory_create(struct request *request)
{
    char path[PATH_MAX];
    if (!places_find_entry(request, fields_value(request->values, "path"), path))
        return;
    int error = path_named_mkdir(path, 0755);
    if (error != 0) {
        request_refuse_errno(request, path, -error);
        return;
    }
    struct json_object *made = json_object_new_object();
    json_add_text(made, "path", path);
    request_record(request, EVENT_INFO, "file.create", path, "Created the directory %s", path);
    request_reply_json(request, 201, made, NULL);
}

// --- deleting ------------------------------------------------------------------------------------

// In a VM's directory, only a detached disk, an ejected CD or a backup may go, and only if the
// description can tell that.
static bool check_not_of_vm(struct request *request, int folder, const char *name, const char *path)
{
    static struct vm vm;
    char directory[PATH_MAX];
    TEXT(ignored, 1); // in doubt the request is refused
    if (faccessat(folder, VM_DESCRIPTION, F_OK, 0) != 0 && errno == ENOENT)
        return true;
    text_copy(directory, strlen(path) - strlen(name), path);
    if ((!places_is_image_name(name) && !places_is_backup_name(name) &&
         !places_is_ova_name(name)) ||
        !vm_load(&vm, directory, &ignored))
        return request_refuse(request, 409, "%s belongs to a VM; detach it, or delete the VM",
                              path);
    vm_unload(&vm);
    return true;
}

// A stopped VM holds no file open, but would not start without its CD, disk or kernel.
static bool check_unused(struct request *request, const char *path)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    TEXT(why, 2 * PATH_MAX);
    if (!places_usable_volumes(&volumes, &why))
        return request_refuse(request, 503, "cannot tell whether a VM uses %s: %s", path,
                              why.bytes);
    return (vm_uses_check_none(&(struct vm_uses_query){.path = path, .volumes = &volumes}, &why) &&
            delete_protection_check_file(path, &why)) ||
           request_refuse_why(request, 409, &why);
}

static bool check_not_held(struct request *request, const char *path)
{
    CLEANUP_CLI_REQUEST struct cli_request call = {.name = "lunfs holders"};
    CLEANUP_CHILD struct child child = {0};
    TEXT(why, PATH_MAX);
    cli_request_add(&call, "json", NULL);
    cli_request_add(&call, NULL, path);
    if (web_child_run(&child, request, &call, &why) && child.status != 0)
        web_child_add_failure(&child, &why);
    CLEANUP_JSON struct json_object *holders =
        why.length == 0 ? web_child_result(&child, WEB_OUTPUT_BYTES) : NULL;
    if (!json_object_is_type(holders, json_type_array))
        return request_refuse(request, 503, "cannot tell whether %s is in use: %s", path,
                              why.bytes);
    if (json_object_array_length(holders) == 0)
        return true;
    const char *node = json_string(json_object_array_get_idx(holders, 0), "node");
    return request_refuse(request, 409, "%s is in use on %s", path, node != NULL ? node : "a node");
}

static bool delete_entry(struct request *request, const char *path)
{
    char name[NAME_MAX + 1];
    struct stat status;
    if (is_among_snapshots(path))
        return request_refuse(request, 409, "%s belongs to the snapshots; delete a whole snapshot",
                              path);
    CLEANUP_CLOSE int folder = path_named_parent(path, name);
    if (folder < 0 || fstatat(folder, name, &status, AT_SYMLINK_NOFOLLOW) != 0)
        return request_refuse_errno(request, path, errno);
    if (!S_ISDIR(status.st_mode) && !check_not_of_vm(request, folder, name, path))
        return false;
    if (S_ISREG(status.st_mode) && !check_not_held(request, path))
        return false;
    if (!S_ISDIR(status.st_mode) && !check_unused(request, path))
        return false;
    return unlinkat(folder, name, S_ISDIR(status.st_mode) ? AT_REMOVEDIR : 0) == 0 ||
           request_refuse_errno(request, path, errno);
}

void handle_file_delete(struct request *request)
{
    char path[PATH_MAX];
    if (!places_find_entry(request, fields_value(request->values, "path"), path) ||
        !delete_entry(request, path))
        return;
    query_cache_invalidate();
    request_record(request, EVENT_INFO, "file.delete", path, "Deleted %s", path);
    request_reply_json(request, 204, NULL, NULL);
}
