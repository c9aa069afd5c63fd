// SPDX-License-Identifier: Apache-2.0
// The copy is checked, not the original: it shows the moment of the snapshot, and nobody else can
// change it.
#include "fs/trees/tool_snapshot_vm.h"

#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/draft.h"
#include "base/host/file_users.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/space/full_volume.h"
#include "base/text.h"
#include "fs/protocol/annex/annex.h"
#include "fs/trees/tool_path.h"
#include "vhd/host/name.h"

#define DESCRIPTION  "vm.json"
#define DISK_RECORDS "disk_records"
#define DISK_LIST    "disks.json" // beside a description of version 1 to 4

enum { DESCRIPTION_BYTES_MAX = 1 << 20 };

// Symbolic links on the way to the disk are resolved, but only the copy is opened.
static bool holds_disk(const struct tool_directory *directory, const struct tool_directory *staged,
                       const char *disk)
{
    TEXT(path, 2 * PATH_MAX);
    struct tool_path_of_fd start = tool_path_of_fd(directory->fd);
    if (strchr(disk, '/') == NULL &&
        faccessat(directory->fd, disk, F_OK, AT_SYMLINK_NOFOLLOW) != 0) {
        CLEANUP_CLOSE int member = annex_open(staged->fd, disk, O_PATH);
        return member >= 0;
    }
    if (disk[0] != '/')
        text_add(&path, "%s/", start.bytes);
    text_add(&path, "%s", disk);
    CLEANUP_FREE char *inside = realpath(start.bytes, NULL);
    CLEANUP_FREE char *real = realpath(path.bytes, NULL);
    if (inside == NULL || real == NULL)
        return false;
    size_t length = strlen(inside);
    if (strncmp(real, inside, length) != 0 || real[length] != '/')
        return false;
    CLEANUP_CLOSE int copy = path_beneath_open(staged->fd, real + length + 1, O_RDONLY, 0);
    return copy >= 0;
}

static bool check_disks(const struct tool_directory *directory, const struct tool_directory *staged,
                        struct json_object *description, struct text *why)
{
    struct json_object *disks;
    if (!json_object_is_type(description, json_type_object))
        return tool_tree_refuse(why, directory, DESCRIPTION,
                                "not a valid VM description, so the VM's disks are unknown");
    if (!json_object_object_get_ex(description, "disks", &disks))
        return true;
    if (!json_object_is_type(disks, json_type_array))
        return tool_tree_refuse(why, directory, DESCRIPTION, "\"disks\" is not a list");
    for (size_t i = 0; i < json_object_array_length(disks); i++) {
        struct json_object *disk = json_object_array_get_idx(disks, i);
        if (!json_object_is_type(disk, json_type_string))
            return tool_tree_refuse(why, directory, DESCRIPTION, "disk %zu is not a file name", i);
        if (!holds_disk(directory, staged, json_object_get_string(disk)))
            return tool_tree_refuse(why, directory, NULL,
                                    "the snapshot would lack the disk %s, which is not a file in "
                                    "the VM's directory; use `lunvm snapshot create`",
                                    json_object_get_string(disk));
    }
    return true;
}

bool tool_snapshot_vm_check(const struct tool_directory *directory,
                            const struct tool_directory *staged, struct text *why)
{
    struct stat status;
    CLEANUP_CLOSE int file = path_beneath_open(staged->fd, DESCRIPTION, O_RDONLY, 0);
    if (file == -ENOENT)
        return true;
    if (file < 0)
        errno = -file;
    if (file < 0 || fstat(file, &status) != 0)
        return tool_tree_fail(why, directory, DESCRIPTION, "cannot read the VM's description");
    struct json_object *description =
        status.st_size <= DESCRIPTION_BYTES_MAX ? json_object_from_fd(file) : NULL;
    bool is_complete = check_disks(directory, staged, description, why);
    json_object_put(description);
    return is_complete;
}

static int read_record(const struct tool_directory *directory, const char *name,
                       struct json_object **record)
{
    CLEANUP_CLOSE int file = path_beneath_open(directory->fd, name, O_RDONLY, 0);
    return json_record_read(file, DESCRIPTION_BYTES_MAX, record);
}

