// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/places/place.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/places/place_restic.h"
#include "hypervisor/manage/places/place_trial.h"

#define HOST_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

enum { ANSWER_S = 10, MS_PER_S = 1000 };

const char *const place_kind_names[PLACE_KINDS] = {"backup", "datastore", "vmfs", "site", "restic"};

const struct layout place_layout = LAYOUT(
    struct place, LAYOUT_MEMBER(struct place, kind, LAYOUT_TEXT, .is_required = true),
    LAYOUT_MEMBER(struct place, path, LAYOUT_TEXT), LAYOUT_MEMBER(struct place, id, LAYOUT_TEXT),
    LAYOUT_MEMBER(struct place, append_only, LAYOUT_FLAG),
    LAYOUT_MEMBER(struct place, hosts, LAYOUT_TEXTS),
    LAYOUT_MEMBER(struct place, user, LAYOUT_TEXT),
    LAYOUT_MEMBER(struct place, ssh_config, LAYOUT_TEXT),
    LAYOUT_MEMBER(struct place, key, LAYOUT_TEXT),
    LAYOUT_MEMBER(struct place, access_key, LAYOUT_TEXT),
    LAYOUT_MEMBER(struct place, secret_key, LAYOUT_TEXT),
    LAYOUT_MEMBER(struct place, region, LAYOUT_TEXT),
    LAYOUT_MEMBER(struct place, ca_file, LAYOUT_TEXT));

void place_make_id(char id[PLACE_ID_BYTES])
{
    uint64_t number;
    CHECK(TEMP_FAILURE_RETRY(getrandom(&number, sizeof(number), 0)) == sizeof(number));
    (void)snprintf(id, PLACE_ID_BYTES, "%016" PRIx64, number);
}

enum place_kind place_kind_of(const struct place *place)
{
    enum place_kind kind = PLACE_BACKUP;
    while (kind < PLACE_KINDS && strcmp(place_kind_names[kind], place->kind) != 0)
        kind++;
    return kind;
}

void place_release(struct place *place)
{
    layout_release(&place_layout, place);
}

static bool load(struct record *record, struct place *place, const char *name, struct text *why)
{
    if (!record_load(record, &place_records, name, why) ||
        !record_decode(record, &place_layout, place, why))
        return false;
    text_copy(place->name, sizeof(place->name), name);
    text_copy(place->volume, sizeof(place->volume), record->volume);
    return true;
}

bool place_read(struct place *place, const char *name, struct text *why)
{
    RECORD(record);
    return load(&record, place, name, why);
}

bool place_load(struct place *place, const char *name, enum place_kind kind, struct text *why)
{
    RECORD(record);
    if (!load(&record, place, name, why))
        return false;
    enum place_kind found = place_kind_of(place);
    if (found == kind || (kind == PLACE_DATASTORE && found == PLACE_VMFS) ||
        (kind == PLACE_BACKUP && found == PLACE_RESTIC))
        return kind == PLACE_DATASTORE || record_check_original(&record, why);
    text_fail(why, CODE_NO_PLACE, "the place %s is of the kind %s, not %s", name, place->kind,
              place_kind_names[kind]);
    return false;
}

void place_add_address(const struct place *place, struct text *address)
{
    size_t count = place->hosts.count;
    if (place->user[0] != '\0')
        text_add(address, "%s@", place->user);
    for (size_t i = 0; i < count; i++)
        text_add(address, "%s%s", place->hosts.each[i], i + 1 < count ? "," : ":");
    text_add(address, "%s", place->path);
}

static bool resolve(const char *path, char resolved[PATH_MAX], struct text *why)
{
    int result = path_named_resolve(path, R_OK, resolved);
    if (result != 0)
        text_fail(why, code_of_errno(result), "%s: %s", path, path_beneath_error_text(result));
    return result == 0;
}

static bool open_directory(const char *path, struct json_folder *folder, struct text *why)
{
    json_folder_close(folder);
    if (!resolve(path, folder->path, why))
        return false;
    folder->descriptor = path_named_open(folder->path, O_RDONLY | O_DIRECTORY, 0);
    return folder->descriptor >= 0 || json_folder_fail(folder, "", why);
}

// --- backups -------------------------------------------------------------------------------------

