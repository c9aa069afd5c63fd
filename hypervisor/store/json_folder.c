// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/store/json_folder.h"

#include <fcntl.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/draft.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/store/record_file.h"
#include "hypervisor/store/spared_file.h"

void json_folder_close(struct json_folder *folder)
{
    cleanup_close_descriptor(&folder->descriptor);
    folder->descriptor = -1;
}

bool json_folder_fail(const struct json_folder *folder, const char *name, struct text *why)
{
    if (errno == EBADMSG || errno == EPROTO)
        text_fail(why, CODE_FILE, "%s/%s is damaged, or was written by a newer lunvm", folder->path,
                  name);
    else
        text_fail(why, code_of_errno(errno), "%s%s%s: %s", folder->path, *name != '\0' ? "/" : "",
                  name, path_beneath_error_text(-errno));
    return false;
}

static bool sync_entries(const struct json_folder *folder)
{
    CLEANUP_CLOSE int file = path_beneath_open(folder->descriptor, ".", O_RDONLY | O_DIRECTORY, 0);
    return file >= 0 && (fsync(file) == 0 || errno == EINVAL);
}

bool json_folder_open(struct json_folder *folder, const struct json_folder *parent,
                      const char *name, bool creates, struct text *why)
{
    struct text path;
    json_folder_close(folder);
    text_init(&path, folder->path, sizeof(folder->path));
    text_add(&path, "%s/%s", parent->path, name);
    if (creates &&
        (mkdirat(parent->descriptor, name, 0700) == 0 ? !sync_entries(parent) : errno != EEXIST))
        return json_folder_fail(folder, "", why);
    folder->descriptor = path_beneath_open(parent->descriptor, name, O_RDONLY | O_DIRECTORY, 0);
    return folder->descriptor >= 0 || json_folder_fail(folder, "", why);
}

bool json_folder_open_private(struct json_folder *folder, const char *volume, const char *below,
                              bool creates, struct text *why)
{
    struct text path;
    json_folder_close(folder);
    text_init(&path, folder->path, sizeof(folder->path));
    text_add(&path, "%s/" RECORD_ROOT "/%s", volume, below);
    errno = ENAMETOOLONG;
    folder->descriptor = path.truncated ? -1 : record_folder_open(volume, below, creates);
    if (folder->descriptor >= 0 || (errno == ENOENT && !creates))
        return true;
    if (errno != EPERM)
        return json_folder_fail(folder, "", why);
    text_fail(why, CODE_PERMISSION, "%s: users other than root can change this directory",
              folder->path);
    return false;
}

bool json_folder_list(const struct json_folder *folder, struct paths *names, struct text *why)
{
    return paths_add_entries(names, folder->descriptor, ".") == 0 ||
           json_folder_fail(folder, "", why);
}

// --- values --------------------------------------------------------------------------------------

struct json_object *json_folder_new_value(void)
{
    struct json_object *value = json_object_new_object();
    json_add_number(value, "version", RECORD_VERSION);
    return value;
}

bool json_folder_load(const struct json_folder *folder, const char *name,
                      struct json_object **value, struct text *why)
{
    json_object_put(*value);
    *value = record_read(folder->descriptor, name);
    return *value != NULL || errno == ENOENT || json_folder_fail(folder, name, why);
}

static struct draft_content content_of(struct json_object *value)
{
    struct draft_content content = {.mode = 0600};
    content.bytes = json_record_encode(
        value, JSON_C_TO_STRING_PRETTY | JSON_C_TO_STRING_NOSLASHESCAPE, &content.length);
    return content;
}

bool json_folder_save(const struct json_folder *folder, const char *name, struct json_object *value,
                      struct text *why)
{
    const struct draft_content content = content_of(value);
    return draft_replace(folder->descriptor, name, &content) == 0 ||
           json_folder_fail(folder, name, why);
}

bool json_folder_add(const struct json_folder *folder, const char *name, struct json_object *value,
                     struct text *why)
{
    const struct draft_content content = content_of(value);
    struct draft draft;
    errno = EBADMSG;
    if (content.bytes == NULL)
        return json_folder_fail(folder, name, why);
    draft_init(&draft, folder->descriptor, ".", "");
    CLEANUP_CLOSE int file = draft_open(&draft);
    bool is_done = file >= 0 && draft_write(file, content.bytes, content.length) == 0 &&
                   draft_publish(&draft, file, name, false) == 0;
    draft_discard(&draft);
    return is_done || json_folder_fail(folder, name, why);
}

bool json_folder_save_spared(const struct json_folder *folder, const char *name,
                             struct json_object *value, struct text *why)
{
    return record_write_spared(folder->descriptor, name, value) ||
           json_folder_fail(folder, name, why);
}

bool json_folder_remove_spared(const struct json_folder *folder, const char *name, struct text *why)
{
    return spared_file_remove_spare(folder->descriptor, name) == 0
               ? json_folder_remove(folder, name, why)
               : json_folder_fail(folder, name, why);
}

bool json_folder_remove(const struct json_folder *folder, const char *name, struct text *why)
{
    return (unlinkat(folder->descriptor, name, 0) == 0 ? sync_entries(folder) : errno == ENOENT) ||
           json_folder_fail(folder, name, why);
}

// --- locks ---------------------------------------------------------------------------------------

int json_folder_lock(const struct json_folder *folder, const char *name, bool waits,
                     struct text *why)
{
    struct flock whole = {.l_type = F_WRLCK};
    int file = path_beneath_open(folder->descriptor, name, O_RDWR | O_CREAT, 0600);
    if (file >= 0 &&
        TEMP_FAILURE_RETRY(fcntl(file, waits ? F_OFD_SETLKW : F_OFD_SETLK, &whole)) == 0)
        return file;
    bool is_held = file >= 0 && !waits && (errno == EAGAIN || errno == EACCES);
    if (!is_held)
        json_folder_fail(folder, name, why);
    cleanup_close_descriptor(&file);
    return is_held ? -EAGAIN : -EIO;
}

bool json_folder_is_locked(const struct json_folder *folder, const char *name)
{
    struct flock whole = {.l_type = F_RDLCK};
    CLEANUP_CLOSE int file = path_beneath_open(folder->descriptor, name, O_RDONLY, 0);
    return file >= 0 && fcntl(file, F_OFD_GETLK, &whole) == 0 && whole.l_type != F_UNLCK;
}
