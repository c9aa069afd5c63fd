// SPDX-License-Identifier: Apache-2.0
#include "fs/replicate/replicated.h"

#include <errno.h>
#include <fcntl.h>
#include <openssl/sha.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/draft.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/protocol/control_client.h"
#include "fs/replicate/states.h"
#include "fs/trees/tool_clone_tree.h"
#include "fs/trees/tool_locate.h"
#include "fs/trees/tool_path.h"

#define RECORD     "record.json"
#define RECORD_NEW "record.new"
#define LOCK       "lock"
#define YIELD      "yield"
#define RESERVE    "reserve"

enum { RECORD_VERSION = 1, CHOICE_TRIES = 5 };

void replicated_init(struct replicated *replicated, struct text *why)
{
    *replicated = (struct replicated){.directory.fd = -1,
                                      .snapshots.fd = -1,
                                      .top.fd = -1,
                                      .records.fd = -1,
                                      .control.fd = -1,
                                      .lock = -1,
                                      .why = why};
}

void replicated_deinit(struct replicated *replicated)
{
    cleanup_close_descriptor(&replicated->lock);
    json_object_put(replicated->record);
    tool_tree_close(&replicated->control);
    tool_tree_close(&replicated->records);
    tool_tree_close(&replicated->top);
    tool_tree_close(&replicated->snapshots);
    tool_tree_close(&replicated->directory);
}

bool replicated_refuse(const struct replicated *replicated, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    text_add(replicated->why, "%s: ", replicated->path);
    text_add_arguments(replicated->why, format, arguments);
    va_end(arguments);
    return false;
}

// True also if there is none and `mode` is 0; with another mode it is created.
static bool enter(const struct tool_directory *parent, const char *name, mode_t mode,
                  struct tool_directory *child, struct text *why)
{
    struct stat status;
    if (child->fd >= 0 || parent->fd < 0)
        return true;
    if (fstatat(parent->fd, name, &status, AT_SYMLINK_NOFOLLOW) != 0 && errno == ENOENT) {
        if (mode == 0)
            return true;
        if (mkdirat(parent->fd, name, mode) != 0 && errno != EEXIST)
            return tool_tree_fail(why, parent, name, "cannot create the directory");
    }
    return tool_tree_enter(parent, name, child, why);
}

static bool enter_records(const struct tool_directory *top, mode_t mode,
                          struct tool_directory *records, struct text *why)
{
    return enter(top, REPLICATED_RECORDS, mode, records, why) &&
           (records->fd < 0 || path_is_root_only(&records->status) ||
            tool_tree_refuse(why, records, NULL, "only root may own and change this directory"));
}

static bool ask_home(const struct tool_target *volume, struct replicated_home *home,
                     struct text *why)
{
    CLEANUP_JSON struct json_object *info = NULL;
    TEXT(cause, 512);
    if (control_client_call(volume->socket, "info", NULL, &info, &cause) != 0) {
        text_add(why, "%s: its daemon does not answer: %s", volume->name, cause.bytes);
        return false;
    }
    text_copy(home->uuid, sizeof(home->uuid), json_text(info, "uuid"));
    home->is_copy = json_flag(info, "is_copy");
    home->is_unadopted = json_flag(info, "is_unadopted");
    return true;
}

static void mark_if_copied(struct json_object *record, const struct replicated_home *home)
{
    const char *uuid = json_text(record, "volume");
    json_object_object_del(record, "copied");
    if (home->is_unadopted || (uuid[0] != '\0' ? strcmp(uuid, home->uuid) != 0 : home->is_copy))
        json_add_flag(record, "copied", true);
}

// An empty object if there is none.
static struct json_object *read_record(const struct tool_directory *control,
                                       const struct replicated_home *home, struct text *why)
{
    CLEANUP_CLOSE int file =
        control->fd < 0 ? -ENOENT : path_beneath_open(control->fd, RECORD, O_RDONLY, 0);
    if (file == -ENOENT)
        return json_object_new_object();
    if (file < 0) {
        tool_tree_fail(why, control, RECORD, "cannot open it");
        return NULL;
    }
    struct json_object *record = json_object_from_fd(file);
    if (json_object_is_type(record, json_type_object) &&
        json_number(record, "version") == RECORD_VERSION) {
        mark_if_copied(record, home);
        return record;
    }
    json_object_put(record);
    tool_tree_refuse(why, control, RECORD, "it is damaged, or from a newer release");
    return NULL;
}