static bool is_not_own_disk(void *disks, const struct tool_directory *directory, const char *name,
                            unsigned char type)
{
    (void)directory;
    bool is_attached = false;
    for (size_t i = 0; i < json_length(disks); i++)
        is_attached |= strcmp(json_object_get_string(json_at(disks, i)) ?: "", name) == 0;
    return type != DT_REG || is_attached || vhd_format_of_name(name) == VHD_FORMAT_AUTO;
}

bool tool_snapshot_vm_is_plain(const struct tool_directory *directory)
{
    CLEANUP_JSON struct json_object *description = NULL;
    CLEANUP_JSON struct json_object *list = NULL;
    TEXT(ignored, 1);
    int result = read_record(directory, DESCRIPTION, &description);
    if (result != 0) // tool_snapshot_vm_check refuses a damaged one
        return result != -EIO;
    list = json_object_get(json_object_object_get(description, DISK_RECORDS));
    result = list == NULL ? read_record(directory, DISK_LIST, &list) : 0;
    if (result == -EIO || result == -EBADMSG)
        return false;
    for (unsigned i = 0; i < json_count(list, "disks"); i++) {
        if (*json_text(json_element(list, "disks", i), "file") == '/')
            return false;
    }
    return check_disks(directory, directory, description, &ignored) &&
           tool_tree_visit(directory, is_not_own_disk, json_object_object_get(description, "disks"),
                           &ignored);
}

// The file gets the owner and the mode of the snapshot's description. 0 or -errno.
static int stage_record(int folder, const char *name, struct json_object *record)
{
    struct draft draft;
    struct stat old;
    const char *pretty =
        record != NULL ? json_record_encode(
                             record, JSON_C_TO_STRING_PRETTY | JSON_C_TO_STRING_NOSLASHESCAPE, NULL)
                       : NULL;
    if (pretty == NULL)
        return -EBADMSG;
    if (fstatat(folder, DESCRIPTION, &old, AT_SYMLINK_NOFOLLOW) != 0)
        return -errno;
    CLEANUP_CLOSE int file = draft_open_named(&draft, folder, "." DESCRIPTION, 0600);
    bool is_written = file >= 0 && (geteuid() != 0 || fchown(file, old.st_uid, old.st_gid) == 0) &&
                      fchmod(file, old.st_mode & DEFFILEMODE) == 0 &&
                      draft_write(file, pretty, strlen(pretty)) == 0 &&
                      draft_write(file, "\n", 1) == 0 &&
                      draft_publish(&draft, file, name, true) == 0;
    draft_discard(&draft);
    return full_volume_settle(folder, name, record, is_written ? 0 : -errno);
}

// One that is the snapshot's already needs no space.
static int stage_given(const struct tool_directory *staged, const char *text)
{
    CLEANUP_JSON struct json_object *given = json_record_decode(text, strlen(text));
    CLEANUP_JSON struct json_object *then = NULL;
    return read_record(staged, DESCRIPTION, &then) == 0 && json_object_equal(given, then) != 0
               ? 0
               : stage_record(staged->fd, DESCRIPTION, given);
}

static bool has_file(struct json_object *disks, struct json_object *disk)
{
    bool has = false;
    for (size_t i = 0; i < json_length(disks); i++)
        has |= strcmp(json_text(json_at(disks, i), "file"), json_text(disk, "file")) == 0;
    return has;
}

// The disks that the VM has got since the snapshot stay its own, with their IDs and serial numbers.
// So does the new file of one that was moved, to which lunvm then gives another ID.
// A damaged description has none to keep, and the revert is what repairs it. 0 or -errno.
static int keep_later_disks(const struct tool_directory *directory,
                            const struct tool_directory *staged)
{
    CLEANUP_JSON struct json_object *now = NULL;
    CLEANUP_JSON struct json_object *then = NULL;
    int result =
        read_record(directory, DESCRIPTION, &now) ?: read_record(staged, DESCRIPTION, &then);
    struct json_object *present = json_object_object_get(now, DISK_RECORDS);
    if (result != 0 || json_count(present, "disks") == 0)
        return result == -EIO ? result : 0;
    struct json_object *disks =
        json_object_object_get(json_object_object_get(then, DISK_RECORDS), "disks");
    if (!json_object_is_type(disks, json_type_array)) {
        json_add_number(present, "version", 1);
        return stage_record(staged->fd, DISK_LIST, present);
    }
    size_t count = json_length(disks);
    for (unsigned i = 0; i < json_count(present, "disks"); i++) {
        if (!has_file(disks, json_element(present, "disks", i)))
            json_object_array_add(disks, json_object_get(json_element(present, "disks", i)));
    }
    return json_length(disks) > count ? stage_record(staged->fd, DESCRIPTION, then) : 0;
}

