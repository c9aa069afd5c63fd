// SPDX-License-Identifier: Apache-2.0
#include "fs/client/tool_thick.h"

#include <errno.h>
#include <limits.h>
#include <string.h>
#include <sys/param.h>

#include "base/host/clock.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/file_walk.h"
#include "fs/protocol/control_client.h"
#include "fs/protocol/csi_folder.h"
#include "vhd/host/file_posix.h"

enum { SHARED_BYTES_MIN = 1 << 20 };

struct search {
    struct file_walk walk; // first
    struct json_object *rows;
    const char *socket;
    int error; // the first one
    struct text *why;
};

static void note_error(struct search *search, int error, const char *path, const char *reason)
{
    if (search->error == 0)
        text_add(search->why, "cannot examine %s: %s", path, reason);
    search->error = search->error != 0 ? search->error : error;
}

static void note_timeout(struct search *search)
{
    note_error(search, -ETIMEDOUT, "all files", "there are too many for the time");
}

// A thin image has as much space as its file is long, and no guest writes to a CD.
static bool may_be_thick_disk(const char *name)
{
    const char *extension = strrchr(name, '.');
    return vhd_content_of_name(name) == VHD_CONTENT_RAW &&
           (extension == NULL || strcasecmp(extension, ".iso") != 0);
}

static void add_row(struct search *search, const struct walked_directory *directory,
                    const char *name, uint64_t shared_bytes)
{
    TEXT(path, PATH_MAX);
    file_walk_add_path(&path, directory, name);
    struct json_object *row = json_append_object(search->rows);
    json_add_text(row, "file", path.bytes);
    json_add_number(row, "shared_bytes", shared_bytes);
}

// Returns how many of the disks are done, at least one. ESTALE: the first has been created or
// deleted in the last seconds.
static size_t examine_some(struct search *search, const struct walked_directory *directory,
                           const struct walked_file *const *disks, size_t count)
{
    CLEANUP_JSON struct json_object *arguments = json_object_new_object();
    CLEANUP_JSON struct json_object *answer = NULL;
    struct json_object *inodes = json_add_array(arguments, "inodes");
    TEXT(reason, 512);
    for (size_t i = 0; i < count; i++)
        json_object_array_add(inodes, json_object_new_uint64(disks[i]->inode));
    int result = control_client_call(search->socket, "thick", arguments, &answer, &reason);
    size_t answered = json_count(answer, "shared_bytes"), done = MIN(count, answered);
    if (done == 0 && result != -ESTALE) {
        TEXT(path, PATH_MAX);
        file_walk_add_path(&path, directory, disks[0]->name);
        note_error(search, result != 0 ? result : -EPROTO, path.bytes,
                   result != 0 ? reason.bytes : "the daemon's answer is invalid");
    }
    for (size_t i = 0; i < done; i++) {
        uint64_t bytes = json_object_get_uint64(json_element(answer, "shared_bytes", i));
        if (bytes >= SHARED_BYTES_MIN)
            add_row(search, directory, disks[i]->name, bytes);
    }
    return MAX(done, 1);
}

static bool examine_files(struct file_walk *walk, const struct walked_directory *directory,
                          const struct walked_file *files, size_t count)
{
    struct search *search = (struct search *)walk;
    const struct walked_file *disks[FILE_WALK_BATCH_MAX];
    size_t disk_count = 0;
    for (size_t i = 0; i < count; i++) {
        if (may_be_thick_disk(files[i].name))
            disks[disk_count++] = &files[i];
    }
    for (size_t done = 0; done < disk_count;) {
        if (clock_now_ms(CLOCK_MONOTONIC) > walk->deadline_ms) {
            note_timeout(search);
            return false;
        }
        done += examine_some(search, directory, disks + done, disk_count - done);
    }
    return true;
}

// Snapshots and the trash are not written. The files of pods are no disks.
static bool enters(struct file_walk *, struct walked_directory *directory)
{
    const char *name = directory->name;
    return strcmp(name, ".snapshots") != 0 &&
           (directory->depth != 1 ||
            (strcmp(name, ".lunvm") != 0 && strcmp(name, CSI_FOLDER) != 0));
}

static void report(struct file_walk *walk, const char *path, int error)
{
    note_error((struct search *)walk, error, path, strerror(-error));
}

int tool_thick_add(struct json_object *result, const char *directory, const char *socket,
                   unsigned patience_ms, struct text *why)
{
    struct search search = {.walk = {.deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + patience_ms,
                                     .enters = enters,
                                     .visit = examine_files,
                                     .report = report},
                            .rows = json_add_array(result, "unguaranteed_files"),
                            .socket = socket,
                            .why = why};
    if (file_walk_run(&search.walk, directory) == -ETIMEDOUT)
        note_timeout(&search);
    return search.error;
}

void tool_thick_to_text(struct json_object *row, struct text *line)
{
    text_add(line, "%s is thick, but its space is no longer guaranteed: about ",
             json_text(row, "file"));
    text_add_size(line, json_number(row, "shared_bytes"));
    text_add(line, " is shared with snapshots or clones, and needs free space to be written");
}
