// SPDX-License-Identifier: Apache-2.0
#include "fs/admin/slots.h"

#include <stdlib.h>

#include "base/block/medium.h"
#include "base/error.h"
#include "fs/format/unused_slot.h"
#include "fs/volume/volume.h"

// A beat of a live node may tear on 512-byte sectors: read once more (rule 36).
int slot_read_heartbeat(struct block_device *device, struct scheduler *scheduler,
                        const struct geometry *geometry, uint32_t slot, uint8_t *buffer,
                        struct heartbeat_content *content)
{
    uint64_t block = geometry_heartbeat_block(geometry, slot);
    int result = 0;
    for (int attempt = 0; attempt < 2; attempt++) {
        result = medium_read(device, scheduler, block, 1, buffer, NULL);
        if (result == 0)
            result = heartbeat_decode(buffer, geometry, slot, content);
        if (result == 0 || !error_is_check(result) || result == -ERROR_BLOCK_UNREADABLE)
            break;
    }
    return result;
}

static int read_or_prove_unused(struct block_device *device, struct scheduler *scheduler,
                                const struct geometry *geometry, uint32_t slot, uint8_t *buffer,
                                struct heartbeat_content *content, bool *is_unreadable)
{
    int result = slot_read_heartbeat(device, scheduler, geometry, slot, buffer, content);
    *is_unreadable = result == -ERROR_BLOCK_UNREADABLE;
    if (!*is_unreadable)
        return result;
    *content = (struct heartbeat_content){.state = HEARTBEAT_FREE};
    return unused_slot_prove(device, scheduler, geometry, slot);
}

// A member that is read-only, or has just joined, has not opened its journal.
static int check_no_member(const struct volume *volume, uint32_t slot)
{
    return (volume->member_slots >> slot & 1) != 0 ? -ERROR_BLOCK_UNREADABLE : 0;
}

int slot_read_user(struct volume *volume, uint32_t slot, uint8_t *buffer,
                   struct heartbeat_content *content)
{
    bool is_unreadable;
    int result = read_or_prove_unused(volume->device, volume->scheduler, &volume->geometry, slot,
                                      buffer, content, &is_unreadable);
    return result == 0 && is_unreadable ? check_no_member(volume, slot) : result;
}

int slot_survey_check_members(const struct slot_survey *survey, const struct volume *volume)
{
    int result = 0;
    for (uint32_t slot = 0; slot < survey->slot_count && result == 0; slot++)
        result = survey->slots[slot].is_unreadable ? check_no_member(volume, slot) : 0;
    return result;
}

// A lost note can end no mount, and the slot's next user writes the mailbox again.
static int read_note(struct block_device *device, struct scheduler *scheduler,
                     const struct geometry *geometry, uint32_t slot, uint8_t *buffer,
                     struct mailbox_content *content)
{
    uint64_t block = geometry_mailbox_block(geometry, slot);
    int result = medium_read(device, scheduler, block, 1, buffer, NULL);
    *content = (struct mailbox_content){0};
    if (result != 0)
        return result == -ERROR_BLOCK_UNREADABLE ? 0 : result;
    return mailbox_decode(buffer, geometry, slot, content);
}

static void take_max(uint64_t *max, uint64_t value)
{
    if (value > *max)
        *max = value;
}

static int survey_slot(struct slot_survey *survey, uint32_t slot, struct block_device *device,
                       struct scheduler *scheduler, const struct geometry *geometry,
                       uint8_t *buffer, uint64_t *block)
{
    struct heartbeat_content *heartbeat = &survey->slots[slot].heartbeat;
    *block = geometry_heartbeat_block(geometry, slot);
    int result = read_or_prove_unused(device, scheduler, geometry, slot, buffer, heartbeat,
                                      &survey->slots[slot].is_unreadable);
    if (result != 0)
        return result;
    struct mailbox_content note;
    *block = geometry_mailbox_block(geometry, slot);
    result = read_note(device, scheduler, geometry, slot, buffer, &note);
    if (result != 0)
        return result;
    take_max(&survey->incarnation_max, heartbeat->incarnation);
    take_max(&survey->incarnation_max, heartbeat->recovered_incarnation);
    take_max(&survey->incarnation_max, note.victim_incarnation);
    take_max(&survey->lamport_max, heartbeat->lamport);
    survey->slots[slot].is_in_use = heartbeat->state != HEARTBEAT_FREE;
    survey->in_use_count += survey->slots[slot].is_in_use;
    return 0;
}

int slot_survey_read(struct slot_survey *survey, struct block_device *device,
                     struct scheduler *scheduler, const struct geometry *geometry, uint64_t *block)
{
    uint8_t *buffer = block_buffer_new(BLOCK_BYTES);
    int result = 0;
    *survey = (struct slot_survey){.slot_count = geometry->slot_count};
    for (uint32_t slot = 0; slot < geometry->slot_count && result == 0; slot++)
        result = survey_slot(survey, slot, device, scheduler, geometry, buffer, block);
    free(buffer);
    return result;
}

int slot_survey_read_some(struct slot_survey *survey, struct block_device *device,
                          struct scheduler *scheduler, const struct geometry *geometry,
                          uint64_t slots, uint64_t *block)
{
    uint8_t *buffer = block_buffer_new(BLOCK_BYTES);
    int result = 0;
    *survey = (struct slot_survey){.slot_count = geometry->slot_count};
    for (uint32_t slot = 0; slot < survey->slot_count && result == 0; slot++) {
        struct heartbeat_content *heartbeat = &survey->slots[slot].heartbeat;
        if ((slots >> slot & 1) == 0)
            continue;
        *block = geometry_heartbeat_block(geometry, slot);
        result = read_or_prove_unused(device, scheduler, geometry, slot, buffer, heartbeat,
                                      &survey->slots[slot].is_unreadable);
        survey->slots[slot].is_in_use = result == 0 && heartbeat->state != HEARTBEAT_FREE;
        survey->in_use_count += survey->slots[slot].is_in_use;
    }
    free(buffer);
    return result;
}

int slot_survey_choose(const struct slot_survey *survey, uint32_t node_id, uint32_t *slot)
{
    uint32_t found = survey->slot_count;
    for (uint32_t i = survey->slot_count; i-- > 0;) {
        if (survey->slots[i].is_in_use || survey->slots[i].is_unreadable)
            continue;
        found = i;
        if (survey->slots[i].heartbeat.incarnation != 0 &&
            survey->slots[i].heartbeat.node_id == node_id)
            break;
    }
    if (found == survey->slot_count)
        return -ERROR_VOLUME_SLOTS;
    *slot = found;
    return 0;
}