bool tool_snapshot_vm_keep_present(const struct tool_directory *directory,
                                   const struct tool_directory *staged, const char *record,
                                   struct text *why)
{
    static const char *const kept[] = {"running", "labels.json", "snapshots.json",
                                       "tolerance.json"};
    if (faccessat(directory->fd, DESCRIPTION, F_OK, AT_SYMLINK_NOFOLLOW) != 0)
        return true;
    // A VM of an earlier release keeps its list, which knows its later disks too.
    if (faccessat(directory->fd, DISK_LIST, F_OK, AT_SYMLINK_NOFOLLOW) == 0)
        unlinkat(staged->fd, DISK_LIST, 0);
    int result = record != NULL ? stage_given(staged, record) : keep_later_disks(directory, staged);
    errno = -result;
    if (record == NULL && full_volume_is_cause(result)) // the revert may be the way to free space
        tool_tree_warn(directory, DESCRIPTION, "no space for the records of the VM's later disks");
    else if (result != 0)
        return tool_tree_fail(why, staged, DESCRIPTION, "cannot record the VM's disks");
    for (size_t i = 0; i < sizeof(kept) / sizeof(kept[0]); i++) {
        if (unlinkat(staged->fd, kept[i], 0) != 0 && errno != ENOENT)
            return tool_tree_fail(why, staged, kept[i], "cannot leave it out");
    }
    return true;
}

bool tool_snapshot_vm_has_nic(const struct tool_directory *directory)
{
    struct json_object *description;
    read_record(directory, DESCRIPTION, &description); // a copy that cannot be read cannot start
    struct json_object *nics = json_object_object_get(description, "cards");
    bool has_nic = json_object_is_type(nics, json_type_array) && json_object_array_length(nics) > 0;
    json_object_put(description);
    return has_nic;
}

// --- the files that VMs use ----------------------------------------------------------------------

bool tool_snapshot_vm_check_users(const struct tool_directory *directory, tool_use_filter *counts,
                                  const void *context, struct text *why)
{
    CLEANUP_FREE char *path = realpath(tool_path_of_fd(directory->fd).bytes, NULL);
    if (path == NULL)
        return tool_tree_fail(why, directory, NULL, "cannot resolve it");
    struct json_object *rows = file_users_ask(path);
    bool is_free = rows != NULL || tool_tree_refuse(why, directory, NULL, FILE_USERS_UNKNOWN);
    for (size_t i = 0; is_free && i < json_object_array_length(rows); i++) {
        struct json_object *row = json_object_array_get_idx(rows, i);
        if (counts == NULL || counts(context, rows, row, path))
            is_free = tool_tree_refuse(why, directory, json_text(row, "below"),
                                       "the VM %s uses this file (%s); " FILE_USERS_ADVICE,
                                       json_text(row, "vm"), json_text(row, "use"));
    }
    json_object_put(rows);
    return is_free;
}

struct reverting {
    const struct tool_directory *directory, *snapshot;
    const char *only;
};

static bool is_replaced(const struct reverting *revert, const char *name)
{
    CLEANUP_CLOSE int copy = path_beneath_open(revert->snapshot->fd, name, O_PATH, 0);
    return copy != -ENOENT && (revert->only == NULL || strcmp(name, revert->only) == 0);
}

// What a child remembers of its parent: a VHD's time, or the write ID in a VHDX's headers.
struct likeness {
    struct timespec modified;
    uint8_t headers[192 * 1024];
};

