// SPDX-License-Identifier: Apache-2.0
#include "vhd/format/vhdx_log_format.h"

#include <stdlib.h>
#include <string.h>

#include "base/crc32c.h"
#include "base/error.h"
#include "base/memory.h"

enum { SECTOR = VHDX_LOG_SECTOR_BYTES };

// What is known of the entry that begins at a sector of the log; length 0: none does.
struct found {
    uint64_t sequence;
    uint32_t length, tail;
};

// --- one entry -------------------------------------------------------------------------------

static uint32_t entry_checksum(const void *entry, size_t length)
{
    static const uint8_t zero[4];
    uint32_t crc = crc32c(crc32c(0, entry, 4), zero, sizeof(zero));
    return crc32c(crc, (const uint8_t *)entry + 8, length - 8);
}

void vhdx_log_entry_seal(void *bytes)
{
    struct vhdx_log_entry_disk *entry = bytes;
    entry->checksum = le32_make(entry_checksum(entry, le32_get(entry->length)));
}

static uint64_t descriptor_bytes(const struct vhdx_log_entry_disk *entry)
{
    uint64_t bytes = sizeof(*entry) + (uint64_t)le32_get(entry->descriptor_count) *
                                          sizeof(struct vhdx_log_descriptor_disk);
    return (bytes + SECTOR - 1) / SECTOR * SECTOR;
}

static const struct vhdx_log_descriptor_disk *
descriptors_of(const struct vhdx_log_entry_disk *entry)
{
    return (const struct vhdx_log_descriptor_disk *)(entry + 1);
}

static bool is_data(const struct vhdx_log_descriptor_disk *descriptor)
{
    return memcmp(descriptor->signature, "desc", 4) == 0;
}

static bool has_good_data(const struct vhdx_log_data_disk *data, uint64_t sequence)
{
    return memcmp(data->signature, "data", 4) == 0 &&
           le32_get(data->sequence_high) == (uint32_t)(sequence >> 32) &&
           le32_get(data->sequence_low) == (uint32_t)sequence;
}

static bool has_good_descriptors(const struct vhdx_log_entry_disk *entry)
{
    uint64_t used = descriptor_bytes(entry), length = le32_get(entry->length);
    uint64_t sequence = le64_get(entry->sequence);
    const struct vhdx_log_descriptor_disk *descriptor = descriptors_of(entry);
    for (uint32_t i = 0; i < le32_get(entry->descriptor_count); i++, descriptor++) {
        if (le64_get(descriptor->sequence) != sequence ||
            le64_get(descriptor->offset) % SECTOR != 0)
            return false;
        if (!is_data(descriptor)) {
            if (memcmp(descriptor->signature, "zero", 4) != 0 ||
                le64_get(descriptor->leading) % SECTOR != 0)
                return false;
            continue;
        }
        if (used + SECTOR > length ||
            !has_good_data((const void *)((const uint8_t *)entry + used), sequence))
            return false;
        used += SECTOR;
    }
    return used <= length;
}

// --- the ring --------------------------------------------------------------------------------

static bool looks_like_entry(const struct vhdx_log_entry_disk *entry, uint32_t log_length,
                             const struct vhdx_guid *log)
{
    uint32_t length = le32_get(entry->length), tail = le32_get(entry->tail);
    return memcmp(entry->signature, "loge", 4) == 0 && vhdx_guid_equal(&entry->log, log) &&
           length >= SECTOR && length % SECTOR == 0 && length <= log_length && tail % SECTOR == 0 &&
           tail < log_length && le64_get(entry->sequence) != 0 && descriptor_bytes(entry) <= length;
}

// Entries lie side by side, so the checksums of all of them cover the log once; some of an earlier
// round may stand half overwritten. More than that is a log that was made to keep us busy.
static int find_entries(const uint8_t *ring, uint32_t log_length, const struct vhdx_guid *log,
                        struct found *found, struct text *why)
{
    uint64_t summed = 0;
    for (uint32_t at = 0; at < log_length; at += SECTOR) {
        const struct vhdx_log_entry_disk *entry = (const void *)(ring + at);
        if (!looks_like_entry(entry, log_length, log))
            continue;
        uint32_t length = le32_get(entry->length);
        summed += length;
        if (summed > 4 * (uint64_t)log_length) {
            text_add(why, "the log entries overlap");
            return -ERROR_IMAGE_LOG;
        }
        if (le32_get(entry->checksum) == entry_checksum(entry, length) &&
            has_good_descriptors(entry))
            found[at / SECTOR] =
                (struct found){le64_get(entry->sequence), length, le32_get(entry->tail)};
    }
    return 0;
}

