// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/settings/ha_pause.h"

#include <string.h>

#include "base/plural.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/manage/pacemaker/resources.h"
#include "hypervisor/manage/settings/saved_protection.h"
#include "hypervisor/operations/ha/ha_switch.h"
#include "hypervisor/store/record.h"
#include "hypervisor/store/store.h"

static struct json_object *list_vms(struct json_object *saved)
{
    return json_object_object_get(json_object_object_get(saved, "ha"), "vms");
}

static bool has_vm(struct json_object *entries, const char *id)
{
    for (size_t i = 0; i < json_length(entries); i++) {
        if (strcmp(json_text(json_at(entries, i), "id"), id) == 0)
            return true;
    }
    return false;
}

static bool has_settings(struct json_object *saved)
{
    return json_length(list_vms(saved)) > 0 ||
           json_number(json_object_object_get(saved, "ha"), "tolerate") > 0;
}

// The record may still have rules that could not be restored the last time. `before` gets it.
static bool store(struct json_object *present, struct json_object **before, struct text *why)
{
    RECORD(record);
    if (!record_take_any(&record, &ha_records, ha_records.only_name, why))
        return false;
    struct json_object *earlier = list_vms(record.value);
    for (size_t i = 0; i < json_length(earlier); i++) {
        if (!has_vm(list_vms(present), json_text(json_at(earlier, i), "id")))
            json_object_array_add(list_vms(present), json_object_get(json_at(earlier, i)));
    }
    *before = record.value;
    record.value = json_object_get(present);
    return record_save(&record, why);
}

// `saved` may be NULL. Nothing is written if there neither is nor is to be a record.
static bool replace(struct json_object *saved, struct text *why)
{
    RECORD(found);
    RECORD(taken);
    TEXT(ignored, 1); // taking it fails for the same cause
    if (!has_settings(saved) && record_find(&found, &ha_records, ha_records.only_name, &ignored) &&
        found.value == NULL)
        return true;
    if (!record_take_any(&taken, &ha_records, ha_records.only_name, why))
        return false;
    if (!has_settings(saved))
        return record_remove(&taken, why);
    json_object_put(taken.value);
    taken.value = json_object_get(saved);
    return record_save(&taken, why);
}

bool ha_pause(bool forgets, const struct remarks *remarks, struct text *why)
{
    CLEANUP_JSON struct json_object *present = json_folder_new_value();
    CLEANUP_JSON struct json_object *before = NULL;
    TEXT(problem, STORE_WHY_BYTES);
    if (forgets) {
        if (!ha_disable(remarks, why))
            return false;
        if (!replace(NULL, &problem))
            remark_problem(remarks, "rules that were kept earlier may return: %s", problem.bytes);
        return true;
    }
    bool is_read = saved_protection_collect(present, &problem);
    saved_protection_select(present, NULL);
    size_t count = json_length(list_vms(present));
    if (!is_read || (has_settings(present) && !store(present, &before, &problem)))
        return failure(why, code_or(&problem, CODE_HA),
                       "cannot keep the VMs' rules: %s; nothing was changed. Add --forget to give "
                       "them up",
                       problem.bytes);
    if (!ha_disable(remarks, why)) {
        // Pacemaker may have obeyed all the same.
        CLEANUP_CIB struct cib cib = {.root = NULL};
        if (has_settings(present) && cib_read(&cib, &problem) && resources_are_enabled(&cib))
            replace(before, &problem);
        return false;
    }
    if (count > 0)
        remark_note(remarks, "The rules and policies of %zu VM%s return with `lunvm ha enable`.",
                    count, plural_s(count));
    return true;
}

// What stays in the record is tried again by the next `ha enable`, as after a volume has returned.
// Admission control comes last, because it counts the rules.
static bool restore(bool has_tolerance, const struct remarks *remarks, struct text *why)
{
    RECORD(record);
    struct restoring restoring = {.remarks = remarks};
    TEXT(unsaved, STORE_WHY_BYTES);
    if (!record_find(&record, &ha_records, ha_records.only_name, why) ||
        !saved_protection_check(record.value, why))
        return false;
    if (!has_settings(record.value))
        return true;
    if (has_tolerance)
        json_add_number(json_object_object_get(record.value, "ha"), "tolerate", 0);
    saved_protection_merge(record.value, &restoring);
    saved_protection_merge_tolerance(record.value, &restoring);
    if (!replace(record.value, &unsaved))
        remark_problem(remarks, "the next `lunvm ha enable` restores the rules again: %s",
                       unsaved.bytes);
    return restoring_end(&restoring, why);
}

bool ha_resume(const char *tolerance, const struct remarks *remarks, struct text *why)
{
    return ha_enable(tolerance, remarks, why) &&
           (restore(tolerance != NULL, remarks, why) ||
            failure(why, code_or(why, CODE_HA),
                    "high availability is enabled, but without all of its former rules: %s; remove "
                    "the cause, and repeat this command",
                    why->bytes));
}
