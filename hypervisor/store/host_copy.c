// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/store/host_copy.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/draft.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/store/record_file.h"

void host_copy_release(struct host_copy *copy)
{
    json_object_put(copy->value);
    *copy = (struct host_copy){.value = NULL};
}

void host_copy_of(const struct record *record, struct host_copy *copy)
{
    host_copy_release(copy);
    copy->value = json_object_get(record->value);
    text_copy(copy->volume, sizeof(copy->volume), record->volume);
    text_copy(copy->store_id, sizeof(copy->store_id), record->store_id);
}

struct json_object *host_copy_pack(const struct host_copy *copy)
{
    struct json_object *packed = NULL;
    if (copy->value == NULL || json_object_deep_copy(copy->value, &packed, NULL) != 0)
        return NULL;
    json_add_number(packed, "version", RECORD_VERSION);
    json_add_text(packed, "volume", copy->volume);
    json_add_text(packed, "store", copy->store_id);
    return packed;
}

void host_copy_unpack(struct json_object *packed, struct host_copy *copy)
{
    host_copy_release(copy);
    if (!json_object_is_type(packed, json_type_object) ||
        json_object_deep_copy(packed, &copy->value, NULL) != 0)
        return;
    text_copy(copy->volume, sizeof(copy->volume), json_text(packed, "volume"));
    text_copy(copy->store_id, sizeof(copy->store_id), json_text(packed, "store"));
    json_object_object_del(copy->value, "volume");
    json_object_object_del(copy->value, "store");
}

// --- its file ------------------------------------------------------------------------------------

static const char *name_of(const struct record_kind *kind)
{
    return strrchr(kind->host_copy, '/') + 1;
}

static int open_folder(const struct record_kind *kind, bool creates)
{
    char path[PATH_MAX];
    text_copy(path, (size_t)(name_of(kind) - kind->host_copy), kind->host_copy);
    if (creates)
        mkdir(path, S_IRWXU);
    return open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

static struct json_object *read_packed(const struct record_kind *kind)
{
    CLEANUP_CLOSE int folder = open_folder(kind, false);
    return folder >= 0 ? record_read(folder, name_of(kind)) : NULL;
}

void host_copy_read(const struct record_kind *kind, struct host_copy *copy)
{
    CLEANUP_JSON struct json_object *packed = read_packed(kind);
    bool is_unreadable = packed == NULL && errno != ENOENT;
    host_copy_unpack(packed, copy);
    copy->is_unreadable = is_unreadable;
}

bool host_copy_check(const struct record_kind *kind, const struct host_copy *copy, struct text *why)
{
    if (copy->is_unreadable)
        text_fail(why, CODE_FILE,
                  "%s, this host's copy of the %s, cannot be read; use another host, or delete it "
                  "to do without them",
                  kind->host_copy, kind->noun);
    return !copy->is_unreadable;
}

void host_copy_remove(const struct record_kind *kind)
{
    unlink(kind->host_copy);
}

// Several processes may write at once, so the draft has a random name.
bool host_copy_keep(const struct record_kind *kind, const struct host_copy *copy)
{
    CLEANUP_JSON struct json_object *present = read_packed(kind);
    CLEANUP_JSON struct json_object *packed = host_copy_pack(copy);
    if (packed == NULL || json_object_equal(present, packed))
        return true;
    CLEANUP_CLOSE int folder = open_folder(kind, true);
    struct draft_content content = {.mode = S_IRUSR | S_IWUSR};
    content.bytes = json_record_encode(packed, JSON_C_TO_STRING_NOSLASHESCAPE, &content.length);
    return folder >= 0 && draft_replace(folder, name_of(kind), &content) == 0;
}

bool host_copy_follow(const struct record *record, struct text *why)
{
    HOST_COPY(copy);
    if (record->value == NULL) {
        host_copy_remove(record->kind);
        return true;
    }
    host_copy_of(record, &copy);
    if (host_copy_keep(record->kind, &copy))
        return true;
    text_fail(why, code_of_errno(errno), "%s: %s", record->kind->host_copy, strerror(errno));
    return false;
}
