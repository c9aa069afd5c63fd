// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/catalog/vm_names.h"

#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/host/mount_type.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/catalog/vm_remains.h"
#include "hypervisor/vm/catalog/vm_search.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/vm.h"

#define MACHINES "/" VM_FOLDER

static const char *const folders[] = {MACHINES, ""}; // of a volume
enum { FOLDERS = sizeof(folders) / sizeof(folders[0]) };

static bool fail(struct text *why, const char *path)
{
    text_fail(why, code_of_errno(errno), "%s: %s", path, strerror(errno));
    return false;
}

// False if it cannot be told: the volume may have ended.
static bool add_if_machine(struct paths *machines, const char *folder, const char *name,
                           struct text *why)
{
    TEXT(path, 2 * PATH_MAX);
    text_add(&path, "%s/%s/" VM_DESCRIPTION, folder, name);
    if (access(path.bytes, F_OK) != 0)
        return errno == ENOENT || errno == ENOTDIR || errno == EACCES || fail(why, folder);
    *strrchr(path.bytes, '/') = '\0';
    paths_add(machines, path.bytes);
    return true;
}

// True if the caller lacks the permission to see whether this is a VM.
static bool is_denied(const char *folder, const char *name)
{
    TEXT(path, 2 * PATH_MAX);
    text_add(&path, "%s/%s/" VM_DESCRIPTION, folder, name);
    return access(path.bytes, F_OK) != 0 && errno == EACCES;
}

static bool find_volumes(struct paths *volumes, struct text *why)
{
    mount_type_list_volumes(volumes);
    if (volumes->count == 0)
        text_fail(why, CODE_NO_VOLUME, "no lunfs volume is mounted on this node");
    return volumes->count > 0;
}

// --- replicas ------------------------------------------------------------------------------------

// `lunfs replicate` keeps a replica's files only in the snapshots replica-*.
static bool is_replica(const char *directory)
{
    static const char prefix[] = "replica-";
    bool is_found = false;
    TEXT(path, 2 * PATH_MAX);
    text_add(&path, "%s/" VM_DESCRIPTION, directory);
    if (access(path.bytes, F_OK) == 0 || errno != ENOENT)
        return false;
    text_init(&path, path.bytes, path.capacity);
    text_add(&path, "%s/" MACHINE_SNAPSHOTS, directory);
    DIR *states = opendir(path.bytes);
    if (states == NULL)
        return false;
    for (const struct dirent *entry; !is_found && (entry = readdir(states)) != NULL;) {
        text_init(&path, path.bytes, path.capacity);
        text_add(&path, "%s/" VM_DESCRIPTION, entry->d_name);
        is_found = strncmp(entry->d_name, prefix, strlen(prefix)) == 0 &&
                   faccessat(dirfd(states), path.bytes, F_OK, 0) == 0;
    }
    closedir(states);
    return is_found;
}

bool vm_name_check_no_replica(const char *directory, struct text *why)
{
    if (!is_replica(directory))
        return true;
    text_fail(why, CODE_WRONG_SITE,
              "%s is a replica of a VM at another site, and cannot be used here; bring the VM here "
              "with `lunvm plan failover` or `failback`, or see `lunfs replicate status`",
              directory);
    return false;
}

static void add_replicas(const char *folder, struct paths *replicas)
{
    struct dirent **entries = NULL;
    int count = scandir(folder, &entries, NULL, alphasort);
    for (int i = 0; i < count; i++) {
        TEXT(path, 2 * PATH_MAX);
        text_add(&path, "%s/%s", folder, entries[i]->d_name);
        if (entries[i]->d_name[0] != '.' && is_replica(path.bytes))
            paths_add(replicas, path.bytes);
        free(entries[i]);
    }
    free(entries);
}

