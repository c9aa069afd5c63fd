// SPDX-License-Identifier: Apache-2.0
#include "fs/cluster/slot_takeover.h"

#include <errno.h>
#include <stdlib.h>

#include "base/error.h"

struct watches {
    struct lease_watch slots[FORMAT_SLOT_COUNT_MAX];
    uint8_t *buffer;
};

static uint64_t boot_ns(const struct slot_takeover *takeover)
{
    return takeover->clock.boot_ns(takeover->clock.context);
}

// 0, -ERROR_CLAIM_HELD when the slot has moved since the look before, or what reading it gave.
static int look(const struct slot_takeover *takeover, struct watches *watches, uint32_t slot)
{
    struct heartbeat_content content;
    uint64_t submitted_ns = boot_ns(takeover);
    int result = slot_read_heartbeat(takeover->device, takeover->scheduler, takeover->geometry,
                                     slot, watches->buffer, &content);
    if (result != 0)
        return result;
    struct lease_sighting sighting = heartbeat_sighting(&content);
    struct lease_watch *watch = &watches->slots[slot];
    lease_watch_observe(watch, &sighting, submitted_ns, boot_ns(takeover));
    return watch->change_count == 0 ? 0 : -ERROR_CLAIM_HELD;
}

static int look_at_all(const struct slot_takeover *takeover, const struct slot_survey *survey,
                       struct watches *watches, bool *all_silent)
{
    *all_silent = true;
    for (uint32_t slot = 0; slot < takeover->geometry->slot_count; slot++) {
        if (survey->slots[slot].is_unreadable)
            continue;
        int result = look(takeover, watches, slot);
        if (result != 0)
            return result;
        const struct lease_watch *watch = &watches->slots[slot];
        struct lease_config lease = lease_config_of_peer(&takeover->lease, &watch->last);
        if (!takeover->is_fenced && lease_watch_silent_ns(watch) < lease_silence_ns(&lease))
            *all_silent = false;
    }
    return 0;
}

static int watch_until_silent(const struct slot_takeover *takeover,
                              const struct slot_survey *survey, struct watches *watches)
{
    for (;;) {
        bool all_silent;
        int result = takeover->keep_claim != NULL ? takeover->keep_claim(takeover->context) : 0;
        if (result == 0)
            result = look_at_all(takeover, survey, watches, &all_silent);
        if (result != 0 || all_silent)
            return result;
        takeover->clock.wait_ns(takeover->clock.context, takeover->lease.beat_ns);
    }
}

// The slot count if no slot can be read.
static uint32_t choose(const struct slot_takeover *takeover, const struct slot_survey *survey)
{
    uint32_t first = survey->slot_count;
    for (uint32_t slot = 0; slot < survey->slot_count; slot++) {
        if (survey->slots[slot].is_unreadable)
            continue;
        if (survey->slots[slot].heartbeat.node_id == takeover->node_id)
            return slot;
        first = slot < first ? slot : first;
    }
    return first;
}

// The slot's owner may only be stalled. Without a note it could renew its lease after the last
// look.
static int write_note(const struct slot_takeover *takeover, const struct slot_survey *survey,
                      uint32_t slot, uint8_t *buffer)
{
    const struct mailbox_content note = {
        .victim_incarnation = survey->slots[slot].heartbeat.incarnation,
        .writer_slot = slot,
        .writer_node_id = takeover->node_id,
        .reason = "its slot was taken over",
    };
    uint64_t offset = geometry_mailbox_block(takeover->geometry, slot) * BLOCK_BYTES;
    mailbox_encode(buffer, takeover->geometry, slot, &note);
    int result =
        block_device_write(takeover->device, takeover->scheduler, offset, buffer, BLOCK_BYTES);
    return result != 0 ? result : block_device_flush(takeover->device, takeover->scheduler);
}

static bool has_unbounded(const struct slot_takeover *takeover, const struct slot_survey *survey)
{
    for (uint32_t slot = 0; slot < survey->slot_count; slot++) {
        if (claim_slot_is_unbounded(&survey->slots[slot].heartbeat, takeover->idle_host))
            return true;
    }
    return false;
}

int slot_takeover_wait(const struct slot_takeover *takeover, const struct slot_survey *survey,
                       uint32_t *slot)
{
    if (!takeover->is_fenced && !takeover->bounds_are_checked && has_unbounded(takeover, survey))
        return -ERROR_CLAIM_UNBOUNDED;
    uint32_t chosen = choose(takeover, survey);
    if (chosen == survey->slot_count)
        return -ERROR_SLOT_UNREADABLE;
    struct watches *watches = calloc(1, sizeof(*watches));
    if (watches == NULL)
        return -ENOMEM;
    for (uint32_t i = 0; i < FORMAT_SLOT_COUNT_MAX; i++)
        lease_watch_init(&watches->slots[i]);
    watches->buffer = block_buffer_new(BLOCK_BYTES);
    int result = write_note(takeover, survey, chosen, watches->buffer);
    if (result == 0)
        result = watch_until_silent(takeover, survey, watches);
    free(watches->buffer);
    free(watches);
    if (result == 0)
        *slot = chosen;
    return result;
}
