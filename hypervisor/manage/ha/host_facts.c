// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/ha/host_facts.h"

#include <json-c/json.h>
#include <string.h>
#include <time.h>

#include "base/host/clock.h"
#include "base/host/node_name.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/cluster/shared_files.h"
#include "hypervisor/manage/cluster/start_checks.h"
#include "hypervisor/manage/ha/ha_plan.h"
#include "hypervisor/manage/ha/ha_update.h"
#include "hypervisor/manage/ha/protection.h"
#include "hypervisor/manage/ha/resource_owner.h"
#include "hypervisor/manage/host/host_shutdown.h"
#include "hypervisor/manage/host/local_vms.h"
#include "hypervisor/manage/memory/pool.h"

enum {
    ADOPT_S = 30, // a command that has started a VM tells Pacemaker sooner
    WHY_BYTES = 300,
};

struct facts {
    const char *host;
    struct json_object *before, *checked;
    struct xml *node;
    bool is_recorded, has_probed;
};

static void set_objection(struct cib *cib, const struct facts *facts, const struct xml *resource,
                          const struct text *why)
{
    const char *objection = xml_can_hold(why->bytes) ? why->bytes : "see `lunvm show`";
    TEXT(name, 2 * RESOURCE_ID_BYTES);
    text_add(&name, RESOURCE_LACKS "%s", xml_get(resource, "id"));
    cib_set(cib, facts->node, CIB_PARAMETERS, name.bytes, why->length > 0 ? objection : NULL);
    json_object_object_add(facts->checked, cib_get(resource, CIB_PARAMETERS, "directory"), NULL);
}

// The VM may be on its way there (agent_worker.c). If it is not, that host's monitor says so.
static bool is_monitored_elsewhere(const struct cib *cib, const struct xml *resource,
                                   const char *host)
{
    const char *home = resources_get_plan(cib, resource).home;
    const struct xml *first =
        home != NULL && strcmp(home, host) != 0 ? resources_first_history(cib, home) : NULL;
    struct resource_activity activity = resources_read_activity(
        first != NULL ? xml_child_by_id(first->parent, xml_get(resource, "id")) : NULL);
    return activity.is_monitored && !activity.has_failed;
}

// Disks come and go while a VM runs, and commands are killed or have --no-ha.
static void record_protected(struct cib *cib, const struct facts *facts, const struct vm *vm,
                             struct xml *resource)
{
    struct protection protection = {.cib = *cib, .resource = resource};
    struct run_record record;
    TEXT(why, WHY_BYTES);
    run_record_read(vm, &record);
    if (protection_add(&protection, vm, &why))
        start_checks_pass(vm, START_OWN_FORECAST, &why);
    *cib = protection.cib;
    set_objection(cib, facts, resource, &why);
    bool is_marked = cib_get(resource, CIB_META, RESOURCE_OFF) != NULL;
    // A start has the lock before it records its run. If this host fails in between, only the mark
    // tells the next host that the recorded stop is older than the request.
    if (is_marked && record.end == RUN_STOPPED)
        return;
    bool is_forgotten =
        is_marked && record.end == RUN_OPEN && time(NULL) - record.since_s >= ADOPT_S;
    if (is_forgotten || (!resources_is_stopped(cib, resource) &&
                         !is_monitored_elsewhere(cib, resource, facts->host)))
        resources_set_running(cib, resource, facts->host);
}

static bool is_owned_here(const struct vm *vm)
{
    struct vm_runner runner;
    vm_find_runner(vm, &runner);
    return runner.is_running && runner.error == 0 && node_name_is_own(runner.node);
}

static void set_standby(struct cib *cib, struct xml *resource, const char *host, uint64_t bytes)
{
    cib_set(cib, resource, CIB_META, RESOURCE_STANDBY, host);
    if (host != NULL)
        resources_set_number(cib, resource, RESOURCE_STANDBY_BYTES, bytes);
    else
        cib_set(cib, resource, CIB_META, RESOURCE_STANDBY_BYTES, NULL);
}

// Returns the memory of those whose VMs are not protected.
static uint64_t record_standbys(struct cib *cib, const struct facts *facts)
{
    CLEANUP_PATHS struct paths folders = {.count = 0};
    CLEANUP_PATHS struct paths directories = {.count = 0};
    uint64_t others = 0;
    local_standbys_list(&folders);
    for (size_t i = 0; i < folders.count; i++) {
        char directory[PATH_MAX];
        uint64_t bytes = memory_pool_standby_bytes(folders.each[i]);
        local_vm_read_directory(folders.each[i], directory);
        paths_add(&directories, directory);
        struct xml *resource = resources_find_vm(cib, directory);
        if (resource == NULL)
            others += bytes;
        else if (local_standby_has_link(folders.each[i])) // otherwise it may have been replaced
            set_standby(cib, resource, facts->host, bytes);
    }
    for (struct xml *resource = NULL; (resource = resources_next_vm(cib, resource)) != NULL;) {
        const char *host = cib_get(resource, CIB_META, RESOURCE_STANDBY);
        if (host != NULL && strcmp(host, facts->host) == 0 &&
            !paths_have(&directories, cib_get(resource, CIB_PARAMETERS, "directory")))
            set_standby(cib, resource, NULL, 0);
    }
    return others;
}

