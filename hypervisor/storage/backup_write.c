// SPDX-License-Identifier: Apache-2.0
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <json-c/json.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/path_beneath.h"
#include "base/host/progress.h"
#include "base/text.h"
#include "fs/protocol/changes.h"
#include "fs/protocol/persistent_id.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/backup.h"
#include "hypervisor/storage/backup_check.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "hypervisor/vm/disk_serials.h"

enum { DATA_BYTES_MAX = 1 << 20 };

struct writing {
    const struct vm *vm;
    const char *snapshot, *since;
    struct section_stream *to;
    struct progress progress;
    char path[VM_PATH_BYTES]; // of what is under way
};

static bool fail(const struct writing *w)
{
    text_fail(w->to->why, code_of_errno(errno), "%s: %s", w->path, path_beneath_error_text(-errno));
    return false;
}

// A name may be given again, and so may an inode number. `alias` may be NULL.
static bool identify(struct writing *w, const char *name, struct text *identity, struct text *alias)
{
    struct file_identity found;
    snapshot_path(w->vm, name, "", w->path);
    if (!snapshot_find(w->vm, name, w->to->why))
        return false;
    CLEANUP_CLOSE int folder = snapshot_open(w->vm, name, "", O_PATH | O_DIRECTORY);
    int result = folder < 0 ? folder : persistent_id_read_first(folder, &found);
    errno = -result;
    if (result != 0)
        return fail(w);
    text_add(identity, "%s ", name);
    file_identity_to_text(&found, identity);
    if (alias != NULL && !file_identity_is_marked(folder)) {
        text_add(alias, "%s ", name);
        file_identity_to_text(&(struct file_identity){.inode = found.inode}, alias);
    }
    return true;
}

static bool put_head(struct writing *w)
{
    TEXT(head, 6 * SNAPSHOT_NAME_BYTES);
    TEXT(alias, 2 * SNAPSHOT_NAME_BYTES);
    if (!identify(w, w->snapshot, &head, NULL))
        return false;
    text_add(&head, "%c", '\0');
    if (w->since != NULL && !identify(w, w->since, &head, &alias))
        return false;
    if (alias.length > 0)
        text_add(&head, "%c%s", '\0', alias.bytes);
    return section_put(w->to, "backup", head.bytes, head.length);
}

static bool put_changes(struct writing *w, int file, const struct changes *changes, uint64_t size)
{
    le64_t *numbers = (void *)w->to->bytes;
    bool is_put = true;
    for (uint64_t offset = 0, length; offset < size && is_put; offset += length) {
        length = size - offset;
        enum change change = changes_find(changes, offset, &length);
        numbers[0] = le64_make(offset);
        numbers[1] = le64_make(length);
        if (change == CHANGE_TO_ZEROES)
            is_put = section_put(w->to, "zeroes", numbers, 2 * sizeof(*numbers));
        if (change != CHANGE_TO_DATA)
            continue;
        length = length < DATA_BYTES_MAX ? length : DATA_BYTES_MAX;
        is_put = (pread(file, numbers + 1, length, (off_t)offset) == (ssize_t)length || fail(w)) &&
                 section_put(w->to, "data", numbers, sizeof(*numbers) + length);
        progress_update(&w->progress, clock_now_ns(CLOCK_MONOTONIC), offset, size);
    }
    return is_put;
}

// Whether the base has the file, and on the same volume: otherwise the two cannot be compared.
static bool is_beside(const struct writing *w, const char *name, const struct stat *after)
{
    struct stat before;
    CLEANUP_CLOSE int file = snapshot_open(w->vm, w->since, name, O_PATH);
    return file >= 0 && fstat(file, &before) == 0 && before.st_dev == after->st_dev;
}

// The description comes whole: it is what makes a directory a machine again.
static bool put_file(struct writing *w, const char *name)
{
    char before[VM_PATH_BYTES];
    struct changes changes;
    struct stat found;
    snapshot_path(w->vm, w->snapshot, name, w->path);
    CLEANUP_CLOSE int file = snapshot_open(w->vm, w->snapshot, name, O_RDONLY);
    if (file == -ENXIO)
        return section_stream_fail(w->to, "%s is not a regular file and cannot be backed up",
                                   w->path);
    if (file < 0 || fstat(file, &found) != 0)
        return fail(w);
    bool has_before =
        w->since != NULL && strcmp(name, VM_DESCRIPTION) != 0 && is_beside(w, name, &found);
    if (has_before)
        snapshot_path(w->vm, w->since, name, before);
    le64_t *size = (void *)w->to->bytes;
    *size = le64_make((uint64_t)found.st_size);
    text_copy((char *)(size + 1), NAME_MAX + 1, name);
    const le64_t all[] = {le64_make(0), *size}; // a still earlier snapshot may have had that name
    progress_begin(&w->progress, name, "B");
    bool is_put = changes_init(&changes, has_before ? before : NULL, w->path, w->to->why) &&
                  section_put(w->to, "file", size, sizeof(*size) + strlen(name)) &&
                  (has_before || section_put(w->to, "zeroes", all, sizeof(all))) &&
                  put_changes(w, file, &changes, (uint64_t)found.st_size);
    changes_deinit(&changes);
    progress_clear(&w->progress);
    return is_put;
}

// For a snapshot that is older than the VM's record of serial numbers.
static bool put_present_serials(struct writing *w)
{
    struct json_object *serials = disk_serials_collect(w->vm);
    size_t length;
    const char *text = json_object_to_json_string_length(serials, JSON_C_TO_STRING_PRETTY, &length);
    le64_t *number = (void *)w->to->bytes;
    bool is_put =
        length <= DATA_BYTES_MAX || section_stream_fail(w->to, VM_SERIALS " is too large");
    *number = le64_make(length);
    memcpy(number + 1, VM_SERIALS, sizeof(VM_SERIALS));
    is_put = is_put && section_put(w->to, "file", number, sizeof(*number) + strlen(VM_SERIALS));
    *number = le64_make(0);
    if (is_put)
        memcpy(number + 1, text, length);
    json_object_put(serials);
    return is_put && section_put(w->to, "data", number, sizeof(*number) + length);
}

static int is_wanted(const struct dirent *entry)
{
    return backup_includes(entry->d_name);
}

bool backup_write(const struct vm *vm, const char *snapshot, const char *since,
                  struct section_stream *to)
{
    struct writing w = {.vm = vm, .snapshot = snapshot, .since = since, .to = to};
    struct dirent **entries = NULL;
    progress_init(&w.progress);
    if (!backup_check_snapshot(vm, snapshot, to->why) || !put_head(&w))
        return false;
    snapshot_path(vm, snapshot, "", w.path);
    CLEANUP_CLOSE int folder = snapshot_open(vm, snapshot, "", O_PATH | O_DIRECTORY);
    int count = folder >= 0 ? scandirat(folder, ".", &entries, is_wanted, alphasort) : -1;
    bool is_put = count >= 0 || fail(&w);
    for (int i = 0; i < count; i++) {
        is_put = is_put && put_file(&w, entries[i]->d_name);
        free(entries[i]);
    }
    free(entries);
    return is_put && (snapshot_has(vm, snapshot, VM_SERIALS) || put_present_serials(&w)) &&
           section_say(to, "end");
}
