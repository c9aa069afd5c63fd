// SPDX-License-Identifier: Apache-2.0
#include "fs/qualify/blank.h"

#include <errno.h>

#include "base/memory.h"
#include "fs/probe/signatures.h"
#include "fs/probe/volume_probe.h"
#include "fs/qualify/board.h"
#include "fs/qualify/keys.h"
#include "fs/qualify/pattern.h"

enum { SAMPLES_MIN = 64, TRIES = 3 };

static bool is_on_board(uint64_t offset)
{
    return offset >= BOARD_OFFSET && offset < BOARD_OFFSET + BOARD_BYTES;
}

// Zeroes count too.
static bool is_ours(const void *block, uint64_t offset)
{
    return pattern_is_ours(block, BLOCK_BYTES) ||
           (is_on_board(offset) && memcmp(block, SEAT_MARK, sizeof(SEAT_MARK)) == 0);
}

// --- before the test -----------------------------------------------------------------------------

static bool expects_test(const struct trial *trial)
{
    return trial->has_met || trial->options.only_cleans;
}

// Up to 1 MiB. A read may overlap another host's first write of its seat, so it is repeated.
static bool verify_range(struct trial *trial, const struct subject_path *path, size_t length,
                         uint64_t offset)
{
    size_t at = 0;
    for (unsigned i = 0; i < TRIES && at < length; i++) {
        int result = subject_transfer(path, TRANSFER_READ, trial->buffer, length, offset);
        if (result != 0)
            return trial_abort(trial, "cannot read %s at byte %llu: %s", path->label,
                               (unsigned long long)offset, keys_error_text(result));
        for (; at < length && is_ours(trial->buffer + at, offset + at); at += BLOCK_BYTES) {
            const struct seat_disk *seat = (const void *)(trial->buffer + at);
            if (!expects_test(trial) && board_is_seat(seat) && le64_get(seat->group) != 0)
                return trial_abort(trial, BLANK_HAS_TEST);
        }
    }
    if (at < length)
        return trial_abort(trial,
                           "it holds data of an unknown format at byte %llu of %s. The test needs "
                           "a LUN that reads as zeroes",
                           (unsigned long long)offset + at, path->label);
    return trial_continues(trial);
}

static bool verify_path(struct trial *trial, const struct subject_path *path)
{
    uint64_t far[FAR_BLOCKS_MAX];
    unsigned count = far_offsets(trial->lun.whole.device.size_bytes, far);
    bool is_blank = true;
    for (uint64_t at = 0; is_blank && at < region_offset(trial->options.host_count); at += MIB)
        is_blank = verify_range(trial, path, MIB, at);
    for (uint64_t at = trial->lun.page_area.begin; is_blank && at < trial->lun.page_area.end;
         at += MIB)
        is_blank = verify_range(trial, path, MIB, at);
    for (unsigned i = 0; is_blank && i < count; i++)
        is_blank = verify_range(trial, path, BLOCK_BYTES, far[i]);
    return is_blank && verify_range(trial, path, MIB, far[count - 1] - MIB);
}

static bool verify_keys(struct trial *trial)
{
    struct key_census census;
    int result = keys_count(trial, &census);
    trial->has_reservations = result == 0;
    if (result != 0 && result != -EOPNOTSUPP && result != -ENOTTY && result != -EINVAL)
        return trial_abort(trial, "cannot read its reservation keys: %s", keys_error_text(result));
    if (census.type != RESERVATION_TYPE_NONE && census.ours + census.foreign == 0)
        return trial_abort(trial, "it is reserved although it has no key, which is a fault of the "
                                  "target. Remove the LUN there and add it again");
    if (census.foreign > 0)
        return trial_abort(trial, "it is in use: it has a reservation or a registered key. If no "
                                  "host uses it, 'lunfs unreserve' removes them");
    return census.ours == 0 || expects_test(trial) || trial_abort(trial, BLANK_HAS_TEST);
}