void vm_names_list_replicas(const char *folder, struct paths *replicas)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    if (folder != NULL)
        add_replicas(folder, replicas);
    else
        mount_type_list_volumes(&volumes);
    for (size_t i = 0; i < volumes.count * FOLDERS; i++) {
        TEXT(path, PATH_MAX);
        text_add(&path, "%s%s", volumes.each[i / FOLDERS], folders[i % FOLDERS]);
        add_replicas(path.bytes, replicas);
    }
}

// --- all of them ---------------------------------------------------------------------------------

bool vm_names_list(const char *folder, struct paths *machines, struct text *why)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    if (folder != NULL)
        return mount_type_is_foreign(folder) ? vm_search_entries(folder, machines, why)
                                             : vm_search(folder, machines, why);
    bool is_whole = find_volumes(&volumes, why);
    for (size_t i = 0; i < volumes.count && is_whole; i++)
        is_whole = vm_search(volumes.each[i], machines, why);
    return is_whole;
}

static bool find_in_usual_places(const struct paths *volumes, const char *name,
                                 struct paths *machines, struct text *why)
{
    bool is_whole = true;
    for (size_t i = 0; i < volumes->count * FOLDERS && is_whole; i++) {
        TEXT(folder, PATH_MAX);
        text_add(&folder, "%s%s", volumes->each[i / FOLDERS], folders[i % FOLDERS]);
        is_whole = add_if_machine(machines, folder.bytes, name, why);
    }
    return is_whole;
}

bool vm_names_find_anywhere(const struct paths *volumes, const char *name, struct paths *machines,
                            struct text *why)
{
    CLEANUP_PATHS struct paths all = {.count = 0};
    bool is_whole = true;
    for (size_t i = 0; i < volumes->count && is_whole; i++)
        is_whole = vm_search(volumes->each[i], &all, why);
    for (size_t i = 0; i < all.count; i++) {
        if (strcmp(strrchr(all.each[i], '/') + 1, name) == 0)
            paths_add(machines, all.each[i]);
    }
    return is_whole;
}

// --- one -----------------------------------------------------------------------------------------

static bool is_path(const char *name)
{
    TEXT(description, PATH_MAX);
    text_add(&description, "%s/" VM_DESCRIPTION, name);
    return name[0] == '\0' || name[0] == '.' || strchr(name, '/') != NULL ||
           access(description.bytes, F_OK) == 0;
}

// NULL: it cannot be told which.
static const char *choose_volume(const struct paths *volumes, const char *near)
{
    struct stat file, root;
    for (size_t i = 0; i < volumes->count && stat(near, &file) == 0; i++) {
        if (stat(volumes->each[i], &root) == 0 && root.st_dev == file.st_dev)
            return volumes->each[i];
    }
    return volumes->count == 1 ? volumes->each[0] : NULL;
}

static bool place_new(const struct paths *volumes, const char *name, const char *near, bool creates,
                      struct text *directory, struct text *why)
{
    const char *volume = choose_volume(volumes, near);
    if (volume == NULL) {
        text_fail(why, CODE_AMBIGUOUS,
                  "%s: several volumes are mounted; give a path, such as %s" MACHINES "/%s", name,
                  volumes->each[0], name);
        return false;
    }
    text_add(directory, "%s" MACHINES, volume);
    if (creates && mkdir(directory->bytes, 0755) != 0 && errno != EEXIST)
        return fail(why, directory->bytes);
    text_add(directory, "/%s", name);
    return true;
}

// For VOLUME/vms/NAME, which is the only way to choose among several volumes.
static bool make_usual_folder(const char *path, struct text *why)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    TEXT(folder, PATH_MAX);
    mount_type_list_volumes(&volumes);
    const char *volume = paths_find_holder(&volumes, path);
    if (volume == NULL)
        return true;
    text_add(&folder, "%s" MACHINES, volume);
    return !path_is_below(path, folder.bytes) || mkdir(folder.bytes, 0755) == 0 ||
           errno == EEXIST || fail(why, folder.bytes);
}

