// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/ha/preferences.h"

#include "base/plural.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/manage/ha/ha_plan.h"
#include "hypervisor/manage/placement/admission.h"
#include "hypervisor/manage/placement/rules.h"
#include "hypervisor/operations/power/migration.h"
#include "hypervisor/store/locks.h"

enum { WHY_BYTES = 2 * PATH_MAX };

// `host` is NULL for all.
static bool has_better_host(const struct cib *cib, const char *host)
{
    CLEANUP_HA_PLAN struct ha_plan plan;
    struct layout layout;
    bool has = false;
    ha_plan_init(&plan, cib);
    ha_plan_layout(&plan, &layout);
    int own = ha_plan_find_host(&plan, host);
    for (size_t vm = 0; vm < plan.model.vm_count && !has; vm++)
        has = (host == NULL || layout.host_of[vm] == own) &&
              rules_find_preferred(&layout, vm) != MODEL_NOWHERE;
    layout_deinit(&layout);
    return has;
}

// MODEL_NOWHERE also if the move would end what admission control guarantees.
static int choose_host(struct model *model, size_t vm, int tolerance)
{
    struct layout layout;
    TEXT(shortage, 1); // only whether it holds counts
    layout_init(&layout, model);
    int from = model->vms[vm].host, to = rules_find_preferred(&layout, vm);
    layout_deinit(&layout);
    if (to == MODEL_NOWHERE || !admission_check(model, tolerance, &shortage))
        return to;
    model->vms[vm].host = to;
    bool holds = admission_check(model, tolerance, &shortage);
    model->vms[vm].host = from;
    return holds ? to : MODEL_NOWHERE;
}

// Pacemaker's configuration is read again for each move, because the last one has changed it.
static bool move(struct inventory *inventory, struct cib *cib, size_t vm, int host,
                 const struct remarks *remarks, struct text *why)
{
    const struct migration migration = {.wish = {.fits_engine = true}, .remarks = remarks};
    TEXT(problem, WHY_BYTES);
    if (!migration_move_group(inventory, cib, vm, host, &migration, &problem))
        failure_remark(&problem, CODE_MOVE, remarks);
    cib_release(cib);
    if (!cib_read(cib, why))
        return false;
    inventory_follow(inventory, cib);
    return true;
}

// The lock keeps two hosts from sending VMs that are to be apart to the same one.
static bool move_all(bool is_eager, const struct remarks *remarks, struct text *why)
{
    CLEANUP_CIB struct cib cib = {.root = NULL};
    unsigned failures = 0;
    STORE_LOCK(lock);
    if (!store_lock_take(&lock, STORE_LOCK_REBALANCE, why) || !cib_read(&cib, why))
        return why->code == CODE_BUSY;
    CLEANUP_INVENTORY struct inventory *inventory =
        inventory_read(&cib, &(struct inventory_wish){.is_eager = is_eager}, why);
    for (size_t vm = 0; inventory != NULL && vm < inventory->model.vm_count; vm++) {
        const struct model_vm *entry = &inventory->model.vms[vm];
        int host = entry->is_fixed || (!is_eager && entry->host != (int)inventory->nodes.own)
                       ? MODEL_NOWHERE
                       : choose_host(&inventory->model, vm, resources_get_tolerance(&cib));
        if (host != MODEL_NOWHERE && !move(inventory, &cib, vm, host, remarks, why))
            return false;
        failures += host != MODEL_NOWHERE && entry->host != host;
    }
    return inventory != NULL &&
           (failures == 0 || failure(why, CODE_MOVE, "%u VM%s could not move to a preferred host",
                                     failures, plural_s(failures)));
}

bool preferences_follow(const struct remarks *remarks, struct text *why)
{
    CLEANUP_CIB struct cib cib = {.root = NULL};
    return cib_read_if_running(&cib, why) &&
           (!resources_are_derived(&cib) || !resources_have_preferences(&cib) ||
            move_all(true, remarks, why));
}

bool preferences_tend(const struct remarks *remarks, struct text *why)
{
    static struct nodes nodes;
    CLEANUP_CIB struct cib cib = {.root = NULL};
    if (!nodes_read(&nodes, why) || !cib_read_if_running(&cib, why))
        return false;
    return !resources_are_derived(&cib) || !has_better_host(&cib, nodes.each[nodes.own].name) ||
           move_all(false, remarks, why);
}
