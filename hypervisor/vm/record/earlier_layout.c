// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/record/earlier_layout.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/draft.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/space/full_volume.h"
#include "vhd/host/name.h"

enum { FILE_BYTES_MAX = 16 << 20 };

static int read_file(int folder, const char *name, struct json_object **record)
{
    CLEANUP_CLOSE int file = path_beneath_open(folder, name, O_RDONLY, 0);
    int result = json_record_read(file, FILE_BYTES_MAX, record);
    return result == -ENOENT ? 0 : result;
}

static struct json_object *find_entry(struct json_object *entries, const char *member,
                                      const char *value, const struct json_object *except)
{
    for (size_t i = 0; i < json_length(entries); i++) {
        struct json_object *entry = json_at(entries, i);
        if (entry != except && strcmp(json_text(entry, member), value) == 0)
            return entry;
    }
    return NULL;
}

static void add_serials(struct json_object *entries, struct json_object *serials)
{
    json_object_object_foreach(serials, file, value)
    {
        (void)value;
        const char *serial = json_text(serials, file);
        if (*file == '\0' || *serial == '\0' || strlen(serial) >= DISK_SERIAL_BYTES)
            continue;
        struct json_object *entry =
            find_entry(entries, "file", file, NULL) ?: json_append_object(entries);
        json_add_text(entry, "file", file);
        json_add_text(entry, "serial", serial);
    }
}

int earlier_layout_read(int folder, bool needs_ids, struct json_object **list, const char **failed)
{
    CLEANUP_JSON struct json_object *serials = NULL;
    *list = NULL;
    *failed = EARLIER_DISK_LIST;
    int result = needs_ids ? read_file(folder, EARLIER_DISK_LIST, list) : 0;
    // A link or a special file is no list, and whoever may not read it cannot change the VM.
    if (result != 0 && result != -ELOOP && result != -ENXIO && result != -EMLINK &&
        result != -EACCES)
        return result;
    *list = *list ?: json_object_new_object();
    if (json_count(*list, "disks") == 0)
        json_add_array(*list, "disks");
    *failed = EARLIER_SERIALS;
    result = read_file(folder, EARLIER_SERIALS, &serials);
    if (serials != NULL)
        add_serials(json_object_object_get(*list, "disks"), serials);
    return result;
}

int earlier_layout_list_images(int folder, struct disk_records *records)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    int result = paths_add_entries(&names, folder, ".");
    for (size_t i = 0; i < names.count; i++) {
        if (*names.each[i] != '.' && vhd_format_of_name(names.each[i]) != VHD_FORMAT_AUTO)
            disk_records_get(records, names.each[i]);
    }
    return result;
}

struct json_object *earlier_layout_encode_list(const struct disk_records *records)
{
    struct json_object *list = disk_records_encode(records);
    json_add_number(list, "version", 1);
    for (unsigned i = 0; i < json_count(list, "disks"); i++)
        json_object_object_del(json_element(list, "disks", i), "serial");
    return list;
}

struct json_object *earlier_layout_encode_serials(const struct disk_records *records)
{
    struct json_object *serials = json_object_new_object();
    for (size_t i = 0; i < records->count; i++) {
        if (*records->each[i].serial != '\0')
            json_add_text(serials, records->each[i].file, records->each[i].serial);
    }
    return serials;
}

int earlier_layout_store_serials(int folder, const struct disk_records *records)
{
    CLEANUP_JSON struct json_object *serials = earlier_layout_encode_serials(records);
    struct draft_content content = {.mode = 0644, .temporary = "." EARLIER_SERIALS};
    content.bytes = json_record_encode(
        serials, JSON_C_TO_STRING_PRETTY | JSON_C_TO_STRING_NOSLASHESCAPE, &content.length);
    return full_volume_settle(folder, EARLIER_SERIALS, serials,
                              draft_replace(folder, EARLIER_SERIALS, &content));
}

void earlier_layout_remove(int folder)
{
    unlinkat(folder, EARLIER_DISK_LIST, 0);
    if (unlinkat(folder, EARLIER_SERIALS, 0) == 0)
        full_volume_remove_spare(folder, EARLIER_SERIALS);
}
