// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/catalog/vm_transfer.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/draft.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/space/full_volume.h"
#include "base/text.h"
#include "fs/protocol/annex/annex.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/vm.h"

#define FOLDER ".lunvm/transfers"

enum { VERSION = 1, FILE_BYTES = PERSISTENT_ID_BYTES + 8 };

static bool fail(const char *path, struct text *why)
{
    text_fail(why, code_of_errno(errno), "%s: %s", path, path_beneath_error_text(-errno));
    return false;
}

void vm_transfer_deinit(struct vm_transfer *transfer)
{
    json_object_put(transfer->names);
    json_object_put(transfer->removed);
    transfer->names = transfer->removed = NULL;
}

// --- the record ----------------------------------------------------------------------------------

// Root deletes what a record names, so it must not be one that a user has written.
static int open_folder(const char *volume, bool creates)
{
    struct stat status;
    int folder = path_named_open_folder(volume, FOLDER, creates);
    if (folder < 0 || (fstat(folder, &status) == 0 && path_is_root_only(&status)))
        return folder;
    close(folder);
    return -(errno = EPERM);
}

static bool name_beside(const char *path, const char *prefix, const char *rest, char name[PATH_MAX])
{
    struct text text;
    text_init(&text, name, PATH_MAX);
    text_add(&text, "%.*s/%s%s", (int)(strrchr(path, '/') - path), path, prefix, rest);
    return !text.truncated;
}

bool vm_transfer_init(struct vm_transfer *transfer, const char *volume, const char *id,
                      const char *source, const char *target, struct text *why)
{
    char token[PERSISTENT_ID_BYTES];
    *transfer = (struct vm_transfer){.names = json_object_new_object(),
                                     .removed = json_object_new_object()};
    persistent_id_make(token);
    text_copy(transfer->id, sizeof(transfer->id), id);
    text_copy(transfer->volume, PATH_MAX, volume);
    text_copy(transfer->source, PATH_MAX, source);
    text_copy(transfer->target, PATH_MAX, target);
    errno = ENAMETOOLONG;
    return (name_beside(target, ".arriving-", id, transfer->stage) &&
            name_beside(source, ".moved-", token, transfer->moved)) ||
           fail(target, why);
}

bool vm_transfer_save(const struct vm_transfer *transfer, struct text *why)
{
    CLEANUP_JSON struct json_object *record = json_object_new_object();
    struct draft_content content = {.mode = 0600, .temporary = NULL};
    TEXT(name, FILE_BYTES);
    text_add(&name, "%s.json", transfer->id);
    json_add_number(record, "version", VERSION);
    json_add_text(record, "source", transfer->source);
    json_add_text(record, "stage", transfer->stage);
    json_add_text(record, "target", transfer->target);
    json_add_text(record, "moved", transfer->moved);
    json_add_flag(record, "arrived", transfer->has_arrived);
    json_object_object_add(record, "names", json_object_get(transfer->names));
    json_object_object_add(record, "removed", json_object_get(transfer->removed));
    content.bytes = json_record_encode(record, JSON_C_TO_STRING_NOSLASHESCAPE, &content.length);
    CLEANUP_CLOSE int folder = open_folder(transfer->volume, true);
    return (folder >= 0 && full_volume_settle(folder, name.bytes, record,
                                              draft_replace(folder, name.bytes, &content)) == 0) ||
           fail(transfer->volume, why);
}

bool vm_transfer_load(struct vm_transfer *transfer, const char *volume, const char *id,
                      struct text *why)
{
    TEXT(name, FILE_BYTES);
    text_add(&name, "%s.json", id);
    CLEANUP_CLOSE int folder = open_folder(volume, false);
    CLEANUP_CLOSE int file = folder >= 0 ? path_beneath_open(folder, name.bytes, O_RDONLY, 0) : -1;
    if (file < 0)
        return fail(name.bytes, why);
    CLEANUP_JSON struct json_object *record = json_object_from_fd(file);
    text_copy(transfer->id, sizeof(transfer->id), id);
    text_copy(transfer->volume, PATH_MAX, volume);
    text_copy(transfer->source, PATH_MAX, json_text(record, "source"));
    text_copy(transfer->stage, PATH_MAX, json_text(record, "stage"));
    text_copy(transfer->target, PATH_MAX, json_text(record, "target"));
    text_copy(transfer->moved, PATH_MAX, json_text(record, "moved"));
    transfer->has_arrived = json_flag(record, "arrived");
    transfer->names = json_object_get(json_object_object_get(record, "names"));
    transfer->removed = json_object_get(json_object_object_get(record, "removed"));
    // The record on a copy of the volume names the original's directories.
    if (json_number(record, "version") == VERSION && path_is_below(transfer->stage, volume) &&
        json_object_is_type(transfer->names, json_type_object) &&
        json_object_is_type(transfer->removed, json_type_object))
        return true;
    text_fail(why, CODE_FILE,
              "%s/" FOLDER "/%s is damaged, of another volume, or of a later release", volume,
              name.bytes);
    return false;
}