static const char *relative_path(const struct replicated *replicated)
{
    return replicated->path + strlen(replicated->volume.name);
}

static bool load(struct replicated *replicated, bool creates)
{
    struct text *why = replicated->why;
    mode_t mode = creates ? 0700 : 0;
    if (!enter_records(&replicated->top, mode, &replicated->records, why) ||
        !enter(&replicated->records, replicated->key, mode, &replicated->control, why) ||
        !enter(&replicated->directory, TOOL_SNAPSHOTS, creates ? 0755 : 0, &replicated->snapshots,
               why))
        return false;
    json_object_put(replicated->record);
    replicated->record = read_record(&replicated->control, &replicated->home, why);
    return replicated->record != NULL;
}

// --- which record is the directory's -------------------------------------------------------------

static void make_key(const char *relative, char key[40])
{
    uint8_t digest[SHA256_DIGEST_LENGTH];
    struct text text;
    SHA256((const uint8_t *)relative, strlen(relative), digest);
    text_init(&text, key, 40);
    text_add_uuid(&text, digest);
}

// A record of an earlier release has no ID. If it has sent a state, a directory that was created
// after that one, and lacks it, is another.
static bool is_of_directory(struct json_object *record, int directory,
                            const struct persistent_id *id)
{
    struct persistent_id recorded;
    struct file_identity found;
    const char *state = json_text(record, "state");
    TEXT(snapshot, NAME_MAX + sizeof(TOOL_SNAPSHOTS) + 1);
    if (*id->text == '\0')
        return true;
    if (tool_locate_read(record, &recorded))
        return strcmp(recorded.first, id->first) == 0; // which a copy of the volume has too
    text_add(&snapshot, TOOL_SNAPSHOTS "/%s", state);
    return !state_name_is_valid(state) || faccessat(directory, snapshot.bytes, F_OK, 0) == 0 ||
           persistent_id_read_first(directory, &found) != 0 ||
           found.born.tv_sec < state_name_time(state);
}

static bool use_key(struct replicated *replicated, const char *key)
{
    tool_tree_close(&replicated->control);
    text_copy(replicated->key, sizeof(replicated->key), key);
    return load(replicated, false);
}

static bool has_own_record(const struct replicated *replicated)
{
    return is_of_directory(replicated->record, replicated->directory.fd, &replicated->id);
}

// The record under the hash of the path has been loaded. Another command may exchange two folders
// at any time, so a key is only a hint until its record has been read.
static bool choose_record(struct replicated *replicated)
{
    char key[40];
    bool is_free = json_object_object_length(replicated->record) == 0;
    if (*replicated->id.text == '\0' || (!is_free && has_own_record(replicated)))
        return true;
    for (int tries = 0; tries < CHOICE_TRIES; tries++) {
        CLEANUP_JSON struct json_object *records =
            replicated_list(replicated->volume.name, replicated->why);
        make_key(is_free ? relative_path(replicated) : replicated->id.first, key);
        for (size_t i = 0; i < json_length(records); i++) {
            if (strcmp(json_text(json_at(records, i), "first"), replicated->id.first) == 0)
                text_copy(key, sizeof(key), json_text(json_at(records, i), "key"));
        }
        if (records == NULL || !use_key(replicated, key))
            return false;
        if (has_own_record(replicated))
            return true;
        is_free = false;
    }
    return replicated_refuse(replicated, "the records of replication keep changing; try again");
}

// For a directory that is missing. An exchange may have put another one's record under its hash.
static bool choose_by_path(struct replicated *replicated)
{
    char key[40];
    const char *relative = relative_path(replicated);
    if (strcmp(json_text(replicated->record, "path"), relative) == 0)
        return true;
    bool is_free = json_object_object_length(replicated->record) == 0;
    CLEANUP_JSON struct json_object *records =
        replicated_list(replicated->volume.name, replicated->why);
    make_key(is_free ? relative : replicated->path, key);
    for (size_t i = 0; i < json_length(records); i++) {
        if (strcmp(json_text(json_at(records, i), "path"), relative) == 0)
            text_copy(key, sizeof(key), json_text(json_at(records, i), "key"));
    }
    return records != NULL && use_key(replicated, key);
}

