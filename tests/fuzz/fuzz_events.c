// SPDX-License-Identifier: Apache-2.0
// A block of the event history. The script is a byte that says how many records get a correct
// checksum, and then the block. Every record that is decoded lies inside the block, and can be
// stored again.
#include <string.h>

#include "base/check.h"
#include "base/crc32c.h"
#include "fs/format/event_block.h"
#include "tests/fuzz/fuzz.h"

enum { VOLUME_SEED = 7 };

enum { MARK_RECORDS, MARK_NO_HEADER, MARK_INVALID };
static const char *const marks[] = {
    "several records",
    "a block without a header",
    "an invalid record with a correct checksum",
    NULL,
};

// False if its length is impossible.
static bool seal(uint8_t *block, const struct event_cursor *cursor)
{
    struct event_record_disk *disk = (struct event_record_disk *)(block + cursor->offset);
    size_t left = BLOCK_BYTES - cursor->offset;
    if (left < sizeof(*disk) || le16_get(disk->length) < sizeof(*disk) ||
        le16_get(disk->length) > left)
        return false;
    disk->checksum = le32_make(crc32c(cursor->seed, block + cursor->offset + sizeof(le32_t),
                                      le16_get(disk->length) - sizeof(le32_t)));
    return true;
}

static void store_again(const struct event_record *record, const uint8_t *end, size_t length)
{
    uint8_t bytes[EVENT_RECORD_BYTES_MAX];
    struct event_record again;
    for (int i = 0; i < EVENT_TEXT_COUNT; i++)
        CHECK((const uint8_t *)record->texts[i] + strlen(record->texts[i]) < end);
    size_t stored = event_record_encode(record, 0, bytes);
    CHECK(stored <= length && event_record_decode(bytes, stored, 0, &again) == stored);
    CHECK(again.id == record->id && again.order == record->order);
}

static uint64_t run(const uint8_t *bytes, size_t length)
{
    uint8_t block[BLOCK_BYTES];
    struct fuzz_script script = {bytes, length};
    struct event_record record;
    unsigned sealed_count = fuzz_take_byte(&script);
    fuzz_take(&script, block, sizeof(block));
    struct event_cursor cursor = event_block_open(block, VOLUME_SEED);
    if (cursor.offset == 0)
        return event_block_next(&cursor, &record) == 0 ? 1u << MARK_NO_HEADER : 0;
    for (unsigned count = 0;; count++) {
        bool is_sealed = count < sealed_count && seal(block, &cursor);
        size_t record_length = event_block_next(&cursor, &record);
        CHECK(cursor.offset <= BLOCK_BYTES);
        if (record_length == 0)
            return (count > 1 ? 1u << MARK_RECORDS : 0) | (is_sealed ? 1u << MARK_INVALID : 0);
        store_again(&record, block + cursor.offset, record_length);
    }
}

static size_t seed(unsigned number, uint8_t *bytes)
{
    const struct event_record record = {.id = 1, .texts = {"n1", "vm.start", "started web", "web"}};
    uint8_t *block = bytes + 1;
    bytes[0] = UINT8_MAX;
    event_block_init(block, 1);
    struct event_cursor cursor = event_block_open(block, VOLUME_SEED);
    for (int i = 0; i < 3; i++)
        CHECK(event_block_append(block, &cursor, &record));
    if (number == 1)
        block[0] = 0;
    if (number == 2)
        block[cursor.offset - 1] = 'x'; // the last text has no end
    return number < 3 ? 1 + cursor.offset : 0;
}

const struct fuzz_target fuzz_target = {"events", run, seed, marks};
