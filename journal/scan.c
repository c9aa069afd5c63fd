// SPDX-License-Identifier: Apache-2.0
// Reading dead logs: from each header's tail along the chain of records to its end, into one plan.
// Where the chain ends the log ends; but a record whose header continues the chain and whose image
// is damaged, with a valid record behind it, is not the end: the next record was submitted only
// when this one was durable, so the medium has lost something.
//
// An unreadable block is never the end either (rule 133). A record's header that cannot be read may
// be that of a commit, so the scan fails. An unreadable image does no harm if replay does not need
// it, or if the block in place is a copy of it. Only a repair reads on behind such a
// header (journal/salvage.h).
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/block/medium.h"
#include "base/check.h"
#include "base/cleanup.h"
#include "base/crc32c.h"
#include "base/error.h"
#include "journal/plan.h"
#include "journal/salvage.h"
#include "journal/state.h"

enum { IMAGES_BEFORE_PAUSE = 256, FIRST_WINDOW_BLOCKS = 4 };

// Reads one log through a window of one chunk, with more read ahead the longer the log is: most
// logs are short.
struct log_reader {
    const struct journal_config *config;
    struct journal_ring ring;
    struct journal_identity identity;
    struct journal_chunk *window;
    uint64_t window_start;
    uint32_t window_count;              // blocks; 0: nothing is loaded
    uint32_t window_count_max;          // of the next one
    bool is_lost[JOURNAL_CHUNK_BLOCKS]; // in the window
    bool has_lost_image;
    bool has_lost_header;
    uint64_t record_version_max; // of the last record in the plan; 0: there is none
};

// Where the chain is expected to continue.
struct link {
    uint64_t position, sequence;
    uint32_t chain;
};

// A record whose header blocks were verified; `header` is malloc'ed.
struct found_record {
    struct journal_record head;
    uint8_t *header;
    uint32_t chain_after;
    uint32_t block_count;
};

static void found_record_deinit(struct found_record *found)
{
    free(found->header);
}

// --- the window ----------------------------------------------------------------------------------

static uint64_t log_end(const struct log_reader *reader)
{
    return reader->ring.tail + reader->ring.block_count;
}

static int load_window(struct log_reader *reader, uint64_t position)
{
    uint64_t left = log_end(reader) - position;
    uint32_t count = left < reader->window_count_max ? (uint32_t)left : reader->window_count_max;
    if (reader->window_count_max < JOURNAL_CHUNK_BLOCKS)
        reader->window_count_max *= 2;
    struct journal_span spans[2];
    uint32_t span_count = journal_ring_spans(&reader->ring, position, count, spans);
    int result = 0;
    for (size_t i = 0, done = 0; i < span_count && result == 0; done += spans[i++].block_count) {
        result = medium_read(reader->config->device, reader->config->environment->scheduler,
                             spans[i].block, spans[i].block_count,
                             reader->window->bytes + done * BLOCK_BYTES, reader->is_lost + done);
        if (result == -ERROR_BLOCK_UNREADABLE)
            result = 0;
    }
    reader->window_start = position;
    reader->window_count = result == 0 ? count : 0;
    if (result < 0)
        log_error(reader->config->log, -result,
                  "journal %u: reading the log at block %" PRIu64 " failed: %s",
                  reader->config->slot, spans[0].block, error_text(result));
    return result;
}

// The block at `position`, valid until the next call; NULL with `result` set if it cannot be read.
static const uint8_t *read_block(struct log_reader *reader, uint64_t position, int *result)
{
    CHECK(position < log_end(reader));
    if (position < reader->window_start ||
        position >= reader->window_start + reader->window_count) {
        *result = load_window(reader, position);
        if (*result < 0)
            return NULL;
    }
    size_t index = (size_t)(position - reader->window_start);
    *result = reader->is_lost[index] ? -ERROR_BLOCK_UNREADABLE : 0;
    return *result == 0 ? reader->window->bytes + index * BLOCK_BYTES : NULL;
}