// With the lock, the record can no longer become another directory's.
static bool load_locked(struct replicated *replicated)
{
    return load(replicated, true) &&
           (has_own_record(replicated) ||
            replicated_refuse(replicated,
                              "another directory's job has just moved here; try again"));
}

bool replicated_is_settled(const struct replicated *replicated)
{
    return replicated_is(replicated, ROLE_NONE) || replicated_is_copied(replicated->record) ||
           (strcmp(json_text(replicated->record, "id"), replicated->id.text) == 0 &&
            strcmp(json_text(replicated->record, "path"), relative_path(replicated)) == 0);
}

bool replicated_is_astray(struct json_object *listed)
{
    struct persistent_id id = {.text = ""};
    CLEANUP_CLOSE int directory = open(json_text(listed, "directory"), O_PATH | O_CLOEXEC);
    if (directory < 0)
        return errno == ENOENT;
    persistent_id_read(directory, &id);
    return !is_of_directory(listed, directory, &id);
}

// --- opening -------------------------------------------------------------------------------------

// `existing` is the directory or its parent.
static bool open_record(struct replicated *replicated, const char *existing)
{
    if (geteuid() != 0)
        return replicated_refuse(replicated, "only root can manage replication");
    if (!tool_target_of_file(existing, &replicated->volume, replicated->why))
        return false;
    size_t length = strlen(replicated->volume.name);
    if (strncmp(replicated->path, replicated->volume.name, length) != 0 ||
        replicated->path[length] != '/')
        return replicated_refuse(replicated, "specify a directory below the mount point");
    const char *relative = relative_path(replicated);
    TEXT(parts, PATH_MAX + 1);
    text_add(&parts, "%s/", relative);
    if (strstr(parts.bytes, "/" TOOL_SNAPSHOTS "/") != NULL ||
        strstr(parts.bytes, "/" REPLICATED_RECORDS "/") != NULL)
        return replicated_refuse(replicated, "the path contains a reserved name");
    make_key(relative, replicated->key);
    return ask_home(&replicated->volume, &replicated->home, replicated->why) &&
           tool_tree_open(replicated->volume.name, true, &replicated->top, replicated->why) &&
           load(replicated, false);
}

bool replicated_open(struct replicated *replicated, const char *path)
{
    if (!tool_tree_open(path, true, &replicated->directory, replicated->why))
        return false;
    if (realpath(tool_path_of_fd(replicated->directory.fd).bytes, replicated->path) == NULL)
        return tool_tree_fail(replicated->why, &replicated->directory, NULL, "cannot resolve it");
    replicated->directory.name = replicated->path;
    errno = -persistent_id_read(replicated->directory.fd, &replicated->id);
    if (errno != 0 && errno != EOPNOTSUPP)
        return tool_tree_fail(replicated->why, &replicated->directory, NULL, "cannot read its ID");
    return tool_claims_find(&replicated->directory, &replicated->claims, replicated->why) &&
           open_record(replicated, replicated->path) && choose_record(replicated);
}

bool replicated_open_listed(struct replicated *replicated, const char *mount,
                            struct json_object *listed)
{
    text_copy(replicated->path, sizeof(replicated->path), json_text(listed, "directory"));
    if (!open_record(replicated, mount) || !use_key(replicated, json_text(listed, "key")))
        return false;
    return strcmp(json_text(replicated->record, "family"), json_text(listed, "family")) == 0 ||
           replicated_refuse(replicated, "another command has just changed its job; try again");
}

bool replicated_is_missing(const char *path)
{
    return faccessat(AT_FDCWD, path, F_OK, AT_SYMLINK_NOFOLLOW) != 0 && errno == ENOENT;
}

