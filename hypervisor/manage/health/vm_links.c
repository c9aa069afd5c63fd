// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/health/vm_links.h"

#include "base/host/paths.h"
#include "base/json.h"
#include "base/plural.h"
#include "hypervisor/manage/health/condition.h"

// Each VM under its ID and under its directory; the caller's.
static struct json_object *index_vms(struct json_object *report)
{
    struct json_object *index = json_object_new_object();
    for (unsigned i = 0; i < json_count(report, "vms"); i++) {
        struct json_object *vm = json_element(report, "vms", i);
        json_object_object_add(index, json_text(vm, "directory"), json_object_get(vm));
        if (json_string(vm, "id") != NULL)
            json_object_object_add(index, json_text(vm, "id"), json_object_get(vm));
    }
    return index;
}

static struct json_object *find_vm(struct json_object *index, struct json_object *row)
{
    return json_object_object_get(index, json_text_or(row, "vm_id", json_text(row, "directory")));
}

static void keep_latest(struct json_object *vm, const char *name, uint64_t time)
{
    if (time > json_number(vm, name))
        json_add_number(vm, name, time);
}

// A replicated directory may hold several VMs.
static void add_replica(struct json_object *vm, struct json_object *report)
{
    json_add_flag(vm, "replicated", false);
    json_add_text(vm, "last_replica", NULL);
    for (unsigned i = 0; i < json_count(report, "replicas"); i++) {
        struct json_object *replica = json_element(report, "replicas", i);
        if (!path_is_within(json_text(vm, "directory"), json_text(replica, "directory")))
            continue;
        json_add_flag(vm, "replicated", true);
        keep_latest(vm, "last_replica", json_number(replica, "time"));
    }
}

void vm_links_add_protection(struct json_object *report)
{
    CLEANUP_JSON struct json_object *index = index_vms(report);
    struct json_object *vms = json_object_object_get(report, "vms");
    uint64_t bare_count = 0;
    for (size_t i = 0; i < json_length(vms); i++) {
        json_add_array(json_at(vms, i), "backup_jobs");
        json_add_text(json_at(vms, i), "last_backup", NULL);
        add_replica(json_at(vms, i), report);
    }
    for (unsigned i = 0; i < json_count(report, "backups"); i++) {
        struct json_object *backup = json_element(report, "backups", i);
        struct json_object *vm = find_vm(index, backup);
        if (vm == NULL)
            continue;
        json_append_text(json_object_object_get(vm, "backup_jobs"), json_text(backup, "job"));
        keep_latest(vm, "last_backup", json_number(backup, "time"));
    }
    for (size_t i = 0; i < json_length(vms); i++)
        bare_count += json_count(json_at(vms, i), "backup_jobs") == 0 &&
                      !json_flag(json_at(vms, i), "template");
    if (bare_count > 0 && json_object_object_get(report, "backups") != NULL)
        report_add(
            report,
            &(struct condition){.kind = KIND_NO_BACKUP,
                                .remedy = "lunvm status --vms shows the backups of each VM."},
            "%llu VM%s in no backup job", (unsigned long long)bare_count,
            plural(bare_count, " is", "s are"));
}

void vm_links_name_vms(struct json_object *report)
{
    static const char *const members[][2] = {{"vm", "name"},
                                             {"vm_id", "id"},
                                             {"directory", "directory"},
                                             {"folder", "folder"},
                                             {"tags", "tags"}};
    CLEANUP_JSON struct json_object *index = index_vms(report);
    for (unsigned i = 0; i < json_count(report, "conditions"); i++) {
        struct json_object *condition = json_element(report, "conditions", i);
        struct json_object *vm = find_vm(index, condition);
        if (vm == NULL && json_string(condition, "vm") == NULL) // any directory has an ID
            json_add_text(condition, "vm_id", NULL);
        for (size_t j = 0; vm != NULL && j < sizeof(members) / sizeof(members[0]); j++)
            json_object_object_add(condition, members[j][0],
                                   json_object_get(json_object_object_get(vm, members[j][1])));
    }
}
