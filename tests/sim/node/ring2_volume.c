// SPDX-License-Identifier: Apache-2.0
// An administrator: in a third of the histories the disk is larger than the volume, which takes the
// rest while clients work, in half of these as another LUN; in a fifth it gets more slots; in both
// another label. What was answered must be there at the next mount; what was cut off may be. That
// all nodes know the new groups is shown by their work, which on a nearly full volume has nowhere
// else to go.
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "base/runtime/coroutine.h"
#include "base/text.h"
#include "fs/admin/volume_change.h"
#include "fs/admin/volume_luns.h"
#include "fs/admin/volume_slots.h"
#include "tests/sim/node/ring2_history.h"

enum { REST_BLOCKS_MIN = 500, REST_BLOCKS_MAX = 5000 };

uint64_t ring2_volume_rest(const struct ring2_history *history)
{
    uint64_t seed = history->options.seed;
    if (seed % 3 != 1)
        return 0;
    return (REST_BLOCKS_MIN + seed * 2654435761u % (REST_BLOCKS_MAX - REST_BLOCKS_MIN)) *
           BLOCK_BYTES;
}

bool ring2_volume_adds_slots(const struct ring2_history *history)
{
    return history->options.seed % 5 == 2 && !history->is_nearly_full && !history->is_fragmented;
}

static bool may_be_refused(int result)
{
    return result == -EBUSY ||
           result == -EALREADY; // quotas are being turned on; it was done before
}

static void change_label(struct ring2_history *history, struct volume *volume)
{
    TEXT(why, 128);
    char label[FORMAT_LABEL_BYTES];
    snprintf(label, sizeof(label), "label %u", ++history->label_count);
    memcpy(history->label_wanted, label, sizeof(label));
    int result = volume_change_label(volume, label, &why);
    if (!ring2_goes_on(history))
        return;
    if (result == 0)
        memcpy(history->label, label, sizeof(label));
    else if (!may_be_refused(result))
        ring2_fail(history, "a label is refused: %s", error_text(result));
    ring2_did(history, RING2_ROW_label);
}

static void grow(struct ring2_history *history, struct volume *volume)
{
    TEXT(why, 128);
    struct volume_laggard laggard;
    int result = history->options.seed % 2 == 0 ? volume_luns_add(volume, 1, &laggard, &why)
                                                : volume_change_size(volume, &laggard, &why);
    if (!ring2_goes_on(history))
        return;
    ring2_trace(history, "the volume grows: %s", error_text(result));
    if (result == 0) {
        history->has_grown = true;
        history->is_full = false;
        ring2_did(history, RING2_ROW_grow);
    } else if (!may_be_refused(result)) {
        ring2_fail(history, "the volume does not grow: %s", error_text(result));
    }
}

static void add_slots(struct ring2_history *history, struct volume *volume)
{
    TEXT(why, 128);
    uint32_t wanted = volume->geometry.slot_count + 1 + (uint32_t)(history->options.seed % 3);
    int result = volume_add_slots(volume, wanted, &why);
    if (!ring2_goes_on(history))
        return;
    ring2_trace(history, "there shall be %u slots: %s", wanted, error_text(result));
    if (result == 0) {
        history->slot_count = wanted;
        ring2_did(history, RING2_ROW_slots);
    } else if (!may_be_refused(result)) {
        ring2_fail(history, "no slots are added: %s", error_text(result));
    }
}

static void administrate(void *argument)
{
    struct ring2_history *history = argument;
    struct random random;
    random_init(&random, history->options.seed + history->label_count);
    struct ring2_node *node = &history->nodes[random_below(&random, history->options.node_count)];
    environment_sleep(&history->nodes[0].world_node.environment, random_below(&random, 60000000));
    if (ring2_goes_on(history))
        change_label(history, node->volume);
    if (ring2_goes_on(history) && ring2_volume_rest(history) != 0)
        grow(history, node->volume);
    if (ring2_goes_on(history) && ring2_volume_adds_slots(history))
        add_slots(history, node->volume);
    history->user_count--;
}

void ring2_volume_start(struct ring2_history *history)
{
    if (ring2_volume_rest(history) == 0 && !ring2_volume_adds_slots(history))
        return;
    history->user_count++;
    coroutine_start(history->world.scheduler, "administrator", administrate, history);
}

void ring2_volume_check(struct ring2_history *history, const struct geometry *geometry,
                        uint64_t disk_bytes)
{
    bool is_whole = geometry->block_count == disk_bytes / BLOCK_BYTES;
    if (strcmp(geometry->label, history->label) != 0 &&
        strcmp(geometry->label, history->label_wanted) != 0)
        ring2_fail(history, "the label is '%s', not '%s'", geometry->label, history->label);
    if (history->has_grown && !is_whole)
        ring2_fail(history, "a volume that had grown has its old size again");
    if (geometry->slot_count < history->slot_count)
        ring2_fail(history, "%u slots are left of %u", geometry->slot_count, history->slot_count);
}