static const uint8_t *read_header_block(struct log_reader *reader, uint64_t position, int *result)
{
    const uint8_t *block = read_block(reader, position, result);
    if (*result != -ERROR_BLOCK_UNREADABLE)
        return block;
    reader->has_lost_header = true;
    log_error(reader->config->log, ERROR_JOURNAL_RECORD,
              "journal %u: block %" PRIu64 " may begin a committed record, but %s",
              reader->config->slot, journal_ring_block(&reader->ring, position),
              error_text(*result));
    *result = -ERROR_JOURNAL_RECORD;
    return NULL;
}

// --- records -------------------------------------------------------------------------------------

static int copy_header(struct log_reader *reader, uint64_t position, struct found_record *found)
{
    uint32_t count = found->head.header_block_count;
    int result = 0;
    found->header = malloc((size_t)count * BLOCK_BYTES);
    CHECK(found->header != NULL);
    for (uint32_t i = 0; i < count; i++) {
        const uint8_t *block = read_header_block(reader, position + i, &result);
        if (block == NULL)
            return result;
        memcpy(found->header + (size_t)i * BLOCK_BYTES, block, BLOCK_BYTES);
    }
    return 0;
}

// 1 and `found` if the chain goes on at `position`, 0 if not, or -errno.
static int find_record(struct log_reader *reader, uint64_t position, uint64_t sequence,
                       uint32_t chain_before, struct found_record *found)
{
    int result = 0;
    *found = (struct found_record){0};
    if (position == log_end(reader))
        return 0;
    const uint8_t *block = read_header_block(reader, position, &result);
    if (block == NULL)
        return result;
    uint32_t left = (uint32_t)(log_end(reader) - position);
    if (!journal_record_decode(block, &reader->identity, sequence, position, left, &found->head))
        return 0;
    result = copy_header(reader, position, found);
    if (result < 0)
        return result;
    found->block_count = found->head.header_block_count + found->head.image_count;
    return journal_record_verify(found->header, &found->head, &reader->identity, chain_before,
                                 &found->chain_after);
}

// 1 if all readable images of the record are whole, 0 if not, or -errno.
static int check_images(struct log_reader *reader, const struct found_record *found)
{
    uint64_t first = found->head.position + found->head.header_block_count;
    int result = 0;
    for (uint32_t i = 0; i < found->head.image_count; i++) {
        struct journal_tag tag = journal_record_tag(found->header, &found->head, i);
        const uint8_t *block = read_block(reader, first + i, &result);
        if (result == -ERROR_BLOCK_UNREADABLE)
            reader->has_lost_image = true;
        else if (block == NULL)
            return result;
        else if (crc32c(0, block, BLOCK_BYTES) != tag.checksum)
            return 0;
        if (i % IMAGES_BEFORE_PAUSE == IMAGES_BEFORE_PAUSE - 1)
            journal_pause(reader->config->environment->scheduler);
    }
    return 1;
}

// An image is damaged: 0 if the log ends with this record, which was torn, else the error.
static int expect_end(struct log_reader *reader, const struct found_record *found)
{
    struct found_record next __attribute__((cleanup(found_record_deinit)));
    int result = find_record(reader, found->head.position + found->block_count,
                             found->head.sequence + 1, found->chain_after, &next);
    if (result <= 0)
        return result;
    log_error(reader->config->log, ERROR_JOURNAL_RECORD,
              "journal %u: record %" PRIu64 " at block %" PRIu64
              " is damaged, but the later record %" PRIu64 " is valid",
              reader->config->slot, found->head.sequence,
              journal_ring_block(&reader->ring, found->head.position), next.head.sequence);
    return -ERROR_JOURNAL_RECORD;
}

// --- into the plan -------------------------------------------------------------------------------

static int refuse_address(const struct log_reader *reader, const struct found_record *found,
                          uint64_t address)
{
    log_error(reader->config->log, ERROR_JOURNAL_RECORD,
              "journal %u: record %" PRIu64 " at block %" PRIu64 " has an image of block %" PRIu64
              ", which is outside the volume",
              reader->config->slot, found->head.sequence,
              journal_ring_block(&reader->ring, found->head.position), address);
    return -ERROR_JOURNAL_RECORD;
}

