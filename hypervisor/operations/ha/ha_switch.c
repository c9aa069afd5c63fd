// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/ha/ha_switch.h"

#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/cli/value.h"
#include "base/host/clock.h"
#include "base/memory.h"
#include "base/plural.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/errors/outdated.h"
#include "hypervisor/manage/cluster/command.h"
#include "hypervisor/manage/cluster/shared_files.h"
#include "hypervisor/manage/ha/ha_rules.h"
#include "hypervisor/manage/ha/ha_update.h"
#include "hypervisor/manage/ha/ha_warnings.h"
#include "hypervisor/manage/placement/admission.h"
#include "hypervisor/operations/ha/ha_checks.h"
#include "hypervisor/store/locks.h"
#include "hypervisor/vm/status/run_record.h"

enum { WHY_BYTES = 2 * PATH_MAX };

// --- checks --------------------------------------------------------------------------------------

static bool check_mount_points(const struct paths *volumes, struct text *why)
{
    for (size_t i = 0; i < volumes->count; i++) {
        if (strchr(volumes->each[i], ',') != NULL || !xml_can_hold(volumes->each[i]))
            return failure(why, CODE_SETTING,
                           "%s: a mount point must be UTF-8 without commas or control characters",
                           volumes->each[i]);
    }
    return true;
}

static bool check_agents(struct text *why)
{
    static const char *const agents[] = {"ocf:lunfs:volume", "ocf:lunfs:vm", "stonith:fence_lunfs"};
    for (size_t i = 0; i < sizeof(agents) / sizeof(agents[0]); i++) {
        TEXT(ignored, 1); // the sentence below says more
        if (!command_run((const char *[]){"crm_resource", "--show-metadata", agents[i], NULL}, NULL,
                         NULL, &ignored))
            return failure(why, CODE_NO_PACEMAKER,
                           "Pacemaker does not find the agent %s; install lunfs and lunvm with "
                           "OCFDIR=/usr/lib/ocf/resource.d and FENCEDIR=/usr/sbin",
                           agents[i]);
    }
    return true;
}

// Pacemaker would take the VMs of a host that it has not heard from for stopped, and fence it.
static bool check_hosts(const struct inventory *inventory, const struct cib *cib, struct text *why)
{
    for (int i = 0; i < inventory->model.host_count; i++) {
        const struct model_host *host = &inventory->model.hosts[i];
        if (host->is_down && resources_are_planned(cib))
            continue;
        if (host->lacks_pacemaker)
            text_fail(why, CODE_NO_PACEMAKER,
                      "Pacemaker is not running on %s, or has not joined yet; run `systemctl "
                      "enable --now pacemaker` on all hosts",
                      host->name);
        else if ((inventory->reported & model_host_bit(i)) == 0)
            text_fail(why, CODE_HOST_SILENT,
                      "`lunvm host listen` is not running on %s, or is of " OUTDATED_RELEASE
                      "; run "
                      "`systemctl enable --now lunvm-listen` on all hosts",
                      host->name);
        if (why->length > 0)
            return false;
    }
    return ha_check_located(inventory, why);
}

// --- enable --------------------------------------------------------------------------------------

enum {
    BATCH_VMS_MAX = 50,
    BATCH_VMS_MIN = 5,
    BATCH_WORK = 7500, // its VMs times those protected, because each probe costs time for all
    BATCH_REST_S = 8,
};

// Indices of the inventory's VMs.
struct batch {
    size_t first, end;
    const struct remarks *remarks; // NULL in a trial, which takes all of them
};

// It may have ended or moved since the inventory was read.
static void protect_one(struct protection *protection, struct inventory *inventory, size_t index,
                        const struct remarks *remarks)
{
    CLEANUP_FREE struct vm *vm = memory_new(sizeof(*vm));
    struct model_vm *entry = &inventory->model.vms[index];
    struct vm_runner runner = {.is_running = true};
    TEXT(why, WHY_BYTES);
    protection->resource = NULL;
    bool is_loaded = vm_load(vm, inventory->directories.each[index], &why);
    if (is_loaded)
        vm_find_runner(vm, &runner);
    unsigned node = nodes_find_host(&inventory->nodes, runner.node);
    if (!runner.is_running && runner.error == 0)
        entry->host = MODEL_NOWHERE;
    else if (node != NODES_MAX)
        entry->host = (int)node;
    if (entry->host != MODEL_NOWHERE && (!is_loaded || !protection_add(protection, vm, &why)) &&
        remarks != NULL)
        remark_problem(remarks, "%s is not protected: %s", entry->name, why.bytes);
    if (protection->resource != NULL)
        resources_set_running(&protection->cib, protection->resource,
                              inventory->model.hosts[entry->host].name);
    if (is_loaded)
        vm_unload(vm);
}

static size_t choose_batch_size(const struct cib *cib)
{
    size_t count = 1;
    for (const struct xml *vm = NULL; (vm = resources_next_vm(cib, vm)) != NULL;)
        count++;
    return MAX(MIN(BATCH_WORK / count, BATCH_VMS_MAX), BATCH_VMS_MIN);
}