static bool remove_record(const struct vm_transfer *transfer, struct text *why)
{
    TEXT(name, FILE_BYTES);
    text_add(&name, "%s.json", transfer->id);
    CLEANUP_CLOSE int folder = open_folder(transfer->volume, false);
    if (folder < 0 || (unlinkat(folder, name.bytes, 0) != 0 && errno != ENOENT))
        return fail(transfer->volume, why);
    full_volume_remove_spare(folder, name.bytes);
    return true;
}

// --- the directories -----------------------------------------------------------------------------

enum presence { ABSENT, PRESENT, UNKNOWN };

static enum presence find(const char *path, const char *id)
{
    struct persistent_id found;
    if (!mount_type_is_below_volume(path))
        return UNKNOWN;
    int result = persistent_id_read_path(path, &found);
    if (result != 0)
        return result == -ENOENT ? ABSENT : UNKNOWN;
    return strcmp(found.text, id) == 0 ? PRESENT : ABSENT;
}

// Both are in one directory. False with errno.
static bool rename_durably(const char *from, const char *to)
{
    char name[NAME_MAX + 1];
    CLEANUP_CLOSE int parent = path_named_parent(from, name);
    CLEANUP_CLOSE int folder =
        parent >= 0 ? path_beneath_open(parent, ".", O_RDONLY | O_DIRECTORY, 0) : -1;
    return folder >= 0 &&
           renameat2(folder, name, folder, strrchr(to, '/') + 1, RENAME_NOREPLACE) == 0 &&
           fsync(folder) == 0;
}

static bool remove_tree(const char *path, struct text *why)
{
    char name[NAME_MAX + 1];
    CLEANUP_CLOSE int parent = path_named_parent(path, name);
    return parent == -ENOENT ||
           (parent >= 0 && path_beneath_remove_tree(parent, name, name) == 0) || fail(path, why);
}

bool vm_transfer_commit(const struct vm_transfer *transfer, struct text *why)
{
    if (find(transfer->source, transfer->id) != PRESENT ||
        find(transfer->stage, transfer->id) != PRESENT) {
        text_fail(why, CODE_BUSY, "%s: another command has renamed or moved this VM",
                  transfer->source);
        return false;
    }
    if (!rename_durably(transfer->source, transfer->moved))
        fail(transfer->source, why);
    else if (rename_durably(transfer->stage, transfer->target))
        return true;
    else
        fail(transfer->target, why);
    if (find(transfer->target, transfer->id) == ABSENT)
        rename_durably(transfer->moved, transfer->source);
    return false;
}

static bool is_locked(const char *directory)
{
    struct flock whole = {.l_type = F_WRLCK};
    TEXT(path, PATH_MAX + sizeof(VM_LOCK) + 1);
    text_add(&path, "%s/" VM_LOCK, directory);
    CLEANUP_CLOSE int file = path_named_open(path.bytes, O_RDONLY, 0);
    return file != -ENOENT &&
           (file < 0 || fcntl(file, F_OFD_GETLK, &whole) != 0 || whole.l_type != F_UNLCK);
}

// A new VM may have taken the name since.
static bool publish(struct vm_transfer *transfer, struct text *why)
{
    if (is_locked(transfer->stage)) {
        text_fail(why, CODE_BUSY, "%s: its supervisor is completing a move", transfer->source);
        return false;
    }
    if (rename_durably(transfer->stage, transfer->target))
        return true;
    if (errno != EEXIST || !name_beside(transfer->stage, "", transfer->id, transfer->target))
        return fail(transfer->target, why);
    return rename_durably(transfer->stage, transfer->target) || fail(transfer->target, why);
}

// The source goes last, since it shows that there is something to do.
static bool remove_source(const struct vm_transfer *transfer, struct text *why)
{
    json_object_object_foreach(transfer->removed, path, id)
    {
        if (find(path, json_object_get_string(id)) == PRESENT && path_named_unlink(path) != 0)
            return fail(path, why);
    }
    CLEANUP_CLOSE int folder = path_named_open(transfer->moved, O_RDONLY | O_DIRECTORY, 0);
    errno = folder >= 0 ? -annex_remove(folder, ANNEX_IN_USE) : errno;
    return errno == 0 ? remove_tree(transfer->moved, why) : fail(transfer->moved, why);
}