static int add_images(const struct log_reader *reader, const struct found_record *found,
                      uint32_t journal, struct journal_plan *plan, struct journal_scan *scan)
{
    uint64_t volume_blocks = reader->config->device->size_bytes / BLOCK_BYTES;
    uint64_t first = found->head.position + found->head.header_block_count;
    for (uint32_t i = 0; i < found->head.image_count; i++) {
        struct journal_tag tag = journal_record_tag(found->header, &found->head, i);
        if (tag.address >= volume_blocks)
            return refuse_address(reader, found, tag.address);
        struct journal_image image = {
            .address = tag.address,
            .version = tag.version,
            .lock = tag.lock,
            .journal = journal,
            .checksum = tag.checksum,
            .block = journal_ring_block(&reader->ring, first + i),
        };
        journal_plan_add_image(plan, &image, found->head.sequence);
        if (tag.version > scan->version_max)
            scan->version_max = tag.version;
    }
    scan->scanned_count += found->head.image_count;
    return 0;
}

static int add_record(struct log_reader *reader, const struct found_record *found, uint32_t journal,
                      struct journal_plan *plan, struct journal_scan *scan)
{
    const struct journal_record *head = &found->head;
    for (uint32_t i = 0; i < head->retire_count; i++)
        journal_plan_add_retire(plan, journal, journal_record_retire(found->header, head, i),
                                head->sequence);
    for (uint32_t i = 0; i < head->revoke_count; i++)
        journal_plan_add_revoke(plan, journal, journal_record_revoke(found->header, head, i));
    if (head->version_max > scan->version_max)
        scan->version_max = head->version_max;
    reader->record_version_max = head->version_max;
    scan->record_count++;
    return add_images(reader, found, journal, plan, scan);
}

// Follows the chain to its end, or to the record at which it fails.
static int scan_records(struct log_reader *reader, struct link *next, uint32_t journal,
                        struct journal_plan *plan, struct journal_scan *scan)
{
    for (;;) {
        struct found_record found __attribute__((cleanup(found_record_deinit)));
        int result = find_record(reader, next->position, next->sequence, next->chain, &found);
        if (result <= 0)
            return result;
        result = check_images(reader, &found);
        if (result == 0)
            return expect_end(reader, &found);
        if (result > 0)
            result = add_record(reader, &found, journal, plan, scan);
        if (result < 0)
            return result;
        *next = (struct link){next->position + found.block_count, next->sequence + 1,
                              found.chain_after};
    }
}

// --- behind an unreadable header -----------------------------------------------------------------

// The chain cannot show that a record is of this life of the log, but its clock does: all of an
// earlier life's are below `version_min`.
static bool is_later_record(const struct log_reader *reader, const uint8_t *block,
                            uint64_t position, uint64_t version_min, struct journal_record *head)
{
    uint64_t sequence = le64_get(((const struct journal_record_disk *)block)->sequence);
    return journal_record_decode(block, &reader->identity, sequence, position,
                                 (uint32_t)(log_end(reader) - position), head) &&
           head->version_max >= version_min;
}

// 1 and the head of the record after the lost one; 0 if there is none; or an error. A second
// unreadable block might be that head, or an image.
static int find_successor(struct log_reader *reader, const struct link *lost, uint64_t version_min,
                          struct journal_record *head)
{
    unsigned lost_count = 0;
    for (uint64_t position = lost->position; position < log_end(reader); position++) {
        int result;
        const uint8_t *block = read_block(reader, position, &result);
        if (block == NULL && (result != -ERROR_BLOCK_UNREADABLE || ++lost_count > 1))
            return result == -ERROR_BLOCK_UNREADABLE ? -ERROR_JOURNAL_RECORD : result;
        if (block != NULL && position > lost->position &&
            is_later_record(reader, block, position, version_min, head))
            return head->sequence == lost->sequence + 1 ? 1 : -ERROR_JOURNAL_RECORD;
        if (position % IMAGES_BEFORE_PAUSE == 0)
            journal_pause(reader->config->environment->scheduler);
    }
    return 0;
}

