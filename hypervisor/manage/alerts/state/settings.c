// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/alerts/state/settings.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "hypervisor/manage/records/record_folder.h"
#include "hypervisor/store/host_copy.h"
#include "hypervisor/store/record_volume.h"
#include "hypervisor/store/store.h"

static void complete(struct json_object *settings)
{
    if (json_count(settings, "destinations") == 0)
        json_add_array(settings, "destinations");
}

static bool find(struct record *record, struct text *why)
{
    return record_find(record, &alert_records, alert_records.only_name, why);
}

struct json_object *settings_read(struct text *why)
{
    RECORD(record);
    if (!find(&record, why))
        return NULL;
    struct json_object *settings =
        record.value != NULL ? json_object_get(record.value) : json_object_new_object();
    complete(settings);
    json_add_text(settings, "volume", record.value != NULL ? record.volume : NULL);
    return settings;
}

bool settings_check_original(struct text *why)
{
    RECORD(record);
    return find(&record, why) && record_check_original(&record, why);
}

// The sender's lock is made here, because the volume may be full when the sender needs it.
static bool prepare_sender(const struct record *record, struct text *why)
{
    JSON_FOLDER(folder);
    if (!json_folder_open(&folder, &record->folder, alert_records.work_folder, true, why))
        return false;
    CLEANUP_CLOSE int lock =
        path_beneath_open(folder.descriptor, alert_records.work_lock, O_RDONLY | O_CREAT, 0600);
    return lock >= 0 || json_folder_fail(&folder, alert_records.work_lock, why);
}

bool settings_change(settings_changer *change, const void *context, struct text *why)
{
    RECORD(record);
    if (!record_take_any(&record, &alert_records, alert_records.only_name, why) ||
        !prepare_sender(&record, why))
        return false;
    if (record.value == NULL)
        record.value = json_folder_new_value();
    complete(record.value);
    size_t count = json_count(record.value, "destinations");
    // A new destination would get nothing from a copy.
    return change(json_object_object_get(record.value, "destinations"), context, why) &&
           (json_count(record.value, "destinations") <= count ||
            record_check_original(&record, why)) &&
           record_save(&record, why);
}

struct json_object *settings_read_copy(void)
{
    HOST_COPY(copy);
    host_copy_read(&alert_records, &copy);
    return host_copy_pack(&copy);
}

// A host that has sent a volume's alerts before the upgrade, or from another LUN, continues, so
// that it can report that the volume's jobs have stopped (rules 105 and 150).
static bool find_to_send(struct record *record, const struct host_copy *copy, struct text *why)
{
    STORE(store);
    if (!find(record, why))
        return false;
    if (copy->value == NULL ||
        (!record->is_on_copy && (record->value != NULL || copy->store_id[0] != '\0')))
        return true;
    if (!store_open(&store, why))
        return false;
    const struct store_volume *volume = store_find_volume(&store, copy->volume);
    if (volume == store.home && volume->is_on_other_lun && !volume->is_copy) {
        record->is_on_copy = false;
        return true;
    }
    if (volume == NULL || copy->store_id[0] != '\0' || !store_volume_is_unadopted(volume))
        return true;
    record->is_on_copy = false;
    record->store_id[0] = '\0';
    return record_find_on(record, volume->mount, &alert_records, alert_records.only_name, why);
}

// A volume that is not mounted still has its destinations.
bool settings_renew_copy(struct text *why)
{
    RECORD(record);
    HOST_COPY(copy);
    TEXT(ignored, 1); // health has the store's failures, and the sender reports a missing lock
    host_copy_read(&alert_records, &copy);
    if (!find_to_send(&record, &copy, &ignored) ||
        (record.value == NULL && !record.is_on_copy &&
         (copy.value == NULL || !record_volume_is_usable(copy.volume))))
        return true;
    if (record.is_on_copy || json_count(record.value, "destinations") == 0) {
        host_copy_remove(&alert_records);
        return true;
    }
    prepare_sender(&record, &ignored); // restored destinations come without it
    host_copy_of(&record, &copy);
    if (host_copy_keep(&alert_records, &copy))
        return true;
    text_add(why, "cannot write %s: %s", alert_records.host_copy, strerror(errno));
    return false;
}