// It loses its name first, so that no supervisor commits the rest of it.
static bool remove_stage(const struct vm_transfer *transfer, struct text *why)
{
    char doomed[PATH_MAX];
    name_beside(transfer->stage, ".given-up-", transfer->id, doomed);
    return remove_tree(doomed, why) &&
           (rename_durably(transfer->stage, doomed) || errno == ENOENT ||
            fail(transfer->stage, why)) &&
           remove_tree(doomed, why);
}

static bool settle(struct vm_transfer *transfer, bool abandons, struct text *why)
{
    // In this order, because a supervisor may be between the two renames.
    enum presence stage = find(transfer->stage, transfer->id);
    enum presence moved = find(transfer->moved, transfer->id);
    if (moved == UNKNOWN || stage == UNKNOWN) {
        text_fail(why, CODE_VOLUME_UNAVAILABLE, "cannot tell how far the move of %s to %s has come",
                  transfer->source, transfer->target);
        return false;
    }
    if (moved == ABSENT && !transfer->has_arrived && !abandons && stage == PRESENT)
        return true; // a repeat of the command continues with it
    if (moved == ABSENT)
        return (transfer->has_arrived || remove_stage(transfer, why)) &&
               remove_record(transfer, why);
    if (stage == PRESENT && !publish(transfer, why))
        return false;
    if (!transfer->has_arrived && find(transfer->target, transfer->id) != PRESENT) {
        text_fail(why, CODE_VM_INCOMPLETE, "the VM is not in %s; its earlier files are kept in %s",
                  transfer->target, transfer->moved);
        return false;
    }
    transfer->has_arrived = true;
    return vm_transfer_save(transfer, why) && remove_source(transfer, why) &&
           remove_record(transfer, why);
}

bool vm_transfer_settle(const char *volume, const char *id, bool abandons, struct text *why)
{
    static struct vm_transfer transfer;
    TEXT(problem, 2 * PATH_MAX);
    transfer = (struct vm_transfer){.has_arrived = false};
    bool is_done = vm_transfer_load(&transfer, volume, id, &problem)
                       ? settle(&transfer, abandons, why)
                       : problem.code == CODE_NO_FILE;
    if (!is_done && problem.length > 0)
        text_fail(why, problem.code, "%s", problem.bytes);
    vm_transfer_deinit(&transfer);
    return is_done;
}

// --- locks ---------------------------------------------------------------------------------------

int vm_transfer_lock(const char *volume, const char *id, struct text *why)
{
    struct flock whole = {.l_type = F_WRLCK};
    TEXT(name, FILE_BYTES);
    text_add(&name, "%s.lock", id);
    CLEANUP_CLOSE int folder = open_folder(volume, true);
    int file = folder >= 0 ? path_beneath_open(folder, name.bytes, O_RDWR | O_CREAT, 0600) : -1;
    if (file < 0)
        fail(volume, why);
    else if (fcntl(file, F_OFD_SETLK, &whole) != 0)
        text_fail(why, CODE_BUSY, "another command is moving this VM to %s", volume);
    else if (vm_transfer_settle(volume, id, false, why))
        return file;
    cleanup_close_descriptor(&file);
    return -1;
}

void vm_transfers_abandon(const char *id)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    TEXT(name, FILE_BYTES);
    text_add(&name, "%s.json", id);
    mount_type_list_volumes(&volumes);
    for (size_t i = 0; i < volumes.count && geteuid() == 0; i++) {
        TEXT(ignored, 1); // only space is lost
        CLEANUP_CLOSE int folder = open_folder(volumes.each[i], false);
        CLEANUP_CLOSE int lock = folder >= 0 && faccessat(folder, name.bytes, F_OK, 0) == 0
                                     ? vm_transfer_lock(volumes.each[i], id, &ignored)
                                     : -1;
        if (lock >= 0)
            vm_transfer_settle(volumes.each[i], id, true, &ignored);
    }
}

static int is_record(const struct dirent *entry)
{
    return strlen(entry->d_name) == PERSISTENT_ID_BYTES - 1 + strlen(".json") &&
           strcmp(entry->d_name + PERSISTENT_ID_BYTES - 1, ".json") == 0;
}

void vm_transfers_recover(const char *volume)
{
    struct dirent **entries = NULL;
    CLEANUP_CLOSE int folder = geteuid() == 0 ? open_folder(volume, false) : -1;
    int count = folder >= 0 ? scandirat(folder, ".", &entries, is_record, NULL) : 0;
    for (int i = 0; i < count; i++) {
        TEXT(ignored, 1); // a repeat of the command says why
        entries[i]->d_name[PERSISTENT_ID_BYTES - 1] = '\0';
        CLEANUP_CLOSE int lock = vm_transfer_lock(volume, entries[i]->d_name, &ignored);
        (void)lock;
        free(entries[i]);
    }
    free((void *)entries);
}
