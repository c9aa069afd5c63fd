// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/ha/inventory.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/host/clock.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/engine/engine.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/errors/outdated.h"
#include "hypervisor/link/members.h"
#include "hypervisor/manage/cluster/background.h"
#include "hypervisor/manage/cluster/host_report.h"
#include "hypervisor/manage/cluster/host_request.h"
#include "hypervisor/manage/cluster/shared_files.h"
#include "hypervisor/manage/memory/overcommit.h"
#include "hypervisor/manage/memory/pool.h"
#include "hypervisor/manage/placement/layout.h"
#include "hypervisor/vm/catalog/vm_names.h"
#include "hypervisor/vm/status/run_record.h"
#include "hypervisor/vm/vm.h"
#include "hypervisor/vm/vm_glance.h"

_Static_assert((int)NODES_MAX <= (int)MODEL_HOSTS_MAX, "a bit for each node");

enum {
    REPORT_MS = 30000,
    MILLI = 1000,
    DISK_BYTES_PER_S = 1 << 30,
    SETTLING_S = 600, // the load of a VM that came so recently says little
};

// --- VMs -----------------------------------------------------------------------------------------

static int by_name(const void *one, const void *other)
{
    return strcmp(*(char *const *)one, *(char *const *)other);
}

size_t inventory_find_vm(const struct inventory *inventory, const char *directory)
{
    const struct paths *all = &inventory->directories;
    char **found = all->count > 0 ? (char **)bsearch((const void *)&directory, (void *)all->each,
                                                     all->count, sizeof(char *), by_name)
                                  : NULL;
    return found != NULL ? (size_t)(found - all->each) : all->count;
}

static bool list_vms(struct inventory *inventory, const struct cib *cib, const char *directory,
                     struct text *why)
{
    CLEANUP_PATHS struct paths found = {.count = 0};
    if (!vm_names_list(NULL, &found, why))
        return false;
    if (directory != NULL)
        paths_add(&found, directory);
    for (const struct xml *vm = NULL; (vm = resources_next_vm(cib, vm)) != NULL;)
        paths_add(&found, cib_get(vm, CIB_PARAMETERS, "directory"));
    if (found.count > 0)
        qsort((void *)found.each, found.count, sizeof(char *), by_name);
    for (size_t i = 0; i < found.count; i++) {
        if (i == 0 || strcmp(found.each[i], found.each[i - 1]) != 0)
            paths_add(&inventory->directories, found.each[i]);
    }
    return true;
}

// One that cannot be loaded stays in the model, without a host.
static void read_vm(struct inventory *inventory, size_t index, bool is_eager,
                    struct vm_glance *glance)
{
    static struct vm vm;
    struct vm_runner runner;
    struct run_record record;
    const char *directory = inventory->directories.each[index];
    struct model_vm *entry = &inventory->model.vms[index];
    TEXT(ignored, 1); // the memory of a VM that cannot be loaded is not counted
    *entry = (struct model_vm){.name = basename(directory), .host = MODEL_NOWHERE};
    if (!vm_glance_load(glance, &vm, directory, &ignored))
        return;
    vm_find_runner(&vm, &runner);
    unsigned node = runner.is_running ? nodes_find_host(&inventory->nodes, runner.node) : NODES_MAX;
    entry->host = node != NODES_MAX ? (int)node : MODEL_NOWHERE;
    if (runner.is_running && node == NODES_MAX)
        paths_add(&inventory->astray, directory);
    entry->reserved_bytes = vm_reserved_bytes(&vm);
    entry->demand_bytes = vm_demand_bytes(&vm);
    if (runner.is_running)
        entry->pending_bytes = entry->demand_bytes - vm_present_demand_bytes(&vm);
    entry->load[MODEL_MEMORY] = entry->demand_bytes;
    if (runner.is_running && !is_eager) {
        run_record_read(&vm, &record);
        entry->is_fixed = time(NULL) - record.since_s < SETTLING_S;
    }
    if (runner.is_running && !engine_can_with_vm(engine_of(&vm.machine), &vm, ENGINE_MOVES, NULL)) {
        entry->is_fixed = true;
        paths_add(&inventory->immobile, directory);
    }
    vm_unload(&vm);
}

// --- hosts ---------------------------------------------------------------------------------------

struct question {
    const char *host; // NULL: this one
    const struct inventory_wish *wish;
};