// Each start of any VM changes the configuration, and must not make each host load all its VMs.
static bool is_unchanged(const struct cib *cib, const struct facts *facts, const char *folder)
{
    char id[PERSISTENT_ID_BYTES];
    const struct xml *resource = local_vm_read_id(folder, id) ? resources_find_vm(cib, id) : NULL;
    if (resource == NULL || !resources_wants_running(cib, resource) ||
        resources_get_wait(cib, resource) != 0)
        return false;
    const char *home = resources_get_plan(cib, resource).home;
    return home != NULL && strcmp(home, facts->host) == 0 &&
           json_object_object_get_ex(facts->before, cib_get(resource, CIB_PARAMETERS, "directory"),
                                     NULL);
}

static void record_own_vms(struct cib *cib, const struct facts *facts)
{
    static struct vm vm;
    CLEANUP_PATHS struct paths folders = {.count = 0};
    uint64_t others = record_standbys(cib, facts), reserved = others;
    local_vms_list(&folders);
    for (size_t i = 0; i < folders.count; i++) {
        TEXT(ignored, 1); // the memory of a VM that cannot be loaded is not counted
        if (is_unchanged(cib, facts, folders.each[i]) ||
            !local_vm_load(folders.each[i], &vm, &ignored))
            continue;
        struct xml *resource = resource_owner_find(cib, &vm);
        bool is_here = is_owned_here(&vm);
        if (is_here && resource != NULL)
            record_protected(cib, facts, &vm, resource);
        if (is_here && (resource == NULL || !resources_wants_running(cib, resource))) {
            others += vm_demand_bytes(&vm);
            reserved += vm_reserved_bytes(&vm);
        }
        vm_unload(&vm);
    }
    resources_set_number(cib, facts->node, RESOURCE_POOL, memory_pool_bytes());
    resources_set_number(cib, facts->node, RESOURCE_OTHERS, others);
    resources_set_reserved(cib, facts->node, reserved);
}

static void record_other_vms(struct cib *cib, const struct facts *facts)
{
    static struct vm vm;
    for (struct xml *resource = NULL; (resource = resources_next_vm(cib, resource)) != NULL;) {
        const char *directory = cib_get(resource, CIB_PARAMETERS, "directory");
        TEXT(why, WHY_BYTES);
        if (json_object_object_get_ex(facts->checked, directory, NULL))
            continue;
        if (resources_is_stopped(cib, resource)) { // its start asks the hosts
            set_objection(cib, facts, resource, &why);
            json_object_object_del(facts->checked, directory);
            continue;
        }
        if (json_object_object_get_ex(facts->before, directory, NULL)) {
            json_object_object_add(facts->checked, directory, NULL);
            continue;
        }
        if (vm_load_briefly(&vm, directory, &why)) {
            CLEANUP_PATHS struct paths volumes = {.count = 0};
            if (start_checks_pass(&vm, START_FORECAST, &why))
                protection_list_volumes(cib, &vm, &volumes, &why);
            vm_unload(&vm);
        }
        set_objection(cib, facts, resource, &why);
    }
}

// Converts the resources of release 0.3.0, and finishes for a rename that was killed. The start of
// a VM that is off does the latter itself.
static void follow_vms(struct cib *cib)
{
    for (struct xml *resource = NULL; (resource = resources_next_vm(cib, resource)) != NULL;) {
        if (!resources_is_stopped(cib, resource) ||
            cib_get(resource, CIB_META, RESOURCE_VM_ID) == NULL)
            resource_owner_follow(cib, resource);
    }
}

static void record_closure(const struct cib *cib, const char *host)
{
    const char *old = cib_get_transient(cib, host, RESOURCE_CLOSED);
    const char *closed = host_shutdown_has_begun()  ? "is shutting down"
                         : maintenance_is_set(host) ? RESOURCE_CLOSED_FOR_MAINTENANCE
                                                    : "";
    TEXT(ignored, 1); // the next round finds the old value and tries again
    if (strcmp(old != NULL ? old : "", closed) != 0)
        cib_set_transient(NULL, RESOURCE_CLOSED, *closed != '\0' ? closed : NULL, &ignored);
}

static bool is_pacemaker_busy(const struct cib *cib)
{
    CLEANUP_HA_PLAN struct ha_plan plan;
    ha_plan_init(&plan, cib);
    return plan.is_busy;
}

// Where a VM runs is read after the configuration, so a command that has moved it meanwhile makes
// this start over.
static void record(struct cib *cib, void *context)
{
    struct facts *facts = context;
    json_object_put(facts->checked);
    facts->checked = json_object_new_object();
    facts->node = cib_find_node(cib, facts->host);
    facts->is_recorded = false;
    if (facts->node == NULL || !resources_are_enabled(cib))
        return;
    record_closure(cib, facts->host);
    if (ha_update_yields(cib) || is_pacemaker_busy(cib))
        return;
    if (facts->before == NULL)
        follow_vms(cib);
    resources_drop_waits(cib, clock_now_s(CLOCK_REALTIME));
    if (facts->before == NULL && !facts->has_probed)
        facts->has_probed = protection_probe_again(cib, facts->host);
    record_own_vms(cib, facts);
    record_other_vms(cib, facts);
    facts->is_recorded = true;
}

struct json_object *host_facts_record(struct cib *copy, struct json_object *checked)
{
    static struct nodes nodes;
    struct facts facts = {.before = checked};
    TEXT(why, WHY_BYTES);
    if (!nodes_read(&nodes, &why))
        return json_object_new_string(why.bytes);
    facts.host = nodes.each[nodes.own].name;
    bool is_done = ha_update_unless_fencing(copy, record, &facts, &why);
    if (is_done && facts.is_recorded)
        return facts.checked;
    json_object_put(facts.checked);
    return is_done ? NULL : json_object_new_string(why.bytes);
}