// This only names the data. Whatever libblkid finds, verify_path would find too.
static bool verify_signatures(struct trial *trial)
{
    struct geometry geometry;
    TEXT(what, 128);
    if (volume_probe(trial->options.device, &geometry) == 0)
        text_add(&what, "a lunfs volume");
    else if (signatures_find(trial->options.device, &what) != 1)
        return true;
    return trial_abort(trial, "it holds %s. The test needs a blank LUN", what.bytes);
}

bool blank_verify(struct trial *trial)
{
    bool is_blank = (trial->has_met || verify_signatures(trial)) && verify_keys(trial);
    for (unsigned i = 0; is_blank && i < trial->lun.path_count; i++)
        is_blank = verify_path(trial, subject_disk(&trial->lun, i));
    return is_blank;
}

// Each pass reads halfway between the places that were read before.
bool blank_search(struct trial *trial, uint64_t ms)
{
    uint64_t size = trial->lun.whole.device.size_bytes, end_ms = trial_now_ms() + ms;
    uint64_t end = size / BLOCK_BYTES * BLOCK_BYTES;
    unsigned count = 0;
    for (uint64_t gap = UINT64_C(1) << 62; gap >= MIB; gap /= 2) {
        for (uint64_t at = gap; at < end; at += 2 * gap) {
            if (count >= SAMPLES_MIN && trial_now_ms() > end_ms)
                return true;
            if (!verify_range(trial, subject_disk(&trial->lun, count++),
                              end - at < MIB ? end - at : MIB, at))
                return false;
            trial->scanned_bytes += MIB;
        }
    }
    trial->scanned_bytes = size;
    return true;
}

// --- after the test ------------------------------------------------------------------------------

// The bytes of test data in the buffer from `at` on.
static size_t measure_test_data(const uint8_t *buffer, size_t at, size_t length, uint64_t offset)
{
    size_t end = at;
    while (end < length && !memory_is_zero(buffer + end, BLOCK_BYTES) &&
           is_ours(buffer + end, offset + end))
        end += BLOCK_BYTES;
    return end - at;
}

// With plain writes, because the LUN may have failed the checks of the other ways.
static bool restore_range(struct trial *trial, const struct subject_path *path, size_t length,
                          uint64_t offset)
{
    for (unsigned i = 0; i <= TRIES; i++) {
        bool is_blank = true;
        trial->progress_ms = trial_now_ms();
        if (subject_transfer(path, TRANSFER_READ, trial->buffer, length, offset) != 0)
            continue;
        for (size_t at = 0, bytes; at < length; at += bytes + BLOCK_BYTES) {
            bytes = measure_test_data(trial->buffer, at, length, offset);
            if (bytes == 0)
                continue;
            is_blank = false;
            memset(trial->buffer + at, 0, bytes);
            subject_transfer(path, TRANSFER_WRITE, trial->buffer + at, bytes, offset + at);
        }
        if (is_blank)
            return true;
    }
    return false;
}

bool blank_restore(struct trial *trial, unsigned host_count)
{
    const struct subject_path *whole = &trial->lun.whole;
    uint64_t far[FAR_BLOCKS_MAX];
    bool is_blank = true;
    for (unsigned i = far_offsets(whole->device.size_bytes, far); is_blank && i-- > 0;)
        is_blank = restore_range(trial, whole, BLOCK_BYTES, far[i]);
    for (uint64_t at = trial->lun.page_area.begin; is_blank && at < trial->lun.page_area.end;
         at += MIB)
        is_blank = restore_range(trial, whole, MIB, at);
    for (uint64_t at = region_offset(host_count) - MIB; is_blank && at >= BOARD_OFFSET; at -= MIB)
        is_blank = restore_range(trial, whole, MIB, at);
    subject_transfer(whole, TRANSFER_FLUSH, NULL, 0, 0); // has a check of its own
    return is_blank;
}

bool blank_restore_seat(struct trial *trial)
{
    return restore_range(trial, subject_disk(&trial->lun, 0), BLOCK_BYTES,
                         BOARD_OFFSET + (uint64_t)trial->place * BLOCK_BYTES);
}