// Whether entries lead from the tail of the one at `head` to it without a gap.
static bool is_whole_run(const struct found *found, uint32_t sectors, uint32_t head)
{
    uint32_t at = found[head].tail / SECTOR;
    for (uint32_t steps = 0; steps < sectors && found[at].length != 0; steps++) {
        if (at == head)
            return true;
        uint32_t next = (at + found[at].length / SECTOR) % sectors;
        if (found[next].sequence != found[at].sequence + 1)
            return false;
        at = next;
    }
    return false;
}

static uint32_t find_head(const struct found *found, uint32_t sectors)
{
    uint32_t head = UINT32_MAX;
    for (uint32_t i = 0; i < sectors; i++)
        if (found[i].length != 0 &&
            (head == UINT32_MAX || found[i].sequence > found[head].sequence) &&
            is_whole_run(found, sectors, i))
            head = i;
    return head;
}

// --- the plan --------------------------------------------------------------------------------

static int plan_entry(struct vhdx_log_plan *plan, const struct vhdx_log_entry_disk *entry,
                      struct text *why)
{
    uint32_t count = le32_get(entry->descriptor_count);
    const struct vhdx_log_descriptor_disk *descriptor = descriptors_of(entry);
    const uint8_t *data = (const uint8_t *)entry + descriptor_bytes(entry);
    plan->changes =
        memory_resize(plan->changes, plan->change_count + count + 1, sizeof(*plan->changes));
    for (uint32_t i = 0; i < count; i++, descriptor++) {
        struct vhdx_log_change change = {
            .offset = le64_get(descriptor->offset),
            .length = is_data(descriptor) ? SECTOR : le64_get(descriptor->leading),
            .descriptor = descriptor,
        };
        if (change.offset > plan->file_bytes || change.length > plan->file_bytes - change.offset) {
            text_add(why, "the log writes to offset %llu, beyond the end of the file at %llu",
                     (unsigned long long)change.offset, (unsigned long long)plan->file_bytes);
            return -ERROR_IMAGE_LOG;
        }
        if (is_data(descriptor)) {
            change.data = (const void *)data;
            data += SECTOR;
        }
        plan->changes[plan->change_count++] = change;
    }
    return 0;
}

// The file must still have what was durable when the newest entry was written.
static int check_size(const struct vhdx_log_entry_disk *head, uint64_t file_bytes,
                      struct vhdx_log_plan *plan, struct text *why)
{
    uint64_t flushed = le64_get(head->flushed_bytes), last = le64_get(head->last_bytes);
    // Blocks end at whole megabytes.
    plan->file_bytes = last > file_bytes
                           ? (last + VHDX_ALIGNMENT - 1) / VHDX_ALIGNMENT * VHDX_ALIGNMENT
                           : file_bytes;
    if (flushed <= file_bytes && last <= 2 * VHDX_SIZE_BYTES_MAX)
        return 0;
    text_add(why, "the file is truncated: the log needs %llu to %llu bytes, but the file has %llu",
             (unsigned long long)flushed, (unsigned long long)last, (unsigned long long)file_bytes);
    return -ERROR_IMAGE_LOG;
}

static int plan_run(struct vhdx_log_plan *plan, const struct found *found, uint32_t sectors,
                    uint64_t file_bytes, struct text *why)
{
    uint32_t head = find_head(found, sectors);
    if (head == UINT32_MAX)
        return 0;
    int result =
        check_size((const void *)(plan->ring + (size_t)head * SECTOR), file_bytes, plan, why);
    uint32_t at = found[head].tail / SECTOR;
    while (result == 0) {
        result = plan_entry(plan, (const void *)(plan->ring + (size_t)at * SECTOR), why);
        if (at == head)
            break;
        at = (at + found[at].length / SECTOR) % sectors;
    }
    return result;
}

int vhdx_log_plan(uint8_t *ring, uint32_t length, const struct vhdx_guid *log, uint64_t file_bytes,
                  struct vhdx_log_plan *plan, struct text *why)
{
    uint32_t sectors = length / SECTOR;
    struct found *found = memory_new((sectors + 1) * sizeof(*found));
    *plan = (struct vhdx_log_plan){.ring = ring, .file_bytes = file_bytes};
    memcpy(ring + length, ring, length);
    int result = find_entries(ring, length, log, found, why);
    if (result == 0)
        result = plan_run(plan, found, sectors, file_bytes, why);
    free(found);
    if (result < 0)
        vhdx_log_plan_deinit(plan);
    return result;
}

void vhdx_log_plan_deinit(struct vhdx_log_plan *plan)
{
    free(plan->ring);
    free(plan->changes);
    *plan = (struct vhdx_log_plan){0};
}

void vhdx_log_change_bytes(const struct vhdx_log_change *change, uint8_t bytes[4096])
{
    memcpy(bytes, &change->descriptor->leading, 8);
    memcpy(bytes + 8, change->data->data, sizeof(change->data->data));
    memcpy(bytes + 4092, &change->descriptor->trailing, 4);
}