// A block that is no image must be one that the tags have filled, or it may be a damaged image. The
// images' locks are unknown, so no retire entry ends them.
static int add_untagged_images(struct log_reader *reader, const struct link *lost, uint64_t end,
                               uint64_t (*address_of)(const uint8_t *block),
                               struct journal_plan *plan)
{
    const struct journal_config *config = reader->config;
    uint64_t image_count = 0, owner;
    for (uint64_t position = lost->position; position < end; position++) {
        struct journal_image image = {.block = journal_ring_block(&reader->ring, position)};
        int result;
        const uint8_t *block = read_block(reader, position, &result);
        if (block == NULL && result != -ERROR_BLOCK_UNREADABLE)
            return result;
        if (block != NULL)
            image.address = address_of(block);
        if (block != NULL && config->callbacks->inspect(config->context, block, image.address,
                                                        &owner, &image.version)) {
            image.checksum = crc32c(0, block, BLOCK_BYTES);
            journal_plan_add_image(plan, &image, lost->sequence);
            image_count++;
        } else if (image_count > 0) {
            return -ERROR_JOURNAL_RECORD;
        }
    }
    return journal_record_blocks(image_count, 0, 0) == end - lost->position ? 0
                                                                            : -ERROR_JOURNAL_RECORD;
}

// Its header cannot be verified, so only its tags count, which its images confirm. Its checksum
// field continues the chain.
static int add_successor(struct log_reader *reader, struct found_record *found, struct link *next,
                         struct journal_plan *plan, struct journal_scan *scan)
{
    const struct journal_record *head = &found->head;
    int result = copy_header(reader, head->position, found);
    if (result < 0)
        return result;
    found->block_count = head->header_block_count + head->image_count;
    found->chain_after = le32_get(((const struct journal_record_disk *)found->header)->checksum);
    *next =
        (struct link){head->position + found->block_count, head->sequence + 1, found->chain_after};
    scan->version_max = MAX(scan->version_max, head->version_max);
    result = check_images(reader, found);
    if (result <= 0)
        return result < 0 ? result : expect_end(reader, found);
    result = add_images(reader, found, 0, plan, scan);
    return result < 0 ? result : scan_records(reader, next, 0, plan, scan);
}

static int scan_behind(struct log_reader *reader, const struct journal_header *header,
                       struct link *next, struct journal_plan *plan,
                       struct journal_salvage *salvage)
{
    struct found_record found __attribute__((cleanup(found_record_deinit))) = {};
    uint64_t before = reader->record_version_max;
    int result =
        find_successor(reader, next, before != 0 ? before : header->version_max + 1, &found.head);
    salvage->read_version_max = before;
    salvage->is_complete = result > 0;
    if (result <= 0)
        return result;
    result = add_untagged_images(reader, next, found.head.position, salvage->address_of, plan);
    return result < 0 ? result : add_successor(reader, &found, next, plan, &salvage->scan);
}

// --- all logs ------------------------------------------------------------------------------------

// `salvage` is NULL, or has `scan`.
static int scan_log(const struct journal_config *config, const struct journal_header *header,
                    uint32_t journal, struct journal_plan *plan, struct journal_scan *scan,
                    bool *has_lost_image, struct journal_salvage *salvage)
{
    struct link next = {header->tail_position, header->tail_sequence, header->tail_chain};
    struct journal_pool pool;
    journal_pool_init(&pool);
    struct log_reader reader = {
        .config = config,
        .ring = journal_ring_of(config, header),
        .identity = journal_identity_of(config, header),
        .window = journal_pool_get_chunk(&pool),
        .window_count_max = FIRST_WINDOW_BLOCKS,
    };
    int result = scan_records(&reader, &next, journal, plan, scan);
    if (salvage != NULL && reader.has_lost_header)
        result = scan_behind(&reader, header, &next, plan, salvage);
    *has_lost_image |= reader.has_lost_image;
    journal_pool_put_chunk(&pool, reader.window);
    journal_pool_deinit(&pool);
    return result;
}

