// SPDX-License-Identifier: Apache-2.0
// Uploads and downloads. An upload is written as .NAME.upload and gets its name when it is complete
// and durable. If its worker is killed, the next upload of that name takes the remains over.
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/web/api/channel.h"
#include "hypervisor/web/api/fields.h"
#include "hypervisor/web/api/members.h"
#include "hypervisor/web/broker/places.h"
#include "hypervisor/web/broker/query_cache.h"
#include "hypervisor/web/handlers/handlers.h"

enum { CHUNK_BYTES = 1024 * 1024 };

static bool refuse_room(struct request *request, const char *path, int64_t bytes, const char *limit,
                        const struct statvfs *space)
{
    TEXT(wanted, 32);
    TEXT(available, 32);
    text_add_size(&wanted, (uint64_t)bytes);
    text_add_size(&available, space->f_bavail * space->f_frsize);
    return request_refuse(request, 507, "%s has %s, but only %s are available %s", path,
                          wanted.bytes, available.bytes, limit);
}

static bool has_room(const struct statvfs *space, int64_t bytes)
{
    return (uint64_t)bytes <= space->f_bavail * space->f_frsize;
}

// Running VMs stop when the volume is full, so an upload must fit even if it has no holes. Below a
// project, statvfs shows the soft limit, and only an allocation tells whether that may be exceeded.
static bool check_room(struct request *request, int folder, int file, const char *path,
                       int64_t bytes)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    struct statvfs of_folder, of_volume;
    if (fstatvfs(folder, &of_folder) != 0)
        return request_refuse_errno(request, path, errno);
    if (has_room(&of_folder, bytes))
        return true;
    mount_type_list_volumes(&volumes);
    const char *volume = paths_find_holder(&volumes, path);
    if (volume == NULL || statvfs(volume, &of_volume) != 0)
        return request_refuse_errno(request, path, volume == NULL ? ENODEV : errno);
    if (!has_room(&of_volume, bytes))
        return refuse_room(request, path, bytes, "on the volume", &of_volume);
    if (fallocate(file, 0, 0, bytes) == 0 && ftruncate(file, 0) == 0)
        return true;
    return errno == EDQUOT ? refuse_room(request, path, bytes, "in the folder's quota", &of_folder)
                           : request_refuse_errno(request, path, errno);
}

// Locked and empty. -1 with errno; EAGAIN if another upload has it.
static int open_partial(int folder, const char *partial)
{
    struct flock whole = {.l_type = F_WRLCK};
    struct stat opened, named;
    int file = path_beneath_open(folder, partial, O_WRONLY | O_CREAT, 0600);
    if (file < 0)
        return -1;
    // The holder before us may have renamed it between our open and our lock.
    bool is_ours = fcntl(file, F_OFD_SETLK, &whole) == 0 && fstat(file, &opened) == 0 &&
                   fstatat(folder, partial, &named, AT_SYMLINK_NOFOLLOW) == 0 &&
                   opened.st_ino == named.st_ino && opened.st_uid == 0;
    if (is_ours && ftruncate(file, 0) == 0)
        return file;
    int error = is_ours ? errno : EAGAIN;
    close(file);
    errno = error;
    return -1;
}

// Zeros stay holes. False with errno.
static bool receive(struct request *request, int file)
{
    CLEANUP_FREE char *chunk = memory_new(CHUNK_BYTES);
    CLEANUP_JSON struct json_object *ready = json_object_new_object();
    if (!channel_send(request->channel, ready))
        return false;
    for (int64_t offset = 0; offset < request->upload_bytes; offset += CHUNK_BYTES) {
        int64_t left = request->upload_bytes - offset;
        size_t length = left < CHUNK_BYTES ? (size_t)left : CHUNK_BYTES;
        if (!channel_read(request->channel, chunk, length))
            return false;
        errno = ENOSPC; // of a short write
        if (!memory_is_zero(chunk, length) &&
            pwrite(file, chunk, length, offset) != (ssize_t)length)
            return false;
    }
    return ftruncate(file, request->upload_bytes) == 0;
}

