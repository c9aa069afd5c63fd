// SPDX-License-Identifier: Apache-2.0
#include "fs/protocol/annex/annex.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/crc32c.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/text.h"
#include "fs/protocol/mount_health.h"
#include "fs/protocol/persistent_id.h"

#define SNAPSHOTS     ".snapshots"
#define RECORD_PREFIX ".annex-"
#define KEEPER        "trusted.lunfs.keeper"        // of an annex: the native ID of a directory
#define LAST_KEEPER   "trusted.lunfs.keeper-before" // empty if it had none

static bool read_link(int folder, const char *name, char target[PATH_MAX])
{
    ssize_t length = readlinkat(folder, name, target, PATH_MAX - 1);
    target[length > 0 ? length : 0] = '\0';
    return length > 0;
}

static int open_volume(const char *mount)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    mount_type_list_volumes(&volumes);
    if (!paths_have(&volumes, mount))
        return -(errno = ENODEV);
    int top = open(mount, O_PATH | O_DIRECTORY | O_CLOEXEC);
    return top >= 0 ? top : -errno;
}

// --- reading -------------------------------------------------------------------------------------

bool annex_is_link(int snapshot, const char *name)
{
    char target[PATH_MAX];
    return read_link(snapshot, name, target) && strstr(target, "/" ANNEX_FOLDER "/") != NULL;
}

int annex_open(int snapshot, const char *name, int flags)
{
    char target[PATH_MAX];
    struct persistent_id id;
    TEXT(ending, PATH_MAX);
    int file = path_beneath_open(snapshot, name, flags, 0);
    if (file != -ELOOP)
        return file;
    char *below = read_link(snapshot, name, target) ? strstr(target, "/" ANNEX_FOLDER "/") : NULL;
    if (below == NULL || persistent_id_read(snapshot, &id) != 0)
        return -(errno = ELOOP);
    *below++ = '\0';
    text_add(&ending, "/%s/%s", id.text, name);
    size_t ending_at = strlen(ANNEX_FOLDER "/") + PERSISTENT_ID_BYTES - 1;
    if (strlen(below) != ending_at + ending.length || strcmp(below + ending_at, ending.bytes) != 0)
        return -(errno = ELOOP);
    CLEANUP_CLOSE int top = open_volume(target);
    return top >= 0 ? path_beneath_open(top, below, flags, 0) : top;
}

// --- making --------------------------------------------------------------------------------------

static int enter_own(int parent, const char *name)
{
    struct stat status;
    if (parent < 0)
        return parent;
    if (mkdirat(parent, name, 0700) != 0 && errno != EEXIST)
        return -errno;
    int folder = path_beneath_open(parent, name, O_RDONLY | O_DIRECTORY, 0);
    if (folder < 0 || (fstat(folder, &status) == 0 && path_is_root_only(&status)))
        return folder;
    close(folder);
    return -(errno = EPERM);
}

static int write_record(int directory, const char *name, const char *annex)
{
    CLEANUP_CLOSE int snapshots =
        path_beneath_open(directory, SNAPSHOTS, O_RDONLY | O_DIRECTORY, 0);
    if (snapshots < 0)
        return snapshots;
    if (symlinkat(annex, snapshots, name) != 0 && errno != EEXIST)
        return -errno;
    return fsync(snapshots) == 0 ? 0 : -errno;
}

int annex_create(int directory, int snapshot, const char *mount, char path[PATH_MAX])
{
    struct persistent_id of_directory, of_snapshot;
    struct text text;
    TEXT(name, NAME_MAX);
    int result = persistent_id_read(directory, &of_directory);
    if (result == 0)
        result = persistent_id_read(snapshot, &of_snapshot);
    if (result != 0)
        return result;
    text_init(&text, path, PATH_MAX);
    text_add(&text, "%s/" ANNEX_FOLDER "/%s/%s", mount, of_directory.text, of_snapshot.text);
    text_add(&name, RECORD_PREFIX "%s-%08x", of_snapshot.text, crc32c(0, path, text.length));
    result = text.truncated ? -ENAMETOOLONG : write_record(directory, name.bytes, path);
    if (result != 0)
        return result;
    CLEANUP_CLOSE int top = open_volume(mount);
    CLEANUP_CLOSE int all = enter_own(top, ANNEX_FOLDER);
    CLEANUP_CLOSE int own = enter_own(all, of_directory.text);
    return enter_own(own, of_snapshot.text);
}

// --- the records ---------------------------------------------------------------------------------