// Advances the batch's end.
static void protect_batch(struct protection *protection, struct inventory *inventory,
                          struct batch *batch)
{
    size_t size = batch->remarks == NULL ? SIZE_MAX : choose_batch_size(&protection->cib);
    for (size_t added = 0; batch->end < inventory->model.vm_count && added < size; batch->end++) {
        size_t i = batch->end;
        // Templates and other VMs that are off get their resource when they first start.
        if (inventory->resources[i] != NULL || inventory->model.vms[i].host == MODEL_NOWHERE ||
            resources_is_excluded(&protection->cib, inventory->directories.each[i]))
            continue;
        protect_one(protection, inventory, i, batch->remarks);
        added++;
    }
    inventory_follow(inventory, &protection->cib);
}

static size_t mark_all(const struct paths *directories, struct xml *const *resources,
                       struct batch batch)
{
    CLEANUP_FREE struct vm *vm = memory_new(sizeof(*vm));
    size_t count = 0;
    for (size_t i = batch.first; i < batch.end; i++) {
        bool is_protected = resources != NULL && resources[i] != NULL;
        TEXT(ignored, 1); // it has just been deleted
        if (vm_find(vm, directories->each[i], &ignored))
            run_record_set_protected(vm, is_protected);
        count += is_protected;
    }
    return count;
}

static bool set_tolerance(const char *value, struct cib *cib, const struct model *model,
                          struct text *why)
{
    const struct value_rule rule = {.name = "--tolerate", .example = "1"};
    uint64_t hosts = 0;
    TEXT(text, WHY_BYTES);
    if (!value_parse_number(value, &rule, &hosts, why))
        return false;
    if (hosts >= (uint64_t)model->host_count)
        return failure(why, CODE_SETTING, "a cluster of %d hosts cannot tolerate %s failed ones",
                       model->host_count, value);
    struct model strict = *model;
    strict.restart_percent = 0; // as resources_follow_load will have it
    if (!admission_check(&strict, (int)hosts, &text))
        return failure(why, CODE_ADMISSION, "the running VMs do not tolerate %d failed host%s: %s",
                       (int)hosts, plural_s(hosts), text.bytes);
    resources_set_derived(cib, hosts);
    return true;
}

// As it would be with all VMs protected.
static bool try_tolerance(const char *value, struct cib *cib, struct inventory *inventory,
                          struct text *why)
{
    CLEANUP_PROTECTION struct protection trial = {.resource = NULL};
    if (value == NULL)
        return true;
    cib_copy(&trial.cib, cib);
    protect_batch(&trial, inventory, &(struct batch){.remarks = NULL});
    bool is_set = set_tolerance(value, cib, &inventory->model, why);
    inventory_follow(inventory, cib);
    return is_set;
}

static bool await_running(const struct inventory *inventory, struct cib *cib, struct batch batch,
                          struct text *why)
{
    const struct model *model = &inventory->model;
    CLEANUP_FREE struct protection_place *places =
        memory_new((model->vm_count + 1) * sizeof(*places));
    size_t late = model->vm_count;
    for (size_t i = batch.first; i < batch.end && late == model->vm_count; i++) {
        struct xml *resource = inventory->resources[i];
        if (resource == NULL || model->vms[i].host == MODEL_NOWHERE)
            continue;
        places[i] = (struct protection_place){resource, model->hosts[model->vms[i].host].name};
        if (protection_is_outdated(cib, resource) &&
            !protection_tell_running(cib, resource, places[i].host, why))
            late = i;
    }
    if (late == model->vm_count && model->vm_count > 0)
        late = protection_await_all(places, model->vm_count, why);
    return late == model->vm_count ||
           failure(why, code_or(why, CODE_HA), "%s: %s%s", model->vms[late].name, why->bytes,
                   batch.end < model->vm_count ? "; run this again to protect the remaining VMs"
                                               : "");
}

// Without its plan, each host's watcher would send that as another change. The first batch can have
// none, because Pacemaker has yet to find the volumes.
static bool commit_batch(struct protection *protection, struct inventory *inventory,
                         struct batch *batch, struct text *why)
{
    struct cib *cib = &protection->cib;
    if (batch->first > 0) {
        protection_close(protection);
        if (!cib_read(cib, why) || !ha_check_enabled(cib, why))
            return false;
        inventory_follow(inventory, cib);
    }
    protect_batch(protection, inventory, batch);
    inventory_publish(inventory, cib);
    return (batch->first > 0 && cib_is_current(cib) && ha_update_at_once(cib)) ||
           cib_commit(cib, why);
}