static bool is_check(const struct request *request)
{
    return request->match.route->handler == HANDLER_UPLOAD_CHECK;
}

static bool upload(struct request *request, const char *path, int64_t bytes)
{
    char name[NAME_MAX + 1];
    TEXT(partial, NAME_MAX + 1);
    CLEANUP_CLOSE int parent = path_named_parent(path, name);
    CLEANUP_CLOSE int folder =
        parent >= 0 ? openat(parent, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
    if (folder < 0)
        return request_refuse_errno(request, path, errno);
    if (faccessat(folder, name, F_OK, AT_SYMLINK_NOFOLLOW) == 0)
        return request_refuse_errno(request, path, EEXIST);
    text_add(&partial, ".%.240s.upload", name);
    CLEANUP_CLOSE int file = open_partial(folder, partial.bytes);
    if (file < 0)
        return errno == EAGAIN ? request_refuse(request, 409, "%s is being uploaded already", path)
                               : request_refuse_errno(request, path, errno);
    bool fits = check_room(request, folder, file, path, bytes);
    if (!fits || is_check(request)) {
        unlinkat(folder, partial.bytes, 0);
        return fits;
    }
    // Other hypervisors read a CD as their own user. A disk has a guest's secrets.
    bool is_cd = strcasecmp(strrchr(name, '.'), ".iso") == 0;
    if (receive(request, file) && fchmod(file, is_cd ? 0644 : 0600) == 0 && fsync(file) == 0 &&
        renameat2(folder, partial.bytes, folder, name, RENAME_NOREPLACE) == 0)
        return fsync(folder) == 0 || request_refuse_errno(request, path, errno);
    int error = errno;
    unlinkat(folder, partial.bytes, 0);
    request_record(request, EVENT_WARNING, "file.upload", path,
                   "The upload of %s was interrupted or has failed", path);
    return request_refuse_errno(request, path, error);
}

void handle_upload(struct request *request)
{
    char path[PATH_MAX];
    TEXT(size, 32);
    if (!places_find_entry(request, fields_value(request->values, "path"), path))
        return;
    if (!places_is_image_name(path) && !places_is_backup_name(path) && !places_is_ova_name(path)) {
        request_refuse(request, 400, "%s: the name must end in .backup, .ova, " PLACES_IMAGE_NAMES,
                       path);
        return;
    }
    if (!upload(request, path,
                is_check(request) ? strtoll(fields_value(request->values, "size_bytes"), NULL, 10)
                                  : request->upload_bytes))
        return;
    if (is_check(request)) {
        request_reply_json(request, 204, NULL, NULL);
        return;
    }
    struct json_object *made = json_object_new_object();
    json_add_text(made, "path", path);
    text_add_size(&size, (uint64_t)request->upload_bytes);
    query_cache_invalidate();
    request_record(request, EVENT_INFO, "file.upload", path, "Uploaded %s (%s)", path, size.bytes);
    request_reply_json(request, 201, made, NULL);
}

void handle_download(struct request *request)
{
    char path[PATH_MAX];
    struct stat status;
    if (!places_find(request, fields_value(request->values, "path"), S_IFREG, path))
        return;
    CLEANUP_CLOSE int file = path_named_open(path, O_RDONLY, 0);
    if (file < 0 || fstat(file, &status) != 0) {
        request_refuse_errno(request, path, errno);
        return;
    }
    CLEANUP_FREE char *chunk = memory_new(CHUNK_BYTES);
    struct json_object *head = json_object_new_object();
    json_add_text(head, "filename", basename(path));
    request_record(request, EVENT_INFO, "file.download", path, "Downloaded %s", path);
    bool is_open =
        request_reply_head(request, 200, "application/octet-stream", status.st_size, head);
    for (off_t left = status.st_size; is_open && left > 0;) {
        ssize_t count = read(file, chunk, left < CHUNK_BYTES ? (size_t)left : CHUNK_BYTES);
        is_open = count > 0 && channel_write(request->channel, chunk, (size_t)count);
        left -= count;
    }
}