static void find_remains(const struct paths *volumes, const char *name, struct paths *found)
{
    for (size_t i = 0; i < volumes->count * FOLDERS; i++) {
        TEXT(path, PATH_MAX);
        text_add(&path, "%s%s/%s", volumes->each[i / FOLDERS], folders[i % FOLDERS], name);
        if (vm_remains_exist(path.bytes))
            paths_add(found, path.bytes);
    }
}

// False if no usual place of that name is closed to this user.
static bool explain_denial(const struct paths *volumes, const char *name, struct text *why)
{
    for (size_t i = 0; i < volumes->count * FOLDERS; i++) {
        TEXT(folder, PATH_MAX);
        text_add(&folder, "%s%s", volumes->each[i / FOLDERS], folders[i % FOLDERS]);
        if (is_denied(folder.bytes, name)) {
            text_fail(why, CODE_PERMISSION, "%s/%s: permission denied: run as root", folder.bytes,
                      name);
            return true;
        }
    }
    return false;
}

// An ID comes before a name, so that no VM can be named after another one's ID to stand in for it.
// Only if no VM has the ID is it taken for a name.
static bool resolve_id(const char *name, char directory[PATH_MAX], bool *is_settled,
                       struct text *why)
{
    char id[PERSISTENT_ID_BYTES];
    TEXT(problem, 3 * PATH_MAX);
    *is_settled = false;
    if (!persistent_id_parse(name, id))
        return false;
    bool is_found = vm_id_find(id, NULL, directory, &problem);
    *is_settled = is_found || (problem.code != CODE_NO_VM && problem.code != CODE_NO_VOLUME);
    if (!is_found && *is_settled)
        text_fail(why, problem.code, "%s", problem.bytes);
    return is_found;
}

static bool resolve(const char *name, const char *near, bool creates, char directory[PATH_MAX],
                    struct text *why)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    CLEANUP_PATHS struct paths found = {.count = 0};
    struct text out;
    bool is_settled;
    bool is_by_id = resolve_id(name, directory, &is_settled, why);
    if (is_settled)
        return is_by_id;
    text_init(&out, directory, PATH_MAX);
    if (is_path(name)) {
        text_add(&out, "%s", name);
        return vm_name_check_no_replica(name, why) &&
               (near == NULL || !creates || make_usual_folder(name, why));
    }
    bool is_sure = find_volumes(&volumes, why) && find_in_usual_places(&volumes, name, &found, why);
    for (size_t i = 0; i < volumes.count * FOLDERS && is_sure && found.count == 0; i++) {
        TEXT(path, 2 * PATH_MAX);
        text_add(&path, "%s%s/%s", volumes.each[i / FOLDERS], folders[i % FOLDERS], name);
        is_sure = vm_name_check_no_replica(path.bytes, why);
    }
    if (!is_sure)
        return false;
    if (found.count == 0 && near != NULL)
        return place_new(&volumes, name, near, creates, &out, why);
    if (found.count == 0)
        find_remains(&volumes, name, &found);
    // Last, so that a copy in some folder neither makes a name ambiguous nor takes it.
    if (found.count == 0 && (explain_denial(&volumes, name, why) ||
                             !vm_names_find_anywhere(&volumes, name, &found, why)))
        return false;
    if (found.count == 0)
        text_fail(why, CODE_NO_VM, "%s: no such VM; `lunvm list` shows the VMs", name);
    else if (found.count > 1)
        text_fail(why, CODE_AMBIGUOUS, "%s: the name is ambiguous; give the path, %s or %s", name,
                  found.each[0], found.each[1]);
    else
        text_add(&out, "%s", found.each[0]);
    return found.count == 1;
}

bool vm_name_resolve(const char *name, const char *near, char directory[PATH_MAX], struct text *why)
{
    return resolve(name, near, true, directory, why);
}

bool vm_name_foresee(const char *name, const char *near, char directory[PATH_MAX], struct text *why)
{
    return resolve(name, near, false, directory, why);
}