// Of a listener that is too old, the report has only "outdated".
static struct json_object *ask_host(const void *context)
{
    const struct question *question = context;
    const struct inventory_wish *wish = question->wish;
    TEXT(why, 1); // only its code counts
    struct json_object *report =
        question->host != NULL
            ? host_request_report(question->host, wish->measure_ms, wish->directory, &why)
            : host_report_make(wish->measure_ms, wish->directory);
    if (report == NULL && why.code == CODE_OTHER_RELEASE) {
        report = json_object_new_object();
        json_add_flag(report, "outdated", true);
    }
    return report;
}

static void take_load(struct inventory *inventory, int host, struct json_object *report)
{
    struct json_object *vms = json_object_object_get(report, "vms");
    uint64_t all_cpu = json_number(report, "cpu_milli"), vm_cpu = 0;
    for (size_t i = 0; i < inventory->model.vm_count; i++) {
        struct model_vm *vm = &inventory->model.vms[i];
        if (vm->host != host)
            continue;
        struct json_object *rates = json_object_object_get(vms, inventory->directories.each[i]);
        vm->is_fixed = vm->is_fixed || rates == NULL;
        if (rates == NULL)
            continue;
        vm->load[MODEL_CPU] = json_number(rates, "cpu_milli");
        vm->load[MODEL_MEMORY] = json_number(rates, "memory_bytes");
        vm->load[MODEL_DISK] = json_number(rates, "disk_bytes_per_s");
        vm_cpu += vm->load[MODEL_CPU];
    }
    inventory->model.hosts[host].other_cpu = all_cpu > vm_cpu ? all_cpu - vm_cpu : 0;
    inventory->measured |= vms != NULL ? model_host_bit(host) : 0;
}

static void take_running(struct inventory *inventory, int host, struct json_object *report)
{
    struct json_object *running = json_object_object_get(report, "running");
    size_t count = json_length(running);
    for (size_t i = 0; i < count; i++) {
        const char *directory = json_object_get_string(json_object_array_get_idx(running, i));
        size_t vm = directory != NULL ? inventory_find_vm(inventory, directory) : 0;
        if (directory != NULL && vm == inventory->directories.count)
            paths_add(&inventory->unlisted[host], directory);
        // The lock has the name that the host had when the VM started.
        else if (directory != NULL && paths_have(&inventory->astray, directory))
            inventory->model.vms[vm].host = host;
    }
}

// Balancing leaves such a VM alone, because a migration costs it its standby for a while.
static void take_standbys(struct inventory *inventory, int host, struct json_object *report)
{
    struct json_object *standbys = json_object_object_get(report, "standbys");
    if (!json_object_is_type(standbys, json_type_object))
        return;
    json_object_object_foreach(standbys, directory, bytes)
    {
        size_t index = inventory_find_vm(inventory, directory);
        if (index == inventory->directories.count)
            continue;
        struct model_vm *vm = &inventory->model.vms[index];
        vm->standby = host;
        vm->standby_bytes = json_object_get_uint64(bytes);
        vm->is_fixed = true;
    }
}

static void take_objection(struct inventory *inventory, int host, struct json_object *report)
{
    const char *objection = json_text_or(report, "objection", NULL);
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    inventory->objections[host] = objection != NULL ? strdup(objection) : NULL;
    shared_volumes(&volumes);
    for (size_t i = 0; i < volumes.count; i++) {
        if (host_report_lacks_volume(report, volumes.each[i]))
            paths_add(&inventory->missing_volumes[host], volumes.each[i]);
    }
}

static void take_report(struct inventory *inventory, int index, struct json_object *report)
{
    struct model_host *host = &inventory->model.hosts[index];
    if (report == NULL)
        host->unusable = "does not run `lunvm host listen`";
    if (json_flag(report, "outdated"))
        host->unusable = "runs `lunvm host listen` of " OUTDATED_RELEASE ", and needs 0.4.0 first";
    if (json_flag(report, "shutting_down"))
        host->unusable = "is shutting down";
    if (json_number(report, "memory_bytes") != 0) {
        host->capacity[MODEL_MEMORY] = json_number(report, "memory_bytes");
        host->capacity[MODEL_CPU] = json_number(report, "cpus") * MILLI;
        inventory->reported |= model_host_bit(index);
    }
    take_running(inventory, index, report);
    take_standbys(inventory, index, report);
}

