// SPDX-License-Identifier: Apache-2.0
#include "fs/check/bad_journal.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/block/medium.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "base/memory.h"
#include "fs/check/block_reader.h"
#include "fs/check/check.h"
#include "journal/salvage.h"

enum { READ_BLOCKS = 256 };

struct salvaged_journal {
    struct salvaged_journal *next;
    struct journal_config config;
    struct journal_salvage salvage;
};

void bad_journals_free(struct salvaged_journal *journals)
{
    for (struct salvaged_journal *next; journals != NULL; journals = next) {
        next = journals->next;
        journal_scan_deinit(&journals->salvage.scan);
        free(journals);
    }
}

// 0 if the bytes are no metadata of this volume that belongs at `address`.
static uint64_t version_at(const struct check *check, uint64_t address, const void *bytes)
{
    const struct block_header_disk *header = bytes;
    const struct block_expectation any = {check->geometry.format_id, address,
                                          le64_get(header->owner),
                                          (enum block_type)le16_get(header->type)};
    return format_block_verify(bytes, &any) == 0 ? format_block_version(bytes) : 0;
}

static int compare_address(const void *address, const void *image)
{
    uint64_t x = *(const uint64_t *)address, y = ((const struct journal_image *)image)->address;
    return x < y ? -1 : x > y;
}

// The newest one of all salvaged journals, or NULL.
static const struct journal_image *find_image(const struct check *check, uint64_t address,
                                              const struct journal_config **config)
{
    const struct journal_image *newest = NULL;
    for (const struct salvaged_journal *j = check->salvaged_journals; j != NULL; j = j->next) {
        const struct journal_scan *scan = &j->salvage.scan;
        const struct journal_image *image = scan->image_count == 0
                                                ? NULL
                                                : bsearch(&address, scan->images, scan->image_count,
                                                          sizeof(*image), compare_address);
        if (image != NULL && (newest == NULL || image->version > newest->version)) {
            newest = image;
            *config = &j->config;
        }
    }
    return newest;
}

void bad_journals_offer(struct check *check, const struct block_expectation *expected, void *buffer)
{
    const struct journal_config *config;
    const struct journal_image *image = find_image(check, expected->address, &config);
    if (image == NULL || change_log_find(&check->changes, image->address) != NULL ||
        version_at(check, image->address, buffer) >= image->version)
        return;
    CLEANUP_FREE struct block_header_disk *bytes = block_buffer_new(BLOCK_BYTES);
    struct block_expectation wanted = *expected;
    int result = journal_scan_read(config, image, (uint8_t *)bytes);
    if (result != 0) { // It was readable a moment ago, and no finding counts without it.
        check->read_error = result;
        check->problems.is_off = true;
        return;
    }
    if (wanted.owner == BLOCK_READER_ANY_OWNER)
        wanted.owner = le64_get(bytes->owner);
    if (format_block_verify(bytes, &wanted) != 0)
        return;
    change_log_add(&check->changes, image->address, bytes);
    memcpy(buffer, bytes, BLOCK_BYTES);
}

// --- the files that lose changes -----------------------------------------------------------------

// Each change of a file or directory changes a block that it had before. So if the log has a newer
// version of a block than the repair will see, its owner loses something.
static int note_if_newer(struct check *check, const struct block_header_disk *image,
                         uint64_t version_min, struct block_set *noted)
{
    uint64_t address = le64_get(image->address), owner = le64_get(image->owner);
    uint16_t type = le16_get(image->type);
    uint8_t seen[BLOCK_BYTES] __attribute__((aligned(8)));
    const struct journal_config *config;
    if ((type != BLOCK_TYPE_INODE && type != BLOCK_TYPE_TREE_NODE) ||
        !geometry_is_data_range(&check->geometry, owner, 1) || block_set_has(noted, owner) ||
        version_at(check, address, image) <= version_min)
        return 0;
    int result = block_reader_read(check->reader, address, seen);
    if (result < 0)
        return error_is_check(result) ? 0 : result;
    const struct journal_image *salvaged = find_image(check, address, &config);
    uint64_t version =
        MAX(version_at(check, address, seen), salvaged != NULL ? salvaged->version : 0);
    if (version != 0 && version < format_block_version(image)) {
        block_set_add(noted, owner);
        block_numbers_add(&check->outdated_inodes, owner);
    }
    return 0;
}

// The whole journal is read, since its header may be what is damaged.
static int find_outdated(struct check *check, const struct journal_config *config,
                         uint64_t version_min)
{
    CLEANUP_FREE uint8_t *bytes = block_buffer_new((size_t)READ_BLOCKS * BLOCK_BYTES);
    struct block_set noted = {};
    int result = 0;
    for (uint32_t at = 0; at < config->block_count && result == 0; at += READ_BLOCKS) {
        size_t count = MIN(READ_BLOCKS, config->block_count - at);
        check_breathe(check);
        result = medium_read(check->device, check->environment->scheduler, config->start_block + at,
                             count, bytes, NULL);
        result = result == -ERROR_BLOCK_UNREADABLE ? 0 : result;
        for (size_t i = 0; i < count && result == 0; i++)
            result =
                note_if_newer(check, (const void *)(bytes + i * BLOCK_BYTES), version_min, &noted);
    }
    block_set_deinit(&noted);
    return result;
}

static uint64_t address_of(const uint8_t *block)
{
    return le64_get(((const struct block_header_disk *)block)->address);
}

int bad_journal_examine(struct check *check, uint32_t slot)
{
    struct salvaged_journal *journal = memory_new(sizeof(*journal));
    const struct journal_salvage *salvage = &journal->salvage;
    check_configure_journal(check, slot, &journal->config);
    journal->salvage.address_of = address_of;
    int result = journal_salvage(&journal->config, &journal->salvage);
    if (result < 0) {
        check->lost_journals |= (uint64_t)1 << slot;
        result = error_is_check(result) ? find_outdated(check, &journal->config, 0) : result;
        free(journal);
        return result;
    }
    lamport_observe(&check->clock, salvage->scan.version_max);
    journal->next = check->salvaged_journals;
    check->salvaged_journals = journal;
    return salvage->is_complete ? 0
                                : find_outdated(check, &journal->config, salvage->read_version_max);
}