static int list(int folder, struct paths *names)
{
    struct dirent **entries = NULL;
    int count = scandirat(folder, ".", &entries, NULL, NULL);
    for (int i = 0; i < count; i++) {
        if (strcmp(entries[i]->d_name, ".") != 0 && strcmp(entries[i]->d_name, "..") != 0)
            paths_add(names, entries[i]->d_name);
        free(entries[i]);
    }
    free((void *)entries);
    return count >= 0 ? 0 : -errno;
}

static bool is_record(const char *name)
{
    return strncmp(name, RECORD_PREFIX, strlen(RECORD_PREFIX)) == 0;
}

bool annex_is_used(int directory)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    CLEANUP_CLOSE int snapshots =
        path_beneath_open(directory, SNAPSHOTS, O_RDONLY | O_DIRECTORY, 0);
    bool is_used = snapshots >= 0 && list(snapshots, &names) != 0;
    for (size_t i = 0; i < names.count; i++)
        is_used |= is_record(names.each[i]);
    return is_used;
}

static int list_snapshot_ids(int snapshots, const struct paths *names, struct paths *ids)
{
    for (size_t i = 0; i < names->count; i++) {
        struct persistent_id id;
        if (names->each[i][0] == '.')
            continue;
        CLEANUP_CLOSE int snapshot =
            path_beneath_open(snapshots, names->each[i], O_PATH | O_DIRECTORY, 0);
        int result = snapshot >= 0 ? persistent_id_read(snapshot, &id) : snapshot;
        if (result == 0)
            paths_add(ids, id.text);
        else if (result != -ENOTDIR && result != -ELOOP && result != -ENOENT)
            return result;
    }
    return 0;
}

struct record {
    int snapshots; // the folder that has it
    const char *name;
    struct persistent_id id, native_id; // of its directory
    char annex[PATH_MAX], mount[PATH_MAX];
    char of_directory[PERSISTENT_ID_BYTES]; // the last two names of `annex`
    const char *of_snapshot;
};

static bool is_id(const char *name)
{
    return strlen(name) == PERSISTENT_ID_BYTES - 1 && strchr(name, '/') == NULL;
}

static bool read_record(struct record *record)
{
    const char *folder = read_link(record->snapshots, record->name, record->annex)
                             ? strstr(record->annex, "/" ANNEX_FOLDER "/")
                             : NULL;
    const char *ids = folder != NULL ? folder + strlen("/" ANNEX_FOLDER "/") : "";
    if (strlen(ids) < PERSISTENT_ID_BYTES || ids[PERSISTENT_ID_BYTES - 1] != '/')
        return false;
    text_copy(record->mount, (size_t)(folder - record->annex) + 1, record->annex);
    text_copy(record->of_directory, sizeof(record->of_directory), ids);
    record->of_snapshot = ids + PERSISTENT_ID_BYTES;
    return is_id(record->of_directory) && is_id(record->of_snapshot);
}

static int open_folder(int parent, const char *name)
{
    return parent >= 0 ? path_beneath_open(parent, name, O_RDONLY | O_DIRECTORY, 0) : parent;
}

static int open_annex(const struct record *record)
{
    CLEANUP_CLOSE int top = open_volume(record->mount);
    CLEANUP_CLOSE int all = open_folder(top, ANNEX_FOLDER);
    CLEANUP_CLOSE int own = open_folder(all, record->of_directory);
    return open_folder(own, record->of_snapshot);
}

// `keeper` stays empty if there is none, or no annex.
static int read_keeper(const struct record *record, char keeper[PERSISTENT_ID_BYTES])
{
    CLEANUP_CLOSE int annex = open_annex(record);
    memset(keeper, 0, PERSISTENT_ID_BYTES);
    if (annex < 0)
        return annex == -ENOENT ? 0 : annex;
    return fgetxattr(annex, KEEPER, keeper, PERSISTENT_ID_BYTES - 1) >= 0 || errno == ENODATA
               ? 0
               : -errno;
}

// 1, -errno, or 0 for one that has come with a copy, or that a user has pointed elsewhere. One from
// before an adoption has the native ID. After a further adoption it has that of the previous copy,
// and is known by its keeper. A directory that has its native ID is not adopted, even if an
// interrupted adoption has left it as the keeper.
static int find_if_own(const struct record *record)
{
    char keeper[PERSISTENT_ID_BYTES];
    if (strcmp(record->of_directory, record->id.text) == 0 ||
        strcmp(record->of_directory, record->native_id.text) == 0)
        return 1;
    int result = read_keeper(record, keeper);
    bool is_adopted = strcmp(record->id.text, record->native_id.text) != 0;
    return result != 0 ? result : is_adopted && strcmp(keeper, record->native_id.text) == 0;
}