// `id` is NULL for any.
static bool open_marked(const char *path, const char *id, struct json_folder *folder,
                        struct text *why)
{
    CLEANUP_JSON struct json_object *mark = NULL;
    if (!open_directory(path, folder, why) || !json_folder_load(folder, PLACE_MARK, &mark, why))
        return false;
    if (mark == NULL)
        text_fail(why, CODE_PLACE, "%s is not mounted on this host: it has no file " PLACE_MARK,
                  path);
    else if (id != NULL && strcmp(json_text(mark, "id"), id) != 0)
        text_fail(why, CODE_PLACE,
                  "%s is not the file system that was registered: its " PLACE_MARK " differs",
                  path);
    else
        return true;
    return false;
}

bool place_open_directory(const char *path, struct json_folder *folder, struct text *why)
{
    return open_marked(path, NULL, folder, why);
}

// A mount whose server is dead blocks whoever touches it. A child tries it first, and has no file
// of ours that would keep a lock held or a volume busy.
bool place_check_answers(const char *path, struct text *why)
{
    static const struct child_options alone = {.input = CHILD_NOTHING,
                                               .output = CHILD_NOTHING,
                                               .errors = CHILD_NOTHING,
                                               .directory = "/",
                                               .closes_files = true};
    struct child probe;
    int result = child_fork(&probe, &alone);
    if (result == 0 && probe.pid == 0) {
        JSON_FOLDER(folder);
        _exit(!open_marked(path, NULL, &folder, why));
    }
    bool has_answered = result == 0 && child_wait(&probe, ANSWER_S * MS_PER_S);
    child_abandon(&probe);
    if (result != 0)
        text_fail(why, CODE_HOST_RESOURCES, "cannot start a process: %s", strerror(-result));
    else if (!has_answered)
        text_fail(why, CODE_PLACE, "%s has not answered on this host for %d seconds", path,
                  ANSWER_S);
    return has_answered;
}

bool place_open_backups(const struct place *place, struct json_folder *folder, struct text *why)
{
    return place_check_answers(place->path, why) &&
           open_marked(place->path, place->id, folder, why);
}

static bool is_on_root(const char *path)
{
    struct statx own, root;
    return statx(AT_FDCWD, path, 0, STATX_MNT_ID, &own) == 0 &&
           statx(AT_FDCWD, "/", 0, STATX_MNT_ID, &root) == 0 && own.stx_mnt_id == root.stx_mnt_id;
}

bool place_check_apart(const char *path, struct text *why)
{
    const char *problem =
        !mount_type_is_foreign(path)
            ? "is on a lunfs volume; backups need another file system, such as an NFS share"
        : is_on_root(path)
            ? "is on this host's root file system; mount the file system for the backups first"
            : NULL;
    if (problem != NULL)
        text_fail(why, CODE_PLACE, "%s %s", path, problem);
    return problem == NULL;
}

static bool mark_backups(const struct json_folder *folder, const struct place_wish *wish,
                         struct place *place, struct text *why)
{
    CLEANUP_JSON struct json_object *mark = NULL;
    char id[PLACE_ID_BYTES];
    if (!place_check_apart(folder->path, why) ||
        !json_folder_load(folder, PLACE_MARK, &mark, why) ||
        !place_try_directory(folder, !wish->is_append_only, mark != NULL ? wish->warn : NULL, why))
        return false;
    if (mark == NULL) {
        mark = json_folder_new_value();
        place_make_id(id);
        json_add_text(mark, "id", id);
        if (!json_folder_add(folder, PLACE_MARK, mark, why))
            return false;
    }
    if (strlen(json_text(mark, "id")) != PLACE_ID_BYTES - 1) {
        text_fail(why, CODE_FILE, "%s/" PLACE_MARK " is damaged", folder->path);
        return false;
    }
    text_copy(place->id, sizeof(place->id), json_text(mark, "id"));
    return true;
}

// --- datastores ----------------------------------------------------------------------------------

bool place_resolve(const struct place *datastore, const char *below, char path[PATH_MAX],
                   struct text *why)
{
    const char *top = datastore->path;
    TEXT(whole, 2 * PATH_MAX);
    TEXT(parts, PATH_MAX + 3);
    text_add(&whole, "%s/%s", top, below);
    text_add(&parts, "/%s/", below);
    // By its text first, so that the error says nothing about files elsewhere.
    if (strstr(parts.bytes, "/../") == NULL) {
        if (!resolve(whole.bytes, path, why))
            return false;
        if (path_is_within(path, top))
            return true;
    }
    text_fail(why, CODE_PLACE, "%s leads out of the place %s", below, datastore->name);
    return false;
}

