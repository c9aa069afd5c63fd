// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/import/warm_record.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/draft.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/memory.h"
#include "hypervisor/errors/codes.h"

enum { VERSION = 1, FILE_BYTES_MAX = 64 << 20 };

static bool fail(const char *name, int error, struct text *why)
{
    text_fail(why, code_of_errno(error), "%s of the warm import: %s", name,
              path_beneath_error_text(error));
    return false;
}

static bool is_invalid(const char *stem, struct text *why)
{
    text_fail(why, CODE_IMPORT,
              "the warm import's record of %s is damaged, or from a later release; give it up with "
              "`lunvm delete`",
              stem);
    return false;
}

// The caller frees *bytes, which stays NULL if there is no such file.
static bool load(int folder, const char *stem, const char *ending, void **bytes, size_t *length,
                 struct text *why)
{
    struct stat status;
    TEXT(name, NAME_MAX + 1);
    text_add(&name, "%s%s", stem, ending);
    CLEANUP_CLOSE int file =
        folder < 0 ? -ENOENT : path_beneath_open(folder, name.bytes, O_RDONLY, 0);
    if (file < 0)
        return file == -ENOENT || fail(name.bytes, file, why);
    if (fstat(file, &status) != 0 || status.st_size > FILE_BYTES_MAX)
        return is_invalid(stem, why);
    *length = (size_t)status.st_size;
    *bytes = memory_new(*length + 1);
    return pread(file, *bytes, *length, 0) == status.st_size || fail(name.bytes, -EIO, why);
}

static bool save(int folder, const char *stem, const char *ending, const void *bytes, size_t length,
                 struct text *why)
{
    TEXT(name, NAME_MAX + 1);
    text_add(&name, "%s%s", stem, ending);
    const struct draft_content content = {
        .bytes = bytes, .length = length, .mode = 0600, .temporary = ".next"};
    int result = draft_replace(folder, name.bytes, &content);
    return result == 0 || fail(name.bytes, result, why);
}

static bool load_json(int folder, const char *stem, struct json_object **json, struct text *why)
{
    CLEANUP_FREE void *bytes = NULL;
    size_t length = 0;
    if (!load(folder, stem, ".json", &bytes, &length, why))
        return false;
    if (bytes == NULL)
        return true;
    *json = json_record_decode(bytes, length);
    return json_number(*json, "version") == VERSION || is_invalid(stem, why);
}

static bool save_json(int folder, const char *stem, struct json_object *json, struct text *why)
{
    json_add_number(json, "version", VERSION);
    size_t length;
    const char *text = json_record_encode(json, JSON_C_TO_STRING_SPACED, &length);
    return save(folder, stem, ".json", text, length, why);
}

// --- disks ---------------------------------------------------------------------------------------

bool warm_record_load(struct warm_record *record, int folder, const char *label, struct text *why)
{
    CLEANUP_JSON struct json_object *json = NULL;
    void *map = NULL;
    bool is_loaded = load_json(folder, label, &json, why) &&
                     load(folder, label, ".map", &map, &record->map_bytes, why);
    record->map = map;
    if (!is_loaded)
        return false;
    for (unsigned i = 0; i < json_count(json, "images"); i++) {
        const char *stamp = json_object_get_string(json_element(json, "images", i));
        paths_add(&record->stamps, stamp != NULL ? stamp : "");
    }
    uint64_t applied = json_number(json, "applied");
    record->applied = (unsigned)applied;
    record->offset = json_number(json, "offset");
    record->is_repair = json_flag(json, "repair");
    return (applied <= record->stamps.count &&
            (record->stamps.count <= 1 || (applied > 0 && map != NULL))) ||
           is_invalid(label, why);
}

bool warm_record_save(const struct warm_record *record, int folder, const char *label,
                      struct text *why)
{
    CLEANUP_JSON struct json_object *json = json_object_new_object();
    struct json_object *images = json_add_array(json, "images");
    for (size_t i = 0; i < record->stamps.count; i++)
        json_append_text(images, record->stamps.each[i]);
    json_add_number(json, "applied", record->applied);
    json_add_number(json, "offset", record->offset);
    json_add_flag(json, "repair", record->is_repair);
    return save_json(folder, label, json, why);
}

bool warm_record_save_map(const struct warm_record *record, int folder, const char *label,
                          struct text *why)
{
    return save(folder, label, ".map", record->map, record->map_bytes, why);
}

void warm_record_deinit(struct warm_record *record)
{
    paths_deinit(&record->stamps);
    free(record->map);
    *record = (struct warm_record){0};
}

// --- the source ----------------------------------------------------------------------------------

bool warm_record_verify_source(int folder, const char *source, bool claims, struct text *why)
{
    CLEANUP_JSON struct json_object *json = NULL;
    if (!load_json(folder, "source", &json, why))
        return false;
    if (json == NULL) {
        json = json_object_new_object();
        json_add_text(json, "source", source);
        return !claims || save_json(folder, "source", json, why);
    }
    if (strcmp(json_text(json, "source"), source) == 0)
        return true;
    text_fail(why, CODE_EXISTS,
              "this name belongs to the warm import of another VM, %s; choose another with --name, "
              "or give that import up with `lunvm delete`",
              json_text(json, "source"));
    return false;
}

// --- the finished VM -----------------------------------------------------------------------------

bool warm_record_save_origin(const char *directory, const struct paths *origin, struct text *why)
{
    CLEANUP_CLOSE int folder = path_named_open(directory, O_RDONLY | O_DIRECTORY, 0);
    CLEANUP_JSON struct json_object *json = json_object_new_object();
    struct json_object *all = json_add_array(json, "origin");
    for (size_t i = 0; i < origin->count; i++)
        json_append_text(all, origin->each[i]);
    return folder < 0 ? fail(directory, folder, why)
                      : save_json(folder, WARM_ORIGIN_STEM, json, why);
}

bool warm_record_has_origin(const char *directory, const struct paths *origin)
{
    CLEANUP_CLOSE int folder = path_named_open(directory, O_RDONLY | O_DIRECTORY, 0);
    CLEANUP_JSON struct json_object *json = NULL;
    TEXT(ignored, 1); // the import is then refused, because the VM exists
    if (!load_json(folder, WARM_ORIGIN_STEM, &json, &ignored) ||
        json_count(json, "origin") != origin->count)
        return false;
    for (unsigned i = 0; i < origin->count; i++) {
        const char *text = json_object_get_string(json_element(json, "origin", i));
        if (text == NULL || strcmp(text, origin->each[i]) != 0)
            return false;
    }
    return true;
}