// Other users cannot read the native ID, and cannot open an annex either.
static int read_ids(int directory, struct record *record)
{
    int result = persistent_id_read(directory, &record->id);
    record->native_id = record->id;
    return result == 0 && geteuid() == 0 ? persistent_id_read_native(directory, &record->native_id)
                                         : result;
}

// Its own records, and those of its snapshots' annexes. Until `visit` returns other than 0.
static int visit_records(int directory, unsigned choice,
                         int (*visit)(const struct record *record, void *context), void *context)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    CLEANUP_PATHS struct paths in_use = {.count = 0};
    CLEANUP_CLOSE int snapshots =
        path_beneath_open(directory, SNAPSHOTS, O_RDONLY | O_DIRECTORY, 0);
    struct record record = {.snapshots = snapshots};
    int result = snapshots >= 0 ? list(snapshots, &names) : 0;
    for (size_t i = 0; i < names.count && result == 0; i++) {
        record.name = names.each[i];
        if (!is_record(record.name))
            continue;
        if (*record.id.text == '\0' && (result = read_ids(directory, &record)) == 0)
            result = list_snapshot_ids(snapshots, &names, &in_use);
        if (result != 0 || !read_record(&record))
            continue;
        bool is_in_use = paths_have(&in_use, record.of_snapshot);
        if ((choice & (is_in_use ? ANNEX_IN_USE : ANNEX_ORPHANED)) != 0 &&
            (is_in_use || find_if_own(&record) > 0))
            result = visit(&record, context);
    }
    return result;
}

static int stop(const struct record *record, void *context)
{
    (void)record;
    (void)context;
    return 1;
}

bool annex_is_needed(int directory)
{
    return visit_records(directory, ANNEX_IN_USE, stop, NULL) != 0;
}

static int add_path(const struct record *record, void *annexes)
{
    paths_add(annexes, record->annex);
    return 0;
}

int annex_list_recorded(int directory, struct paths *annexes)
{
    return visit_records(directory, ANNEX_ALL, add_path, annexes);
}

bool annex_is_on(int directory, const char *mount)
{
    CLEANUP_PATHS struct paths annexes = {.count = 0};
    TEXT(folder, PATH_MAX);
    text_add(&folder, "%s/" ANNEX_FOLDER, mount);
    annex_list_recorded(directory, &annexes);
    for (size_t i = 0; i < annexes.count; i++) {
        if (path_is_below(annexes.each[i], folder.bytes) && access(annexes.each[i], F_OK) == 0)
            return true;
    }
    return false;
}

// --- the keeper ----------------------------------------------------------------------------------

static bool links_to_unmounted(int snapshot, const struct paths *volumes, char mount[PATH_MAX])
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    list(snapshot, &names);
    for (size_t i = 0; i < names.count; i++) {
        char *folder =
            read_link(snapshot, names.each[i], mount) ? strstr(mount, "/" ANNEX_FOLDER "/") : NULL;
        if (folder == NULL)
            continue;
        *folder = '\0';
        if (!paths_have(volumes, mount))
            return true;
    }
    return false;
}

bool annex_find_unmounted(int directory, char mount[PATH_MAX])
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    CLEANUP_CLOSE int snapshots = open_folder(directory, SNAPSHOTS);
    if (!annex_is_used(directory) || list(snapshots, &names) != 0)
        return false;
    mount_type_list_volumes(&volumes);
    for (size_t i = 0; i < names.count; i++) {
        CLEANUP_CLOSE int snapshot =
            names.each[i][0] != '.' ? open_folder(snapshots, names.each[i]) : -1;
        if (snapshot >= 0 && links_to_unmounted(snapshot, &volumes, mount))
            return true;
    }
    return false;
}

static int set_keeper(int annex, const char *keeper)
{
    return fsetxattr(annex, KEEPER, keeper, strlen(keeper), 0) == 0 && fsync(annex) == 0 ? 0
                                                                                         : -errno;
}

