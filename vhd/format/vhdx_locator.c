// SPDX-License-Identifier: Apache-2.0
#include "vhd/format/vhdx_locator.h"

#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "vhd/format/parent_path.h"

static const char *const path_keys[VHDX_LOCATOR_PATHS] = {"relative_path", "volume_path",
                                                          "absolute_win32_path"};

// --- reading ---------------------------------------------------------------------------------

// "{83ed0ec3-24c8-49a6-a959-5e4bf1288bfb}", in either case.
static bool parse_guid(const char *text, struct vhdx_guid *guid)
{
    static const char digits[] = "0123456789abcdef";
    uint8_t uuid[16] = {0};
    unsigned nibbles = 0;
    for (; *text != '\0'; text++) {
        const char *digit = strchr(digits, *text | 0x20);
        if (*text == '{' || *text == '}' || *text == '-')
            continue;
        if (digit == NULL || nibbles == 32)
            return false;
        uuid[nibbles / 2] |= (uint8_t)((digit - digits) << (nibbles % 2 == 0 ? 4 : 0));
        nibbles++;
    }
    vhdx_guid_swap(uuid, guid->bytes);
    return nibbles == 32;
}

static char *take_string(const uint8_t *item, uint32_t length, le32_t offset_disk,
                         le16_t length_disk)
{
    uint32_t offset = le32_get(offset_disk), bytes = le16_get(length_disk);
    if (offset > length || bytes > length - offset)
        return NULL;
    return vhd_path_from_utf16(item + offset, bytes, false);
}

// Takes the value over.
static void take_pair(const char *key, char *value, struct vhdx_locator *locator)
{
    for (unsigned i = 0; i < VHDX_LOCATOR_PATHS; i++) {
        if (strcmp(key, path_keys[i]) == 0 && locator->paths[i] == NULL) {
            locator->paths[i] = value;
            return;
        }
    }
    if (strcmp(key, "parent_linkage") == 0)
        parse_guid(value, &locator->write);
    else if (strcmp(key, "parent_linkage2") == 0)
        parse_guid(value, &locator->write2);
    free(value);
}

static void close_gaps(struct vhdx_locator *locator)
{
    unsigned count = 0;
    for (unsigned i = 0; i < VHDX_LOCATOR_PATHS; i++) {
        char *path = locator->paths[i];
        locator->paths[i] = NULL;
        if (path != NULL)
            locator->paths[count++] = path;
    }
}

int vhdx_locator_decode(const uint8_t *item, uint32_t length, struct vhdx_locator *locator,
                        struct text *why)
{
    const struct vhdx_locator_disk *disk = (const void *)item;
    uint32_t count = le16_get(disk->count);
    *locator = (struct vhdx_locator){0};
    if (!vhdx_guid_equal(&disk->type, &vhdx_locator_type)) {
        text_add(why, "the parent locator has an unsupported type");
        return -ERROR_IMAGE_FEATURE;
    }
    if (count > (length - sizeof(*disk)) / sizeof(disk->entries[0])) {
        text_add(why, "the parent locator is damaged");
        return -ERROR_IMAGE_HEADER;
    }
    for (uint32_t i = 0; i < count; i++) {
        const struct vhdx_locator_entry_disk *entry = &disk->entries[i];
        char *key = take_string(item, length, entry->key_offset, entry->key_length);
        char *value = take_string(item, length, entry->value_offset, entry->value_length);
        if (key != NULL && value != NULL)
            take_pair(key, value, locator);
        else
            free(value);
        free(key);
    }
    close_gaps(locator);
    return 0;
}

// --- writing ---------------------------------------------------------------------------------

struct writer {
    uint8_t *item;
    uint32_t used, capacity;
    bool is_full;
};

static void put_string(struct writer *writer, const char *text, bool is_path, le32_t *offset,
                       le16_t *length)
{
    uint8_t *to = writer->item + writer->used;
    size_t room = writer->capacity - writer->used, prefix = 0;
    if (is_path && text[0] == '/') // absolute_win32_path is an extended-length path
        prefix = vhd_path_to_utf16("\\\\?\\", false, false, to, room);
    size_t bytes = prefix + vhd_path_to_utf16(text, is_path, false, to + prefix, room - prefix);
    writer->is_full = writer->is_full || bytes == prefix || bytes > UINT16_MAX;
    *offset = le32_make(writer->used);
    *length = le16_make((uint16_t)bytes);
    writer->used += (uint32_t)bytes;
}

static void guid_to_text(const struct vhdx_guid *guid, struct text *text)
{
    uint8_t uuid[16];
    vhdx_guid_swap(guid->bytes, uuid);
    text_add(text, "{");
    text_add_uuid(text, uuid);
    text_add(text, "}");
}

uint32_t vhdx_locator_encode(const struct vhdx_guid *write, const struct vhdx_guid *write2,
                             const char *relative, const char *absolute, uint8_t *item,
                             uint32_t capacity)
{
    TEXT(first, 64);
    TEXT(second, 64);
    guid_to_text(write, &first);
    guid_to_text(write2, &second);
    const struct {
        const char *key, *value;
        bool is_path;
    } pairs[] = {
        {"parent_linkage", first.bytes, false},
        {"parent_linkage2", vhdx_guid_is_zero(write2) ? NULL : second.bytes, false},
        {"relative_path", relative, true},
        {"absolute_win32_path", absolute, true},
    };
    struct vhdx_locator_disk *disk = (void *)item;
    struct writer writer = {.item = item, .capacity = capacity};
    writer.used = sizeof(*disk) + 4 * sizeof(disk->entries[0]);
    if (capacity < writer.used)
        return 0;
    memset(item, 0, writer.used);
    disk->type = vhdx_locator_type;
    unsigned count = 0;
    for (unsigned i = 0; i < 4; i++) {
        struct vhdx_locator_entry_disk *entry = &disk->entries[count];
        if (pairs[i].value == NULL)
            continue;
        put_string(&writer, pairs[i].key, false, &entry->key_offset, &entry->key_length);
        put_string(&writer, pairs[i].value, pairs[i].is_path, &entry->value_offset,
                   &entry->value_length);
        count++;
    }
    disk->count = le16_make((uint16_t)count);
    return writer.is_full ? 0 : writer.used;
}