bool replicated_open_missing(struct replicated *replicated, const char *path)
{
    char head[PATH_MAX], existing[PATH_MAX];
    struct text joined;
    size_t length = strlen(path);
    while (length > 1 && path[length - 1] == '/')
        length--;
    size_t split = length < PATH_MAX ? length : 0;
    do {
        while (split > 0 && path[split - 1] == '/')
            split--;
        while (split > 0 && path[split - 1] != '/')
            split--;
        text_copy(head, split > 0 ? split + 1 : 2, split > 0 ? path : ".");
    } while (split > 0 && replicated_is_missing(head));
    if (realpath(head, existing) == NULL) {
        text_add(replicated->why, "%s: %s", head, strerror(errno));
        return false;
    }
    text_init(&joined, replicated->path, sizeof(replicated->path));
    text_add(&joined, "%s/%.*s", existing, (int)(length - split), path + split);
    return joined.truncated ? replicated_refuse(replicated, "the path is too long")
                            : open_record(replicated, existing) && choose_by_path(replicated);
}

// A receiver whose link has died cannot tell that from a slow sender, and would keep the lock.
bool replicated_lock(struct replicated *replicated, unsigned timeout_s)
{
    const struct tool_directory *control = &replicated->control;
    struct tool_locks locks = {0};
    TEXT(ignored, 1); // the last attempt gives the cause
    if (!load(replicated, true))
        return false;
    replicated->lock = tool_lock_take(&locks, control, LOCK, &ignored);
    for (unsigned waited_s = 0; replicated->lock < 0 && waited_s < timeout_s; waited_s++) {
        CLEANUP_CLOSE int request = openat(control->fd, YIELD, O_CREAT | O_CLOEXEC, 0600);
        (void)request;
        locks.timeout_s = 1;
        replicated->lock = tool_lock_take(&locks, control, LOCK, &ignored);
    }
    if (replicated->lock < 0) {
        locks.timeout_s = 0;
        TEXT(cause, TOOL_TREE_WHY_BYTES);
        replicated->lock = tool_lock_take(&locks, control, LOCK, &cause);
        if (replicated->lock < 0)
            return replicated_refuse(replicated, "another transfer may be running (%s)",
                                     cause.bytes);
    }
    unlinkat(control->fd, YIELD, 0);
    return load_locked(replicated);
}

bool replicated_try_lock(struct replicated *replicated, bool *is_for_others)
{
    *is_for_others = false;
    if (!load(replicated, true))
        return false;
    replicated->lock = tool_lock_try(&replicated->control, LOCK, replicated->why);
    *is_for_others = replicated->lock == -EAGAIN || replicated->lock == -EROFS;
    if (replicated->lock < 0)
        return false;
    unlinkat(replicated->control.fd, YIELD, 0);
    return load_locked(replicated);
}

bool replicated_holds_lock(const struct replicated *replicated)
{
    return tool_lock_check(replicated->lock, &replicated->control, LOCK, replicated->why);
}

bool replicated_should_yield(const struct replicated *replicated)
{
    return faccessat(replicated->control.fd, YIELD, F_OK, 0) == 0;
}

bool replicated_save(struct replicated *replicated)
{
    const struct tool_directory *control = &replicated->control;
    json_add_number(replicated->record, "version", RECORD_VERSION);
    const char *former = json_text(replicated->record, "path");
    if (*former != '\0' && strcmp(former, relative_path(replicated)) != 0) {
        json_add_text(replicated->record, "former_path", former);
        replicated_set(replicated, "attempt_time", NULL); // it may have missed its directory
    }
    json_add_text(replicated->record, "path", relative_path(replicated));
    if (!replicated_is_copied(replicated->record))
        json_add_text(replicated->record, "volume", replicated->home.uuid);
    if (!replicated_is_copied(replicated->record) && *replicated->id.text != '\0')
        tool_locate_write(replicated->record, &replicated->id);
    if (!replicated_holds_lock(replicated))
        return false;
    struct draft_content content = {.mode = 0600, .temporary = RECORD_NEW};
    content.bytes =
        json_record_encode(replicated->record, JSON_C_TO_STRING_PRETTY, &content.length);
    if (draft_replace(control->fd, RECORD, &content) != 0)
        return tool_tree_fail(replicated->why, control, RECORD, "cannot write it");
    return true;
}

