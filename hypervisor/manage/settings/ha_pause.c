// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/settings/ha_pause.h"

#include <string.h>

#include "base/plural.h"
#include "hypervisor/errors/failure.h"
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

// The record may still have rules that could not be restored the last time.
static bool store(struct json_object *present, struct text *why)
{
    RECORD(record);
    if (!record_take_any(&record, &ha_records, ha_records.only_name, why))
        return false;
    struct json_object *earlier = list_vms(record.value);
    for (size_t i = 0; i < json_length(earlier); i++) {
        if (!has_vm(list_vms(present), json_text(json_at(earlier, i), "id")))
            json_object_array_add(list_vms(present), json_object_get(json_at(earlier, i)));
    }
    json_object_put(record.value);
    record.value = json_object_get(present);
    return record_save(&record, why);
}

// Without a record, nothing is written.
static bool forget(struct text *why)
{
    RECORD(found);
    RECORD(taken);
    TEXT(ignored, 1); // taking it fails for the same cause
    return (record_find(&found, &ha_records, ha_records.only_name, &ignored) &&
            found.value == NULL) ||
           (record_take_any(&taken, &ha_records, ha_records.only_name, why) &&
            record_remove(&taken, why));
}

bool ha_pause(bool forgets, const struct remarks *remarks, struct text *why)
{
    CLEANUP_JSON struct json_object *present = json_folder_new_value();
    TEXT(problem, STORE_WHY_BYTES);
    if (forgets) {
        if (!ha_disable(remarks, why))
            return false;
        if (!forget(&problem))
            remark_problem(remarks, "rules that were kept earlier may return: %s", problem.bytes);
        return true;
    }
    bool is_read = saved_protection_collect(present, &problem);
    saved_protection_select(present, NULL);
    bool has_settings = json_length(list_vms(present)) > 0 ||
                        json_number(json_object_object_get(present, "ha"), "tolerate") > 0;
    if (!is_read || (has_settings && !store(present, &problem)))
        return failure(why, code_or(&problem, CODE_HA),
                       "cannot keep the VMs' rules: %s; nothing was changed. Add --forget to give "
                       "them up",
                       problem.bytes);
    if (!ha_disable(remarks, why))
        return false;
    size_t count = json_length(list_vms(present));
    if (count > 0)
        remark_note(remarks, "The rules and policies of %zu VM%s return with `lunvm ha enable`.",
                    count, plural_s(count));
    return true;
}

// Admission control comes last, because it counts the rules.
bool ha_resume(const char *tolerance, const struct remarks *remarks, struct text *why)
{
    RECORD(record);
    struct restoring restoring = {.remarks = remarks};
    TEXT(problem, STORE_WHY_BYTES);
    if (!ha_enable(tolerance, remarks, why))
        return false;
    if (record_find(&record, &ha_records, ha_records.only_name, &problem)) {
        if (record.value == NULL)
            return true;
        if (saved_protection_check(record.value, &problem)) {
            saved_protection_merge(record.value, &restoring);
            if (tolerance == NULL)
                saved_protection_merge_tolerance(record.value, &restoring);
            if (restoring_end(&restoring, &problem) && forget(&problem))
                return true;
        }
    }
    return failure(why, code_or(&problem, CODE_HA),
                   "high availability is enabled, but without all of its former rules: %s; remove "
                   "the cause, and repeat this command",
                   problem.bytes);
}
