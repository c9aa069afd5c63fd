// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/recovery/lineage.h"

#include <string.h>

#include "base/crc32c.h"
#include "base/host/mount_type.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/probe/lun_stack.h"
#include "hypervisor/manage/places/place.h"
#include "hypervisor/store/store.h"

enum { STEP_LENGTH = LINEAGE_STEP_BYTES - 1, STEPS_LENGTH_MAX = 4096 * STEP_LENGTH };

static const struct layout lineage_layout =
    LAYOUT(struct lineage, LAYOUT_MEMBER(struct lineage, version, LAYOUT_NUMBER),
           LAYOUT_MEMBER(struct lineage, serial, LAYOUT_NUMBER),
           LAYOUT_MEMBER(struct lineage, steps, LAYOUT_STRING));

// A hash of the volume's UUID, and one of its LUN's identity. The settings can move to another
// volume, which is no copy.
static bool add_lun(struct json_object *about, struct text *why)
{
    STORE(store);
    MOUNT_TABLE(table);
    TEXT(identity, NAME_MAX);
    TEXT(lun, LINEAGE_LUN_BYTES);
    if (!store_open(&store, why))
        return false;
    mount_table_open(&table, MOUNT_TABLE_OWN);
    for (const struct mount_entry *entry;
         identity.length == 0 && (entry = mount_table_next(&table)) != NULL;) {
        if (mount_entry_is_lunfs(entry) && strcmp(entry->place, store.home->mount) == 0)
            lun_stack_identify(entry->source, &identity);
    }
    text_add(&lun, "%08x%08x", crc32c(0, store.home->uuid, strlen(store.home->uuid)),
             crc32c(0, identity.bytes, identity.length));
    if (identity.length > 0)
        json_add_text(about, "lun", lun.bytes);
    return true;
}

bool lineage_has_moved(const char *lun, const char *other)
{
    return strncmp(lun, other, LINEAGE_LUN_BYTES / 2) == 0 && strcmp(lun, other) != 0;
}

// A record that is damaged begins again, which a recovery takes for a fork, and asks.
bool lineage_advance(struct json_object *manifest, struct json_object *about, struct text *why)
{
    struct lineage lineage = {.serial = 0};
    char step[PLACE_ID_BYTES];
    RECORD(record);
    TEXT(steps, STEPS_LENGTH_MAX + LINEAGE_STEP_BYTES);
    if (!add_lun(about, why))
        return false;
    if (!record_take_any(&record, &recovery_records, "lineage", why) && !record.is_damaged)
        return false;
    text_init(why, why->bytes, why->capacity);
    record.value = record.value ?: json_folder_new_value();
    if (!record_decode(&record, &lineage_layout, &lineage, why))
        return false;
    const char *earlier = lineage.steps ?: "";
    size_t length = strlen(earlier);
    place_make_id(step);
    step[STEP_LENGTH] = '\0';
    text_add(&steps, "%s%s", earlier + (length > STEPS_LENGTH_MAX ? length - STEPS_LENGTH_MAX : 0),
             step);
    layout_string_set(&lineage.steps, steps.bytes);
    lineage.serial++;
    json_add_number(manifest, "serial", lineage.serial);
    json_add_text(manifest, "steps", steps.bytes);
    json_add_number(about, "serial", lineage.serial);
    json_add_text(about, "step", step);
    bool is_stored = record_store(&record, &lineage_layout, &lineage, why);
    layout_release(&lineage_layout, &lineage);
    return is_stored;
}

bool lineage_includes(const struct lineage *lineage, uint64_t serial, const char *step)
{
    size_t count = strlen(lineage->steps) / STEP_LENGTH;
    uint64_t age = lineage->serial - serial;
    return serial <= lineage->serial &&
           (age >= count ||
            strncmp(lineage->steps + (count - 1 - age) * STEP_LENGTH, step, STEP_LENGTH) == 0);
}
