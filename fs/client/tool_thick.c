// SPDX-License-Identifier: Apache-2.0
#include "fs/client/tool_thick.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/host/clock.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/control_client.h"
#include "fs/protocol/csi_folder.h"
#include "vhd/host/file_posix.h"

enum { SHARED_BYTES_MIN = 1 << 20, DEPTH_MAX = 32 };

struct search {
    struct json_object *rows;
    const char *socket;
    dev_t device;
    uint64_t deadline_ms;
    int error; // the first one
    struct text *why;
};

static void note_error(struct search *search, int error, const char *path, const char *reason)
{
    if (search->error == 0)
        text_add(search->why, "cannot examine %s: %s", path, reason);
    search->error = search->error != 0 ? search->error : error;
}

// A thin image has as much space as its file is long, and no guest writes to a CD.
static bool may_be_thick_disk(const char *name)
{
    const char *extension = strrchr(name, '.');
    return vhd_content_of_name(name) == VHD_CONTENT_RAW &&
           (extension == NULL || strcasecmp(extension, ".iso") != 0);
}

// ESTALE: the file has been created or deleted in the last seconds.
static void examine_file(struct search *search, const char *path, uint64_t inode)
{
    CLEANUP_JSON struct json_object *arguments = json_object_new_object();
    CLEANUP_JSON struct json_object *answer = NULL;
    TEXT(reason, 512);
    json_add_number(arguments, "inode", inode);
    int result = control_client_call(search->socket, "thick", arguments, &answer, &reason);
    if (result != 0 && result != -ESTALE)
        note_error(search, result, path, reason.bytes);
    if (result != 0 || json_number(answer, "shared_bytes") < SHARED_BYTES_MIN)
        return;
    struct json_object *row = json_append_object(search->rows);
    json_add_text(row, "file", path);
    json_add_number(row, "shared_bytes", json_number(answer, "shared_bytes"));
}

// Snapshots and the trash are not written. The files of pods are no disks.
static bool is_passed_over(const char *name, unsigned depth)
{
    return strcmp(name, ".") == 0 || strcmp(name, "..") == 0 || strcmp(name, ".snapshots") == 0 ||
           (depth == 0 && (strcmp(name, ".lunvm") == 0 || strcmp(name, CSI_FOLDER) == 0));
}

static void examine_directory(struct search *search, int parent, const char *name, const char *path,
                              unsigned depth);

static void examine_entries(struct search *search, DIR *listing, const char *path, unsigned depth)
{
    const struct dirent *entry;
    while ((errno = 0, entry = readdir(listing)) != NULL) {
        TEXT(below, PATH_MAX);
        text_add(&below, "%s/%s", path, entry->d_name);
        if (clock_now_ms(CLOCK_MONOTONIC) > search->deadline_ms) {
            note_error(search, -ETIMEDOUT, "all files", "there are too many for the time");
            return;
        }
        if (entry->d_type == DT_REG && may_be_thick_disk(entry->d_name))
            examine_file(search, below.bytes, entry->d_ino);
        else if (entry->d_type == DT_DIR && !is_passed_over(entry->d_name, depth))
            examine_directory(search, dirfd(listing), entry->d_name, below.bytes, depth + 1);
    }
    if (errno != 0)
        note_error(search, -errno, path, strerror(errno));
}

static void examine_directory(struct search *search, int parent, const char *name, const char *path,
                              unsigned depth)
{
    struct stat status;
    if (depth > DEPTH_MAX) {
        note_error(search, -ELOOP, path, "it is nested too deeply");
        return;
    }
    int fd =
        openat(parent, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC | (depth > 0 ? O_NOFOLLOW : 0));
    DIR *listing = fd >= 0 && fstat(fd, &status) == 0 ? fdopendir(fd) : NULL;
    if (listing == NULL) {
        if (errno != ENOENT)
            note_error(search, -errno, path, strerror(errno));
        if (fd >= 0)
            close(fd);
        return;
    }
    search->device = depth == 0 ? status.st_dev : search->device;
    if (status.st_dev == search->device)
        examine_entries(search, listing, path, depth);
    closedir(listing);
}

int tool_thick_add(struct json_object *result, const char *directory, const char *socket,
                   unsigned patience_ms, struct text *why)
{
    struct search search = {.rows = json_add_array(result, "unguaranteed_files"),
                            .socket = socket,
                            .deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + patience_ms,
                            .why = why};
    examine_directory(&search, AT_FDCWD, directory, directory, 0);
    return search.error;
}

void tool_thick_to_text(struct json_object *row, struct text *line)
{
    text_add(line, "%s is thick, but its space is no longer guaranteed: about ",
             json_text(row, "file"));
    text_add_size(line, json_number(row, "shared_bytes"));
    text_add(line, " is shared with snapshots or clones, and needs free space to be written");
}