void replicated_reserve(const struct replicated *replicated, uint64_t bytes)
{
    CLEANUP_CLOSE int file =
        path_beneath_open(replicated->control.fd, RESERVE,
                          bytes > 0 ? O_WRONLY | O_CREAT : O_WRONLY, bytes > 0 ? 0600 : 0);
    if (file >= 0)
        (void)!(bytes > 0 ? fallocate(file, 0, 0, (off_t)bytes) : ftruncate(file, 0));
}

bool replicated_forget(struct replicated *replicated)
{
    unlinkat(replicated->control.fd, RESERVE, 0);
    fremovexattr(replicated->control.fd, REPLICATED_CONTACT);
    return (unlinkat(replicated->control.fd, RECORD, 0) == 0 ||
            tool_tree_fail(replicated->why, &replicated->control, RECORD, "cannot remove it")) &&
           tool_tree_sync(&replicated->control, replicated->why);
}

const char *replicated_role(const struct replicated *replicated)
{
    const char *role = json_text(replicated->record, "role");
    return role[0] != '\0' ? role : ROLE_NONE;
}

bool replicated_is(const struct replicated *replicated, const char *role)
{
    return strcmp(replicated_role(replicated), role) == 0;
}

bool replicated_has_claims(const struct replicated *replicated)
{
    return replicated->claims != TOOL_CLAIMS_NONE || json_flag(replicated->record, "has_claims");
}

bool replicated_is_copied(struct json_object *record)
{
    return json_flag(record, "copied");
}

bool replicated_check_own(const struct replicated *replicated)
{
    return !(replicated->home.is_unadopted || replicated_is_copied(replicated->record)) ||
           replicated_refuse(replicated,
                             "this volume is a copy, and the replication belongs to the "
                             "original; %s",
                             replicated->home.is_unadopted
                                 ? "see `lunfs adopt --help`"
                                 : "`lunfs replicate remove` forgets it here");
}

void replicated_set(struct replicated *replicated, const char *name, const char *text)
{
    if (text != NULL)
        json_add_text(replicated->record, name, text);
    else
        json_object_object_del(replicated->record, name);
}

struct replicated_contact replicated_contact(const struct tool_directory *control)
{
    struct replicated_contact contact = {""};
    if (fgetxattr(control->fd, REPLICATED_CONTACT, contact.bytes, sizeof(contact.bytes) - 1) < 0 &&
        errno != ENODATA)
        return (struct replicated_contact){"unreadable"};
    return contact;
}

struct listing {
    struct json_object *list;
    struct replicated_home home;
};

// One damaged record must not stop the other jobs.
static bool list_one(void *context, const struct tool_directory *records, const char *name,
                     unsigned char type)
{
    const struct listing *listing = context;
    TOOL_DIRECTORY(control);
    TEXT(why, TOOL_TREE_WHY_BYTES);
    TEXT(path, 2 * PATH_MAX);
    if (type != DT_DIR)
        return true;
    CLEANUP_JSON struct json_object *record = tool_tree_enter(records, name, &control, &why)
                                                  ? read_record(&control, &listing->home, &why)
                                                  : NULL;
    if (record == NULL)
        tool_fail(TOOL_EXIT_OK, "warning: %s", why.bytes);
    if (record == NULL || json_object_object_length(record) == 0)
        return true;
    text_add(&path, "%s%s", records->parent->name, json_text(record, "path"));
    json_add_text(record, "directory", path.bytes);
    json_add_text(record, "key", name);
    json_add_text(record, "contact", replicated_contact(&control).bytes);
    json_object_array_add(listing->list, json_object_get(record));
    return true;
}

struct json_object *replicated_list(const char *mount, struct text *why)
{
    TOOL_DIRECTORY(top);
    TOOL_DIRECTORY(records);
    CLEANUP_JSON struct json_object *list = json_object_new_array();
    struct listing listing = {.list = list};
    struct tool_target volume;
    bool is_read = tool_tree_open(mount, true, &top, why) &&
                   enter_records(&top, 0, &records, why) &&
                   (records.fd < 0 || (tool_target_of_file(mount, &volume, why) &&
                                       ask_home(&volume, &listing.home, why) &&
                                       tool_tree_visit(&records, list_one, &listing, why)));
    return is_read ? json_object_get(list) : NULL;
}
