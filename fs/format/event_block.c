// SPDX-License-Identifier: Apache-2.0
#include "fs/format/event_block.h"

#include <string.h>

#include "base/check.h"
#include "base/crc32c.h"

enum { NAME_LENGTH_MAX = 95, KIND_LENGTH_MAX = 47, MESSAGE_LENGTH_MAX = 639 };

_Static_assert(sizeof(struct event_record_disk) + 5 * NAME_LENGTH_MAX + KIND_LENGTH_MAX +
                       MESSAGE_LENGTH_MAX + EVENT_TEXT_COUNT <=
                   EVENT_RECORD_BYTES_MAX,
               "every record can be encoded");

// --- records ---------------------------------------------------------------------------------

static size_t stored_length(const char *text, enum event_text which)
{
    size_t most = which == EVENT_TEXT_MESSAGE ? MESSAGE_LENGTH_MAX
                  : which == EVENT_TEXT_KIND  ? KIND_LENGTH_MAX
                                              : NAME_LENGTH_MAX;
    size_t length = strlen(text);
    if (length <= most)
        return length;
    // A UTF-8 character has at most three continuation bytes.
    length = most;
    while (length > most - 3 && (text[length] & 0xc0) == 0x80)
        length--;
    return length;
}

static uint32_t checksum_of(const uint8_t *bytes, size_t length, uint32_t seed)
{
    return crc32c(seed, bytes + sizeof(le32_t), length - sizeof(le32_t));
}

size_t event_record_encode(const struct event_record *record, uint32_t seed,
                           uint8_t bytes[EVENT_RECORD_BYTES_MAX])
{
    struct event_record_disk *disk = (struct event_record_disk *)bytes;
    size_t length = sizeof(*disk);
    CHECK(record->level < EVENT_LEVEL_COUNT);
    for (enum event_text i = 0; i < EVENT_TEXT_COUNT; i++) {
        const char *text = record->texts[i] != NULL ? record->texts[i] : "";
        if (i == EVENT_TEXT_VM_ID && text[0] == '\0')
            break;
        size_t text_length = stored_length(text, i);
        memcpy(bytes + length, text, text_length);
        length += text_length;
        bytes[length++] = '\0';
    }
    disk->length = le16_make((uint16_t)length);
    disk->code = le16_make(record->code);
    disk->id = le64_make(record->id);
    disk->time_ms = le64_make(record->time_ms);
    disk->order = le64_make(record->order);
    disk->level = record->level;
    disk->checksum = le32_make(checksum_of(bytes, length, seed));
    return length;
}

size_t event_record_decode(const uint8_t *bytes, size_t available, uint32_t seed,
                           struct event_record *record)
{
    const struct event_record_disk *disk = (const struct event_record_disk *)bytes;
    size_t offset = sizeof(*disk);
    if (available < offset)
        return 0;
    size_t length = le16_get(disk->length);
    if (length < offset || length > available || length > EVENT_RECORD_BYTES_MAX ||
        le32_get(disk->checksum) != checksum_of(bytes, length, seed) ||
        disk->level >= EVENT_LEVEL_COUNT)
        return 0;
    *record = (struct event_record){
        .id = le64_get(disk->id),
        .time_ms = le64_get(disk->time_ms),
        .order = le64_get(disk->order),
        .code = le16_get(disk->code),
        .level = disk->level,
    };
    for (enum event_text i = 0; i < EVENT_TEXT_COUNT; i++) {
        const uint8_t *end = memchr(bytes + offset, '\0', length - offset);
        if (end == NULL && i == EVENT_TEXT_VM_ID) {
            record->texts[i] = (const char *)bytes + offset - 1; // the zero before it
            break;
        }
        if (end == NULL)
            return 0;
        record->texts[i] = (const char *)bytes + offset;
        offset = (size_t)(end - bytes) + 1;
    }
    return length;
}

uint32_t event_record_class(const struct event_record *record)
{
    const char *kind = record->texts[EVENT_TEXT_KIND];
    return crc32c(record->level, kind, strlen(kind));
}

// --- blocks ----------------------------------------------------------------------------------

uint32_t event_volume_seed(const struct geometry *geometry)
{
    return crc32c(0, geometry->format_id, sizeof(geometry->format_id));
}

void event_block_init(uint8_t block[BLOCK_BYTES], uint64_t serial)
{
    const struct event_block_disk header = {le32_make(EVENT_BLOCK_MAGIC),
                                            le32_make(EVENT_BLOCK_LAYOUT), le64_make(serial)};
    memset(block, 0, BLOCK_BYTES);
    memcpy(block, &header, sizeof(header));
}

struct event_cursor event_block_open(const uint8_t block[BLOCK_BYTES], uint32_t volume_seed)
{
    struct event_block_disk header;
    memcpy(&header, block, sizeof(header));
    if (le32_get(header.magic) != EVENT_BLOCK_MAGIC ||
        le32_get(header.layout) != EVENT_BLOCK_LAYOUT)
        return (struct event_cursor){.block = block};
    return (struct event_cursor){block, crc32c(volume_seed, block, sizeof(header)), sizeof(header)};
}

size_t event_block_next(struct event_cursor *cursor, struct event_record *record)
{
    if (cursor->offset == 0)
        return 0;
    size_t length = event_record_decode(cursor->block + cursor->offset,
                                        BLOCK_BYTES - cursor->offset, cursor->seed, record);
    cursor->offset += length;
    return length;
}

bool event_block_append(uint8_t block[BLOCK_BYTES], struct event_cursor *cursor,
                        const struct event_record *record)
{
    uint8_t bytes[EVENT_RECORD_BYTES_MAX];
    CHECK(cursor->block == block && cursor->offset != 0);
    size_t length = event_record_encode(record, cursor->seed, bytes);
    if (length > BLOCK_BYTES - cursor->offset)
        return false;
    memcpy(block + cursor->offset, bytes, length);
    cursor->offset += length;
    // A torn write may have left valid records behind an invalid one.
    memset(block + cursor->offset, 0, BLOCK_BYTES - cursor->offset);
    return true;
}

// --- the archive -----------------------------------------------------------------------------

// The space in front of the slot table is not used: the map of groups grows into it.
static uint64_t blocks_behind_slots(const struct geometry *g)
{
    uint64_t end = geometry_slot_table_end(g);
    return end < FORMAT_SUPERBLOCK_COPY_BLOCK && g->journal_block > FORMAT_SUPERBLOCK_COPY_BLOCK
               ? FORMAT_SUPERBLOCK_COPY_BLOCK - end
               : 0;
}

uint32_t geometry_event_archive_count(const struct geometry *g)
{
    uint64_t count = blocks_behind_slots(g) + (g->ag_base_block - geometry_journals_end(g));
    return count < EVENT_ARCHIVE_BLOCKS_MAX ? (uint32_t)count : EVENT_ARCHIVE_BLOCKS_MAX;
}

uint64_t geometry_event_archive_block(const struct geometry *g, uint32_t index)
{
    uint64_t first_count = blocks_behind_slots(g);
    CHECK(index < geometry_event_archive_count(g));
    return index < first_count ? geometry_slot_table_end(g) + index
                               : geometry_journals_end(g) + (index - first_count);
}