static bool has_vms(const struct model *model, int host)
{
    for (size_t i = 0; i < model->vm_count; i++) {
        if (model->vms[i].host == host || model_standby_of(&model->vms[i]) == host)
            return true;
    }
    return false;
}

// A host that does not tell its size is taken to be as Pacemaker knows it, or as this one.
static void read_hosts(struct inventory *inventory, const struct cib *cib,
                       const struct inventory_wish *wish)
{
    struct background jobs[NODES_MAX] = {0};
    struct members members;
    const struct nodes *nodes = &inventory->nodes;
    members_read(&members);
    uint64_t asked = members.online & ~wish->unasked;
    for (unsigned i = 0; i < nodes->count; i++) {
        struct question question = {i != nodes->own ? nodes->each[i].name : NULL, wish};
        if ((asked & model_host_bit((int)i)) != 0)
            background_begin(&jobs[i], ask_host, &question);
    }
    uint64_t deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + wish->measure_ms +
                           (wish->report_ms != 0 ? wish->report_ms : REPORT_MS);
    for (int i = 0; i < (int)nodes->count; i++) {
        struct model_host *host = &inventory->model.hosts[i];
        bool is_online = (members.online & model_host_bit(i)) != 0;
        struct json_object *report =
            (asked & model_host_bit(i)) != 0 ? background_end(&jobs[i], deadline_ms) : NULL;
        uint64_t known_bytes =
            resources_get_number(cib_find_node(cib, nodes->each[i].name), RESOURCE_POOL);
        host->name = nodes->each[i].name;
        host->capacity[MODEL_MEMORY] = known_bytes != 0 ? known_bytes : memory_pool_bytes();
        host->capacity[MODEL_DISK] =
            wish->disk_bytes_per_s != 0 ? wish->disk_bytes_per_s : DISK_BYTES_PER_S;
        take_report(inventory, i, report);
        if (wish->measure_ms > 0)
            take_load(inventory, i, report);
        take_objection(inventory, i, report);
        json_object_put(report);
        if (maintenance_is_set(host->name))
            host->unusable = !is_online                      ? "is down, in maintenance mode"
                             : has_vms(&inventory->model, i) ? "is in maintenance mode (unfinished)"
                                                             : "is in maintenance mode";
        else if (!is_online)
            host->unusable = "is down";
        else if (cib_node_is_standby(cib, host->name))
            host->unusable = "is in Pacemaker's standby mode";
        host->is_down = !is_online;
        host->lacks_pacemaker = cib->root != NULL && !cib_node_is_online(cib, host->name);
    }
}

int inventory_find_host(const struct inventory *inventory, const char *name, struct text *why)
{
    unsigned node = nodes_find_typed(&inventory->nodes, name, why);
    return node != NODES_MAX ? (int)node : MODEL_NOWHERE;
}

// --- Pacemaker -----------------------------------------------------------------------------------

static void object_to_missing_volumes(struct inventory *inventory)
{
    struct model *model = &inventory->model;
    for (int host = 0; host < model->host_count; host++) {
        const struct paths *missing = &inventory->missing_volumes[host];
        for (size_t i = 0; i < model->vm_count && missing->count > 0; i++) {
            if (paths_find_holder(missing, inventory->directories.each[i]) != NULL)
                *model_objection_slot(model, i, host) = "it cannot use the VM's volume";
        }
    }
}

void inventory_follow(struct inventory *inventory, const struct cib *cib)
{
    struct model *model = &inventory->model;
    for (size_t i = 0; i < model->vm_count; i++)
        inventory->resources[i] = NULL;
    for (struct xml *vm = NULL; (vm = resources_next_vm(cib, vm)) != NULL;) {
        size_t index = inventory_find_vm(inventory, cib_get(vm, CIB_PARAMETERS, "directory"));
        if (index < model->vm_count && inventory->resources[index] == NULL)
            inventory->resources[index] = vm;
    }
    resources_read_model(cib, inventory->resources, model);
    object_to_missing_volumes(inventory);
    struct layout layout;
    layout_init(&layout, model);
    model->restart_percent = resources_follow_load(cib) ? layout_fullest_percent(&layout) : 0;
    layout_deinit(&layout);
}

