// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/plan/capacity.h"

#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/manage/ha/inventory.h"
#include "hypervisor/manage/placement/admission.h"
#include "hypervisor/manage/placement/layout.h"
#include "hypervisor/manage/plan/copies.h"
#include "hypervisor/vm/vm.h"
#include "hypervisor/vm/vm_labels.h"

// As a VM that is nowhere. It keeps the rules that it had when it was last at this site.
static size_t add_replica(struct inventory *inventory, const struct site *site, size_t member,
                          const struct vm *vm, bool is_protected)
{
    struct model *model = &inventory->model;
    char directory[PATH_MAX];
    site_path(site, &site->plan->members[member], directory);
    size_t index = inventory_find_vm(inventory, directory);
    if (index == inventory->directories.count) {
        index = model->vm_count++;
        model->vms = memory_resize(model->vms, model->vm_count, sizeof(*model->vms));
        model->objections = (const char **)memory_resize(
            (void *)model->objections, model->vm_count * (size_t)model->host_count, sizeof(char *));
        model->vms[index] = (struct model_vm){.name = site->plan->members[member].name,
                                              .host = MODEL_NOWHERE,
                                              .is_protected = is_protected};
    }
    for (int host = 0; host < model->host_count; host++)
        *model_objection_slot(model, index, host) = NULL;
    model->vms[index].reserved_bytes = vm_reserved_bytes(vm);
    model->vms[index].demand_bytes = vm_demand_bytes(vm);
    return index;
}

static bool place(struct model *model, size_t vm, int tolerance, struct text *why)
{
    struct layout layout;
    uint64_t tried = 0;
    bool is_placed = false;
    TEXT(ignored, 1); // the reason for the first host is the one that is reported
    layout_init(&layout, model);
    while (!is_placed) {
        int host = layout_choose_host(&layout, vm, tried, tried == 0 ? why : &ignored);
        if (host == MODEL_NOWHERE)
            break;
        model->vms[vm].host = host;
        is_placed = admission_check(model, tolerance, tried == 0 ? why : &ignored);
        tried |= model_host_bit(host);
    }
    layout_deinit(&layout);
    return is_placed;
}

static bool check_member(struct inventory *inventory, const struct cib *cib,
                         const struct site *site, size_t member, struct json_object *copy,
                         struct text *why)
{
    struct vm vm;
    char state[PATH_MAX];
    TEXT(problem, PLAN_WHY_BYTES);
    if (!site->plan->members[member].is_vm || !copy_has_role(copy, "replica"))
        return true;
    if (!copy_find_state(site, &site->plan->members[member], copy, state, why))
        return false;
    if (vm_is_template(state))
        return true;
    if (!vm_load(&vm, state, why))
        return false;
    size_t index = add_replica(inventory, site, member, &vm, resources_are_enabled(cib));
    vm_unload(&vm);
    if (place(&inventory->model, index, resources_get_tolerance(cib), &problem))
        return true;
    text_fail(why, problem.code, "%s could not start at this site: %s",
              site->plan->members[member].name, problem.bytes);
    return false;
}

bool capacity_check(const struct site *site, struct json_object *report, struct text *why)
{
    const struct plan *plan = site->plan;
    CLEANUP_CIB struct cib cib = {.root = NULL};
    if (!cib_read_if_running(&cib, why))
        return false;
    CLEANUP_INVENTORY struct inventory *inventory =
        inventory_read(&cib, &(struct inventory_wish){.directory = NULL}, why);
    bool fits = inventory != NULL;
    for (const struct plan_group *group = plan->groups; group < plan->groups + plan->group_count;
         group++) {
        for (size_t i = group->first; fits && group->starts && i < group->end; i++)
            fits =
                check_member(inventory, &cib, site, i, json_object_array_get_idx(report, i), why);
    }
    return fits;
}