// A device keeps its link, because the kernel's name differs between hosts and boots.
static bool define_vmfs(struct place *place, const char *device, struct text *why)
{
    char resolved[PATH_MAX];
    struct stat status;
    if (!resolve(device, resolved, why))
        return false;
    if (stat(resolved, &status) != 0 || !(S_ISBLK(status.st_mode) || S_ISREG(status.st_mode))) {
        text_fail(why, CODE_PLACE, "%s is neither a block device nor an image of one", device);
        return false;
    }
    text_copy(place->path, sizeof(place->path), path_is_below(device, "/dev") ? device : resolved);
    return true;
}

// --- sites ---------------------------------------------------------------------------------------

// A name must not look like an option of ssh.
static bool take_name(const char **rest, const char *ends, char name[NAME_MAX + 1])
{
    size_t length = strspn(*rest, HOST_CHARACTERS);
    if (length == 0 || length > NAME_MAX || **rest == '-' || (*rest)[length] == '\0' ||
        strchr(ends, (*rest)[length]) == NULL)
        return false;
    text_copy(name, length + 1, *rest);
    *rest += length + 1;
    return true;
}

static bool define_site(struct place *place, const char *address, const char *ssh_config,
                        struct text *why)
{
    char name[NAME_MAX + 1], path[PATH_MAX];
    const char *rest = address;
    if (take_name(&rest, "@", name))
        text_copy(place->user, sizeof(place->user), name);
    while (take_name(&rest, ",:", name)) {
        paths_add(&place->hosts, name);
        if (rest[-1] == ':')
            break;
    }
    if (place->hosts.count == 0 || rest[-1] != ':' || rest[0] != '/' ||
        rest[strspn(rest, "/")] == '\0' || strlen(rest) >= PATH_MAX) {
        text_fail(why, CODE_SETTING,
                  "invalid site '%.200s': expected [USER@]HOST[,HOST...]:/DIRECTORY", address);
        return false;
    }
    text_copy(path, sizeof(path), rest);
    for (size_t end = strlen(path); path[end - 1] == '/';)
        path[--end] = '\0';
    text_copy(place->path, sizeof(place->path), path);
    if (ssh_config != NULL && !resolve(ssh_config, path, why))
        return false;
    text_copy(place->ssh_config, sizeof(place->ssh_config), ssh_config != NULL ? path : "");
    return true;
}

static bool define(struct place *place, const struct place_wish *wish, struct text *why)
{
    enum place_kind kind = wish->kind;
    const char *where = wish->where;
    JSON_FOLDER(folder);
    text_copy(place->kind, sizeof(place->kind), place_kind_names[kind]);
    place->append_only = wish->is_append_only;
    if (kind == PLACE_SITE)
        return define_site(place, where, wish->ssh_config, why);
    if (kind == PLACE_RESTIC)
        return place_restic_define(place, wish, why);
    if (kind == PLACE_VMFS)
        return define_vmfs(place, where, why);
    if (!open_directory(where, &folder, why))
        return false;
    if (strcmp(folder.path, "/") == 0) {
        text_fail(why, CODE_PLACE, "the root directory cannot be a place");
        return false;
    }
    text_copy(place->path, sizeof(place->path), folder.path);
    return kind != PLACE_BACKUP || mark_backups(&folder, wish, place, why);
}

// The trial can take minutes, so it runs without the lock of all places.
bool place_add(const char *name, const struct place_wish *wish, struct text *why)
{
    RECORD(record);
    PLACE(place);
    if (!record_take(&record, &place_records, name, true, why))
        return false;
    place.stored = json_object_get(record.value); // so that other kinds' members are left out
    record_close(&record);
    return define(&place, wish, why) && record_take(&record, &place_records, name, true, why) &&
           record_store(&record, &place_layout, &place, why);
}

bool place_set_append_only(const char *name, bool is_append_only, struct text *why)
{
    RECORD(record);
    PLACE(place);
    if (!record_take(&record, &place_records, name, false, why) ||
        !record_decode(&record, &place_layout, &place, why))
        return false;
    if (place_kind_of(&place) != PLACE_BACKUP && place_kind_of(&place) != PLACE_RESTIC) {
        text_fail(why, CODE_NO_PLACE, "the place %s is of the kind %s, and holds no backups", name,
                  place.kind);
        return false;
    }
    place.append_only = is_append_only;
    return record_store(&record, &place_layout, &place, why);
}