static int keep(const struct record *record, void *context)
{
    char before[PERSISTENT_ID_BYTES];
    (void)context;
    CLEANUP_CLOSE int annex = open_annex(record);
    if (annex < 0)
        return annex == -ENOENT || annex == -ENODEV ? 0 : annex;
    int result = read_keeper(record, before);
    if (result != 0)
        return result;
    if (strcmp(before, record->native_id.text) != 0 &&
        fsetxattr(annex, LAST_KEEPER, before, strlen(before), 0) != 0)
        return -errno;
    return set_keeper(annex, record->native_id.text);
}

int annex_keep_all(int directory)
{
    return visit_records(directory, ANNEX_ALL, keep, NULL);
}

static int give_back(const struct record *record, void *context)
{
    char keeper[PERSISTENT_ID_BYTES], before[PERSISTENT_ID_BYTES] = "";
    (void)context;
    int result = read_keeper(record, keeper);
    if (result != 0 || strcmp(keeper, record->native_id.text) != 0)
        return result == -ENODEV ? 0 : result;
    CLEANUP_CLOSE int annex = open_annex(record);
    if (annex < 0)
        return annex;
    return fgetxattr(annex, LAST_KEEPER, before, sizeof(before) - 1) >= 0 || errno == ENODATA
               ? set_keeper(annex, before)
               : -errno;
}

int annex_give_all_back(int directory)
{
    return visit_records(directory, ANNEX_ALL, give_back, NULL);
}

// 1 if another directory keeps the annex, 0 or -errno.
static int has_other_keeper(const struct record *record)
{
    char keeper[PERSISTENT_ID_BYTES];
    int result = read_keeper(record, keeper);
    return result != 0 ? result : *keeper != '\0' && strcmp(keeper, record->native_id.text) != 0;
}

// --- removing ------------------------------------------------------------------------------------

static int remove_annex(const struct record *record)
{
    CLEANUP_CLOSE int top = open_volume(record->mount);
    CLEANUP_CLOSE int all = open_folder(top, ANNEX_FOLDER);
    CLEANUP_CLOSE int own = open_folder(all, record->of_directory);
    if (own < 0)
        return own == -ENOENT ? 0 : own;
    int result = has_other_keeper(record);
    if (result == 0)
        result = path_beneath_remove_tree(own, record->of_snapshot, record->of_snapshot);
    if (result != 0)
        return result > 0 ? 0 : result;
    bool was_last = unlinkat(all, record->of_directory, AT_REMOVEDIR) == 0;
    return (was_last || errno == ENOTEMPTY || errno == ENOENT) && fsync(was_last ? all : own) == 0
               ? 0
               : -errno;
}

static int pass_on(const struct record *record, void *heir)
{
    return write_record(*(int *)heir, record->name, record->annex);
}

// The annex is still that of the original, which has the same IDs (rule 150).
static bool is_on_unadopted_copy(int snapshots)
{
    CLEANUP_PATHS struct paths volume = {.count = 0};
    struct mount_health health = {.is_unadopted = false};
    char path[PATH_MAX];
    if (path_of_found(snapshots, path) == 0)
        mount_type_find_volume(path, &volume);
    if (volume.count > 0)
        mount_health_read(volume.each[0], &health);
    return health.is_unadopted;
}

// `heir` may be NULL.
static int remove_recorded(const struct record *record, void *heir)
{
    if (is_on_unadopted_copy(record->snapshots))
        return heir != NULL ? pass_on(record, heir) : 0;
    int result = find_if_own(record);
    if (result == 0) // an adoption has reached the snapshot, and may never be completed
        return 0;
    if (result > 0)
        result = remove_annex(record);
    if (result == 0)
        unlinkat(record->snapshots, record->name, 0);
    else if (heir != NULL)
        return pass_on(record, heir);
    return result == -ENODEV ? 0 : result;
}

int annex_remove(int directory, unsigned choice)
{
    return visit_records(directory, choice, remove_recorded, NULL);
}

static bool is_lock_of(int directory, int lock)
{
    struct stat held, own;
    CLEANUP_CLOSE int file = path_beneath_open(directory, SNAPSHOTS "/.lock", O_PATH, 0);
    return file >= 0 && fstat(file, &own) == 0 && fstat(lock, &held) == 0 &&
           own.st_dev == held.st_dev && own.st_ino == held.st_ino;
}

int annex_remove_orphans(int directory, int lock, int heir)
{
    if (is_lock_of(directory, lock))
        return visit_records(directory, ANNEX_ORPHANED, remove_recorded, heir >= 0 ? &heir : NULL);
    return heir >= 0 ? visit_records(directory, ANNEX_ORPHANED, pass_on, &heir) : -ENOLCK;
}