void inventory_publish(const struct inventory *inventory, struct cib *cib)
{
    const struct model *model = &inventory->model;
    uint64_t others[MODEL_HOSTS_MAX] = {0}, reserved[MODEL_HOSTS_MAX] = {0};
    for (size_t i = 0; i < model->vm_count; i++) {
        const struct model_vm *vm = &model->vms[i];
        if (inventory->resources[i] != NULL && vm->demand_bytes != 0) {
            resources_set_number(cib, inventory->resources[i], RESOURCE_DEMAND, vm->demand_bytes);
            resources_set_reserved(cib, inventory->resources[i], vm->reserved_bytes);
        }
        if (inventory->resources[i] == NULL && vm->host != MODEL_NOWHERE) {
            others[vm->host] += vm->demand_bytes;
            reserved[vm->host] += vm->reserved_bytes;
        }
        if (inventory->resources[i] == NULL && model_standby_of(vm) != MODEL_NOWHERE) {
            others[vm->standby] += vm->standby_bytes;
            reserved[vm->standby] += vm->standby_bytes;
        }
    }
    for (int i = 0; i < model->host_count; i++) {
        struct xml *node = cib_find_node(cib, model->hosts[i].name);
        if (node == NULL || (inventory->reported & model_host_bit(i)) == 0)
            continue;
        resources_set_number(cib, node, RESOURCE_POOL, model->hosts[i].capacity[MODEL_MEMORY]);
        resources_set_number(cib, node, RESOURCE_OTHERS, others[i]);
        resources_set_reserved(cib, node, reserved[i]);
    }
}

const char *inventory_find_astray(const struct inventory *inventory)
{
    for (size_t i = 0; i < inventory->astray.count; i++) {
        const struct model_vm *vm =
            &inventory->model.vms[inventory_find_vm(inventory, inventory->astray.each[i])];
        if (vm->host == MODEL_NOWHERE)
            return vm->name;
    }
    return NULL;
}

// --- all of it -----------------------------------------------------------------------------------

struct inventory *inventory_read(const struct cib *cib, const struct inventory_wish *wish,
                                 struct text *why)
{
    struct inventory *inventory = memory_new(sizeof(*inventory));
    struct model *model = &inventory->model;
    uint64_t percent = resources_get_overcommit(cib);
    if ((!resources_are_derived(cib) && !overcommit_recall(&percent, why)) ||
        !nodes_read(&inventory->nodes, why) || !list_vms(inventory, cib, wish->directory, why)) {
        inventory_free(inventory);
        return NULL;
    }
    model->overcommit_percent = (unsigned)percent;
    model->vm_count = inventory->directories.count;
    model->host_count = (int)inventory->nodes.count;
    model->objections =
        (const char **)memory_new((model->vm_count * inventory->nodes.count + 1) * sizeof(char *));
    model->vms = memory_new((model->vm_count + 1) * sizeof(*model->vms));
    inventory->resources = (struct xml **)memory_new((model->vm_count + 1) * sizeof(void *));
    inventory->has_moved = memory_new((model->vm_count + 1) * sizeof(bool));
    struct vm_glance glance = {.folder = ""};
    for (size_t i = 0; i < model->vm_count; i++)
        read_vm(inventory, i, wish->is_eager, &glance);
    vm_glance_end(&glance);
    read_hosts(inventory, cib, wish);
    inventory_follow(inventory, cib);
    // What a host has just said counts more than what it has recorded, but not more than Pacemaker.
    for (int host = 0; wish->directory != NULL && host < model->host_count; host++) {
        size_t vm = inventory_find_vm(inventory, wish->directory);
        if ((inventory->reported & ~model->vms[vm].banned_hosts & model_host_bit(host)) != 0)
            *model_objection_slot(model, vm, host) = inventory->objections[host];
    }
    return inventory;
}

void inventory_free(struct inventory *inventory)
{
    if (inventory == NULL)
        return;
    paths_deinit(&inventory->directories);
    for (size_t i = 0; i < NODES_MAX; i++) {
        paths_deinit(&inventory->unlisted[i]);
        paths_deinit(&inventory->missing_volumes[i]);
        free(inventory->objections[i]);
    }
    free(inventory->model.vms);
    free(inventory->model.rules);
    free((void *)inventory->model.objections);
    paths_deinit(&inventory->astray);
    paths_deinit(&inventory->immobile);
    free((void *)inventory->resources);
    free(inventory->has_moved);
    free(inventory);
}

void inventory_cleanup(struct inventory **inventory)
{
    inventory_free(*inventory);
}