// pacemakerd kills a daemon that has been too busy to answer at five checks in a row, 7 s apart
// (check_next_subdaemon). The probes of all VMs at once can do that, so there are batches and
// rests.
static bool protect_all(struct protection *protection, struct inventory *inventory, size_t *count,
                        const struct remarks *remarks, struct text *why)
{
    struct cib *cib = &protection->cib;
    for (struct batch batch = {.remarks = remarks};; batch.first = batch.end) {
        uint64_t begun_s = clock_now_s(CLOCK_MONOTONIC);
        if (!commit_batch(protection, inventory, &batch, why))
            return failure(why, code_or(why, CODE_HA), "%s; %s", why->bytes,
                           batch.first == 0 ? "nothing was changed"
                                            : "run this again to protect the remaining VMs");
        *count += mark_all(&inventory->directories, inventory->resources, batch);
        if (!await_running(inventory, cib, batch, why))
            return false;
        if (batch.end == inventory->model.vm_count)
            return protection_commit(cib, why) || failure_or(why, CODE_HA);
        sleep((unsigned)MIN(clock_now_s(CLOCK_MONOTONIC) - begun_s, BATCH_REST_S));
    }
}

// Before the hosts are judged: one may have got its agents since Pacemaker has looked.
static bool read_after_probes(struct cib *cib, struct text *why)
{
    const char *const wait[] = {"crm_resource", "--wait", "--timeout=30s", NULL};
    TEXT(ignored, 1); // each host's watcher does it later
    if (!cib_read(cib, why))
        return false;
    if (!ha_warnings_of_agents(cib, &ignored) || !command_run(wait, NULL, NULL, &ignored))
        return true;
    for (const struct xml *node = cib->nodes->first; node != NULL; node = node->next)
        protection_probe_again(cib, xml_get(node, "uname"));
    command_run(wait, NULL, NULL, &ignored);
    cib_release(cib);
    return cib_read(cib, why);
}

static void warn_of_agents(const struct remarks *remarks)
{
    CLEANUP_CIB struct cib cib = {.root = NULL};
    TEXT(sentence, WHY_BYTES);
    if (!cib_read(&cib, &sentence) || ha_warnings_of_agents(&cib, &sentence))
        remark_problem(remarks, "%s", sentence.bytes);
}

bool ha_enable(const char *tolerance, const struct remarks *remarks, struct text *why)
{
    CLEANUP_PROTECTION struct protection protection = {.resource = NULL};
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    CLEANUP_INVENTORY struct inventory *inventory = NULL;
    HA_RECORD(held);
    struct cib *cib = &protection.cib;
    shared_volumes(&volumes);
    STORE_LOCK(lock);
    if (!store_lock_take(&lock, STORE_LOCK_PLACEMENT, why) || !ha_rules_load(&held, false, why) ||
        !read_after_probes(cib, why) || !check_mount_points(&volumes, why) ||
        !ha_check_fencing(why) || !check_agents(why))
        return failure_or(why, CODE_HA);
    inventory = inventory_read(cib, &(struct inventory_wish){.directory = NULL}, why);
    if (inventory == NULL || !check_hosts(inventory, cib, why))
        return failure_or(why, CODE_HA);
    resources_enable(cib, &volumes, ha_rules_tolerance(&held.rules, cib));
    if (!try_tolerance(tolerance, cib, inventory, why))
        return failure(why, code_or(why, CODE_HA), "%s; nothing was changed", why->bytes);
    size_t count = 0;
    if (!protect_all(&protection, inventory, &count, remarks, why))
        return false;
    warn_of_agents(remarks);
    remark_note(remarks,
                "High availability is enabled for %zu VM%s. Others are protected when they start.",
                count, plural_s(count));
    return true;
}

// --- disable -------------------------------------------------------------------------------------

bool ha_disable(bool forgets, const struct remarks *remarks, struct text *why)
{
    CLEANUP_PROTECTION struct protection protection = {.resource = NULL};
    CLEANUP_PATHS struct paths directories = {.count = 0};
    CLEANUP_PATHS struct paths removed = {.count = 0};
    HA_RECORD(held);
    TEXT(problem, WHY_BYTES);
    struct cib *cib = &protection.cib;
    bool is_taken = forgets
                        ? record_take_any(&held.record, &ha_records, ha_records.only_name, &problem)
                        : ha_rules_load(&held, true, &problem);
    if (!cib_read(cib, why))
        return failure_or(why, CODE_HA);
    if (!forgets && !(is_taken && ha_rules_take_over(&held, cib, NULL, &problem)))
        return failure(why, code_or(&problem, CODE_HA),
                       "cannot keep the VMs' rules: %s; nothing was changed. Add --forget to give "
                       "them up",
                       problem.bytes);
    for (const struct xml *vm = NULL; (vm = resources_next_vm(cib, vm)) != NULL;)
        paths_add(&directories, cib_get(vm, CIB_PARAMETERS, "directory"));
    resources_disable(cib, &removed);
    if (!cib_commit(cib, why))
        return failure_or(why, CODE_HA);
    for (size_t i = 0; i < removed.count; i++)
        protection_forget(removed.each[i]);
    mark_all(&directories, NULL, (struct batch){.end = directories.count});
    held.rules.is_off = true;
    if (!is_taken ||
        !(forgets ? record_remove(&held.record, &problem) : ha_rules_save(&held, &problem)))
        remark_problem(remarks, "the stored rules stay as they are: %s", problem.bytes);
    remark_note(remarks, "High availability is disabled. The VMs keep running.%s",
                held.rules.vms.count > 0 ? " Their rules return with `lunvm ha enable`." : "");
    return true;
}
