// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/store/record_file.h"

#include <errno.h>
#include <fcntl.h>

#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/host/draft.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/space/full_volume.h"
#include "base/text.h"
#include "hypervisor/store/spared_file.h"

enum { FILE_BYTES_MAX = 32 << 20 };

enum keeping { DURABLE, SPARED, VOLATILE };

int record_folder_open(const char *volume, const char *below, bool creates)
{
    struct stat status;
    TEXT(path, PATH_MAX);
    text_add(&path, RECORD_ROOT "/%s", below);
    int folder = path_named_open_folder(volume, path.bytes, creates);
    if (folder < 0)
        return folder;
    if (fstat(folder, &status) != 0 || !path_is_root_only(&status)) {
        close(folder);
        errno = EPERM;
        return -1;
    }
    if (creates && (status.st_mode & (S_IRWXG | S_IRWXO)) != 0)
        fchmod(folder, S_IRWXU);
    return folder;
}

// A read that fails must not pass for a damaged record, which its writer would replace.
static struct json_object *read_as(int folder, const char *name, bool needs_version)
{
    CLEANUP_CLOSE int file = path_beneath_open(folder, name, O_RDONLY, 0);
    off_t size = file >= 0 ? lseek(file, 0, SEEK_END) : -1;
    size_t length;
    if (size < 0)
        return NULL;
    if (size > FILE_BYTES_MAX) {
        errno = EBADMSG;
        return NULL;
    }
    CLEANUP_FREE char *bytes = child_read(file, (size_t)size, &length);
    struct json_object *record = json_record_decode(bytes, length);
    uint64_t version = json_number(record, "version");
    if (version == RECORD_VERSION || (version == 0 && !needs_version && record != NULL))
        return record;
    json_object_put(record);
    errno = length != (size_t)size ? EIO : version > RECORD_VERSION ? EPROTO : EBADMSG;
    return NULL;
}

struct json_object *record_read(int folder, const char *name)
{
    return read_as(folder, name, true);
}

struct json_object *record_read_unversioned(int folder, const char *name)
{
    return read_as(folder, name, false);
}

static bool write_as(int folder, const char *name, struct json_object *record, enum keeping how)
{
    struct draft_content content = {.mode = S_IRUSR | S_IWUSR, .is_volatile = how == VOLATILE};
    TEXT(temporary, NAME_MAX + 1);
    text_add(&temporary, ".%s", name);
    content.temporary = temporary.bytes;
    json_add_number(record, "version", RECORD_VERSION);
    content.bytes = json_record_encode(record, JSON_C_TO_STRING_NOSLASHESCAPE, &content.length);
    if (content.bytes == NULL || content.length > FILE_BYTES_MAX) {
        errno = content.bytes == NULL ? EBADMSG : EFBIG;
        return false;
    }
    int result = (how == SPARED ? spared_file_replace : draft_replace)(folder, name, &content);
    return (how == DURABLE ? full_volume_settle(folder, name, record, result) : result) == 0;
}

bool record_write(int folder, const char *name, struct json_object *record)
{
    return write_as(folder, name, record, DURABLE);
}

bool record_write_spared(int folder, const char *name, struct json_object *record)
{
    return write_as(folder, name, record, SPARED);
}

bool record_write_volatile(int folder, const char *name, struct json_object *record)
{
    return write_as(folder, name, record, VOLATILE);
}

const char *record_error_text(int error)
{
    return error == EPROTO    ? "a later release has written it"
           : error == EBADMSG ? "it is damaged"
                              : path_beneath_error_text(-error);
}