static int scan_journal(const struct journal_config *config, uint32_t journal,
                        struct journal_plan *plan, struct journal_scan *scan, bool *has_lost_image,
                        struct journal_salvage *salvage)
{
    struct journal_header header;
    int result = journal_header_read(config, &header);
    if (result < 0)
        return result;
    scan->journal_count++;
    if (header.version_max > scan->version_max)
        scan->version_max = header.version_max;
    if (header.state == JOURNAL_STATE_CLEAN)
        return 0;
    scan->dirty_count++;
    return scan_log(config, &header, journal, plan, scan, has_lost_image, salvage);
}

static void take_images(struct journal_plan *plan, struct scheduler *scheduler,
                        struct journal_scan *scan)
{
    size_t size = journal_plan_size(plan);
    if (size == 0)
        return;
    scan->images = calloc(size, sizeof(*scan->images));
    CHECK(scan->images != NULL);
    while (journal_plan_size(plan) > 0) {
        scan->image_count +=
            journal_plan_take(plan, scan->images + scan->image_count, IMAGES_BEFORE_PAUSE);
        journal_pause(scheduler);
    }
}

static int read_image(const struct journal_config *config, const struct journal_image *image,
                      uint8_t *buffer)
{
    int result =
        medium_read(config->device, config->environment->scheduler, image->block, 1, buffer, NULL);
    if (result < 0)
        return result;
    return crc32c(0, buffer, BLOCK_BYTES) == image->checksum ? 0 : -ERROR_JOURNAL_RECORD;
}

// If the image is lost, it is read from its place from now on.
static int use_copy_if_lost(const struct journal_config *config, struct journal_image *image,
                            uint8_t *buffer)
{
    uint64_t in_log = image->block, owner, version;
    int result = read_image(config, image, buffer);
    if (result != -ERROR_BLOCK_UNREADABLE)
        return result;
    image->block = image->address;
    result = read_image(config, image, buffer);
    if (result < 0 && !error_is_check(result))
        return result;
    if (result == 0 &&
        config->callbacks->inspect(config->context, buffer, image->address, &owner, &version) &&
        version == image->version)
        return 0;
    log_error(config->log, ERROR_JOURNAL_RECORD,
              "journal %u: block %" PRIu64 " has the only image of block %" PRIu64 ", but %s",
              config->slot, in_log, image->address, error_text(-ERROR_BLOCK_UNREADABLE));
    return -ERROR_JOURNAL_RECORD;
}

static int replace_lost_images(const struct journal_config *configs, struct journal_scan *scan)
{
    CLEANUP_FREE uint8_t *buffer = block_buffer_new(BLOCK_BYTES);
    int result = 0;
    for (size_t i = 0; i < scan->image_count && result == 0; i++)
        result = use_copy_if_lost(&configs[scan->images[i].journal], &scan->images[i], buffer);
    if (result < 0)
        journal_scan_deinit(scan);
    return result;
}

static int scan_all(const struct journal_config *configs, size_t count, struct journal_scan *scan,
                    struct journal_salvage *salvage)
{
    *scan = (struct journal_scan){0};
    struct journal_plan *plan = journal_plan_new();
    bool has_lost_image = false;
    int result = 0;
    for (uint32_t i = 0; i < count && result == 0; i++)
        result = scan_journal(&configs[i], i, plan, scan, &has_lost_image, salvage);
    if (result == 0 && count > 0)
        take_images(plan, configs[0].environment->scheduler, scan);
    journal_plan_free(plan);
    return result == 0 && has_lost_image ? replace_lost_images(configs, scan) : result;
}

int journal_scan(const struct journal_config *configs, size_t count, struct journal_scan *scan)
{
    return scan_all(configs, count, scan, NULL);
}

int journal_salvage(const struct journal_config *config, struct journal_salvage *salvage)
{
    *salvage = (struct journal_salvage){.address_of = salvage->address_of, .is_complete = true};
    return scan_all(config, 1, &salvage->scan, salvage);
}

int journal_scan_read(const struct journal_config *configs, const struct journal_image *image,
                      uint8_t *buffer)
{
    int result = read_image(&configs[image->journal], image, buffer);
    return result == -ERROR_BLOCK_UNREADABLE ? -ERROR_JOURNAL_RECORD : result;
}

void journal_scan_deinit(struct journal_scan *scan)
{
    free(scan->images);
    *scan = (struct journal_scan){0};
}
