// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/ha/balancing.h"

#include <string.h>

#include "base/cleanup.h"
#include "base/host/stop_request.h"
#include "base/memory.h"
#include "base/plural.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/manage/placement/admission.h"
#include "hypervisor/manage/placement/layout.h"
#include "hypervisor/vm/vm.h"

// Ends the plan before the first move that would break admission control.
static void keep_tolerance(struct balancing *plan)
{
    struct model trial = plan->inventory->model;
    int tolerance = resources_get_tolerance(&plan->cib);
    struct layout layout;
    TEXT(ignored, 1); // only whether it holds counts
    if (tolerance == 0 || !admission_check(&trial, tolerance, &ignored))
        return;
    CLEANUP_FREE struct model_vm *vms = memory_new((trial.vm_count + 1) * sizeof(*vms));
    trial.vms = memcpy(vms, trial.vms, trial.vm_count * sizeof(*vms));
    layout_init(&layout, &plan->inventory->model);
    for (size_t i = 0; i < plan->count; i++) {
        layout_move_group(&layout, plan->moves[i].vm, plan->moves[i].to);
        for (size_t vm = 0; vm < trial.vm_count; vm++)
            vms[vm].host = layout.host_of[vm];
        if (!admission_check(&trial, tolerance, &ignored))
            plan->count = i;
    }
    layout_deinit(&layout);
}

static void make_plan(struct balancing *plan)
{
    struct model *model = &plan->inventory->model;
    for (int i = 0; i < model->host_count; i++) {
        if (model->hosts[i].unusable == NULL &&
            (plan->inventory->measured & model_host_bit(i)) == 0)
            model->hosts[i].unusable = "has not reported its load";
    }
    plan->count = rebalance_plan(model, (int)plan->threshold, plan->moves, plan->moves_max);
    keep_tolerance(plan);
}

bool balancing_plan(struct balancing *plan, struct text *why)
{
    if ((plan->will_apply && !store_lock_take(&plan->lock, STORE_LOCK_REBALANCE, why)) ||
        !cib_read_if_running(&plan->cib, why))
        return failure_or(why, CODE_HA);
    plan->inventory = inventory_read(&plan->cib, &plan->wish, why);
    if (plan->inventory == NULL)
        return failure_or(why, CODE_HA);
    make_plan(plan);
    return true;
}

// Keeps the rest of the plan from choosing that move again.
static void plan_without(struct balancing *plan, struct rebalance_move failed, size_t attempts)
{
    plan->inventory->model.vms[failed.vm].banned_hosts |= model_host_bit(failed.to);
    plan->moves_max -= attempts - 1;
    make_plan(plan);
}

static void note_move(struct model *model, const struct rebalance_move *move)
{
    struct layout layout;
    layout_init(&layout, model);
    layout_move_group(&layout, move->vm, move->to);
    for (size_t vm = 0; vm < model->vm_count; vm++) {
        model->vms[vm].is_fixed =
            model->vms[vm].is_fixed || model->vms[vm].host != layout.host_of[vm];
        model->vms[vm].host = layout.host_of[vm];
    }
    layout_deinit(&layout);
}

static bool migrate(const struct inventory *inventory, const struct rebalance_move *move,
                    const struct migration *migration, struct text *why)
{
    CLEANUP_FREE struct vm *vm = memory_new(sizeof(*vm));
    if (!vm_load(vm, inventory->directories.each[move->vm], why))
        return false;
    bool is_done = migration_run(vm, inventory->model.hosts[move->to].name, migration, why);
    vm_unload(vm);
    return is_done;
}

// A move is checked against the rules as they are by then. Later moves rely on earlier ones, so
// after a failure the rest is planned again.
bool balancing_apply(struct balancing *plan, const struct migration *migration, struct text *why)
{
    unsigned failures = 0;
    for (size_t i = 0; i < plan->count;) {
        const struct rebalance_move *move = &plan->moves[i++];
        if (stop_request_has_come(migration->stop))
            return failure(why, CODE_CANCELLED,
                           "interrupted; the remaining migrations were not made");
        if (migrate(plan->inventory, move, migration, why)) {
            note_move(&plan->inventory->model, move);
            continue;
        }
        failure_remark(why, CODE_HA, migration->remarks);
        failures++;
        plan_without(plan, *move, i);
        i = 0;
    }
    return failures == 0 ||
           failure(why, CODE_MOVE, "%u migration%s failed", failures, plural_s(failures));
}

void balancing_end(struct balancing *plan)
{
    inventory_free(plan->inventory);
    cib_release(&plan->cib);
    store_lock_release(&plan->lock);
}