static bool read_likeness(const struct tool_directory *directory, const char *name,
                          struct likeness *likeness)
{
    struct stat status;
    CLEANUP_CLOSE int file = path_beneath_open(directory->fd, name, O_RDONLY | O_NONBLOCK, 0);
    if (file < 0 || fstat(file, &status) != 0)
        return false;
    likeness->modified = status.st_mtim;
    return pread(file, likeness->headers, sizeof(likeness->headers), 0) >= 0;
}

static bool is_changed(const struct reverting *revert, const char *name)
{
    CLEANUP_FREE struct likeness *both = memory_new(2 * sizeof(*both));
    return !read_likeness(revert->directory, name, &both[0]) ||
           !read_likeness(revert->snapshot, name, &both[1]) ||
           memcmp(&both[0], &both[1], sizeof(*both)) != 0;
}

static bool has_replaced_disk(const struct reverting *revert, struct json_object *rows,
                              const char *vm)
{
    for (size_t i = 0; i < json_object_array_length(rows); i++) {
        struct json_object *row = json_object_array_get_idx(rows, i);
        if (strcmp(json_text(row, "directory"), vm) == 0 &&
            strcmp(json_text(row, "use"), "disk") == 0 &&
            is_replaced(revert, json_text(row, "below")))
            return true;
    }
    return false;
}

static bool is_of_vm(const struct reverting *revert)
{
    return faccessat(revert->directory->fd, DESCRIPTION, F_OK, AT_SYMLINK_NOFOLLOW) == 0 ||
           faccessat(revert->snapshot->fd, DESCRIPTION, F_OK, AT_SYMLINK_NOFOLLOW) == 0;
}

// Only a VHD or VHDX image can be a parent. Looks as deep as lunvm looks for VMs.
static bool has_image(const struct tool_directory *snapshot)
{
    enum { DEPTH_MAX = 64 };
    struct tool_path_of_fd top = tool_path_of_fd(snapshot->fd);
    FTS *tree = fts_open((char *[]){top.bytes, NULL},
                         FTS_PHYSICAL | FTS_COMFOLLOW | FTS_NOCHDIR | FTS_NOSTAT, NULL);
    if (tree == NULL)
        return true;
    bool is_found = false;
    for (FTSENT *entry; !is_found && (entry = fts_read(tree)) != NULL;) {
        enum vhd_format format = vhd_format_of_name(entry->fts_name);
        is_found = format == VHD_FORMAT_VHD || format == VHD_FORMAT_VHDX;
        if (entry->fts_info == FTS_D && entry->fts_level > DEPTH_MAX)
            fts_set(tree, entry, FTS_SKIP);
    }
    fts_close(tree);
    return is_found;
}

static bool is_harmed(const void *context, struct json_object *rows, struct json_object *row,
                      const char *directory)
{
    const struct reverting *revert = context;
    const char *name = json_text(row, "below"), *vm = json_text(row, "directory");
    if (!is_replaced(revert, name) || strcmp(vm, directory) == 0)
        return false;
    if (is_of_vm(revert))
        return true;
    return strcmp(json_text(row, "use"), "parent") == 0 && is_changed(revert, name) &&
           !has_replaced_disk(revert, rows, vm);
}

bool tool_snapshot_vm_check_unused(const struct tool_directory *snapshot, struct text *why)
{
    return tool_snapshot_vm_check_users(snapshot, NULL, NULL, why);
}

static bool check_no_annex(void *why, const struct tool_directory *snapshot, const char *name,
                           unsigned char type)
{
    return type != DT_LNK || !annex_is_link(snapshot->fd, name) ||
           tool_tree_refuse(why, snapshot, name,
                            "this disk is on another volume; use `lunvm snapshot revert`");
}

bool tool_snapshot_vm_check_revert(const struct tool_directory *directory,
                                   const struct tool_directory *snapshot, const char *only,
                                   struct text *why)
{
    const struct reverting revert = {directory, snapshot, only};
    if (only == NULL && !tool_tree_visit(snapshot, check_no_annex, why, why))
        return false;
    return (!is_of_vm(&revert) && !has_image(snapshot)) ||
           tool_snapshot_vm_check_users(directory, is_harmed, &revert, why);
}
