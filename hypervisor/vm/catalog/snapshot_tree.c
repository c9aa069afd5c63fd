// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/catalog/snapshot_tree.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/persistent_id.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/vm_labels.h"

enum { VERSION = 1 };

// The names of the snapshots that exist, by ID. NULL with errno, also if their times of birth
// are not known: every ID would seem to be new.
static struct json_object *find_names(const struct vm *vm)
{
    int folder = vm_open(vm, MACHINE_SNAPSHOTS, O_RDONLY | O_DIRECTORY, 0);
    DIR *directory = folder >= 0 ? fdopendir(folder) : NULL;
    if (directory == NULL)
        return folder == -ENOENT ? json_object_new_object() : NULL;
    CLEANUP_JSON struct json_object *names = json_object_new_object();
    int error = 0;
    for (const struct dirent *entry; error == 0 && (entry = readdir(directory)) != NULL;) {
        struct file_identity identity = {.inode = 0};
        TEXT(id, FILE_IDENTITY_TEXT_BYTES);
        CLEANUP_CLOSE int snapshot =
            snapshot_is_name(entry->d_name)
                ? path_beneath_open(folder, entry->d_name, O_PATH | O_DIRECTORY, 0)
                : -1;
        if (snapshot < 0 && snapshot != -EIO)
            continue;
        error = snapshot < 0 ? EIO : -persistent_id_read_first(snapshot, &identity);
        if (error == 0 && !file_identity_has_birth(&identity))
            error = EOPNOTSUPP;
        file_identity_to_text(&identity, &id);
        json_add_text(names, id.bytes, entry->d_name);
    }
    closedir(directory);
    errno = error;
    return error == 0 ? json_object_get(names) : NULL;
}

// `id` or its nearest ancestor that exists, or NULL. A file that was edited may have a cycle.
static const char *find_existing(struct json_object *entries, struct json_object *names,
                                 const char *id)
{
    for (int steps = json_object_object_length(entries); id != NULL && steps >= 0; steps--) {
        if (json_string(names, id) != NULL)
            return id;
        id = json_string(json_object_object_get(entries, id), "parent");
    }
    return NULL;
}

// The record as it was when the snapshot was taken. One that is damaged cannot be repaired there,
// and only leaves the parent unknown.
static bool read_own(const struct vm *vm, const char *snapshot, struct json_object **own,
                     struct text *why)
{
    CLEANUP_CLOSE int file = snapshot_open(vm, snapshot, VM_SNAPSHOT_TREE, O_RDONLY);
    int result = json_record_read(file, VM_RECORD_BYTES_MAX, own);
    if (result == -EIO)
        text_fail(why, code_of_errno(EIO),
                  "%s: cannot read " VM_SNAPSHOT_TREE " of the snapshot %s: %s", vm->directory,
                  snapshot, path_beneath_error_text(result));
    return result != -EIO;
}

// A record with exactly the snapshots in `names`; the caller's, or NULL. `stored` may be NULL.
static struct json_object *follow(const struct vm *vm, struct json_object *stored,
                                  struct json_object *names, struct text *why)
{
    struct json_object *found = json_object_object_get(stored, "snapshots");
    CLEANUP_JSON struct json_object *known = json_object_is_type(found, json_type_object)
                                                 ? json_object_get(found)
                                                 : json_object_new_object();
    CLEANUP_JSON struct json_object *record = json_object_new_object();
    json_add_number(record, "version", VERSION);
    json_add_text(record, "current", find_existing(known, names, json_string(stored, "current")));
    struct json_object *entries = json_add_object(record, "snapshots");
    json_object_object_foreach(names, id, name)
    {
        struct json_object *before = json_object_object_get(known, id);
        CLEANUP_JSON struct json_object *own = NULL;
        if (before == NULL && !read_own(vm, json_object_get_string(name), &own, why))
            return NULL;
        const char *parent =
            before != NULL ? json_string(before, "parent") : json_string(own, "current");
        struct json_object *entry = json_add_object(entries, id);
        json_add_text(entry, "parent", find_existing(known, names, parent));
        json_add_text(entry, "description", json_text(before, "description"));
    }
    return json_object_get(record);
}

// NULL if there is no such snapshot.
static const char *find_id(struct json_object *names, const char *wanted)
{
    json_object_object_foreach(names, id, name)
    {
        if (strcmp(json_object_get_string(name), wanted) == 0)
            return id;
    }
    return NULL;
}

static struct json_object *entry_of(struct json_object *record, const char *id)
{
    return json_object_object_get(json_object_object_get(record, "snapshots"),
                                  id != NULL ? id : "");
}

bool snapshot_tree_annotate(const struct vm *vm, struct json_object *rows, struct text *why)
{
    CLEANUP_JSON struct json_object *stored = NULL;
    if (!vm_read_record(vm, VM_SNAPSHOT_TREE, &stored, why))
        return false;
    CLEANUP_JSON struct json_object *names = find_names(vm);
    CLEANUP_JSON struct json_object *record = names != NULL ? follow(vm, stored, names, why) : NULL;
    if (names != NULL && record == NULL)
        return false;
    for (size_t i = 0; i < json_length(rows); i++) {
        struct json_object *row = json_at(rows, i);
        const char *id = names != NULL ? find_id(names, json_text(row, "name")) : NULL;
        json_add_text(row, "description", json_text(entry_of(record, id), "description"));
        json_add_text(row, "parent", json_string(names, json_text(entry_of(record, id), "parent")));
        json_add_flag(row, "current", id != NULL && strcmp(id, json_text(record, "current")) == 0);
    }
    return true;
}

bool snapshot_tree_update(const struct vm *vm, const struct snapshot_note *note, struct text *why)
{
    CLEANUP_CLOSE int lock = vm_labels_lock(vm, why);
    CLEANUP_JSON struct json_object *stored = NULL;
    if (lock < 0 || !vm_read_record(vm, VM_SNAPSHOT_TREE, &stored, why))
        return false;
    CLEANUP_JSON struct json_object *names = find_names(vm);
    int error = errno;
    if (names == NULL || json_number(stored, "version") > VERSION) {
        text_fail(why, names == NULL ? code_of_errno(error) : CODE_OTHER_RELEASE,
                  "%s/" VM_SNAPSHOT_TREE ": %s", vm->directory,
                  names == NULL ? path_beneath_error_text(-error)
                                : "a later release has written it");
        return false;
    }
    CLEANUP_JSON struct json_object *record = follow(vm, stored, names, why);
    if (record == NULL)
        return false;
    const char *id = note->name != NULL ? find_id(names, note->name) : NULL;
    if (note->name != NULL && id == NULL) {
        text_fail(why, CODE_NO_SNAPSHOT, "%s has no snapshot %s", vm->name, note->name);
        return false;
    }
    if (id != NULL && note->description != NULL)
        json_add_text(entry_of(record, id), "description", note->description);
    if (note->is_current)
        json_add_text(record, "current", id);
    return json_object_equal(record, stored) || vm_write_record(vm, VM_SNAPSHOT_TREE, record, why);
}
