// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/tolerance/standby_host.h"

#include "base/json.h"
#include "base/plural.h"
#include "base/text.h"
#include "fs/protocol/mount_health.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/members.h"
#include "hypervisor/manage/cluster/background.h"
#include "hypervisor/manage/cluster/host_request.h"
#include "hypervisor/manage/cluster/shared_files.h"
#include "hypervisor/manage/ha/ha_plan.h"
#include "hypervisor/manage/ha/inventory.h"
#include "hypervisor/manage/placement/admission.h"
#include "hypervisor/vm/files/vm_tolerance.h"

enum { REPORT_MS = 10000, INVENTORY_MS = 40000, WHY_BYTES = 2000 };

// --- from the inventory --------------------------------------------------------------------------

static int choose_in(struct model *model, size_t vm, uint64_t excluded, int preferred,
                     struct text *why)
{
    struct layout layout;
    int host = MODEL_NOWHERE;
    TEXT(ignored, 1); // the choice among all hosts gives the reason
    layout_init(&layout, model);
    if (preferred != MODEL_NOWHERE)
        host = layout_choose_standby(&layout, vm, excluded | ~model_host_bit(preferred), &ignored);
    if (host == MODEL_NOWHERE)
        host = layout_choose_standby(&layout, vm, excluded, why);
    layout_deinit(&layout);
    return host;
}

static bool is_admitted(struct model *model, size_t vm, int host, int tolerance, struct text *why)
{
    model->vms[vm].standby = host;
    bool holds = admission_check(model, tolerance, why);
    model->vms[vm].standby = MODEL_NOWHERE;
    return holds;
}

// The best host that keeps admission control.
static int choose_admitted(const struct standby_search *search, struct model *model, size_t vm,
                           uint64_t excluded, int tolerance)
{
    TEXT(ignored, 1); // the caller takes the best host then, or says why it cannot
    for (int host; (host = choose_in(model, vm, excluded | search->excluded, MODEL_NOWHERE,
                                     &ignored)) != MODEL_NOWHERE;
         excluded |= model_host_bit(host)) {
        if (is_admitted(model, vm, host, tolerance, &ignored))
            return host;
    }
    return MODEL_NOWHERE;
}

// A standby that the VM has does not count, because the new one replaces it.
static size_t prepare_model(struct inventory *inventory, const struct vm *vm)
{
    struct model *model = &inventory->model;
    size_t index = inventory_find_vm(inventory, vm->directory);
    model->vms[index].standby = MODEL_NOWHERE;
    model->vms[index].standby_bytes = vm_standby_bytes(vm);
    return index;
}

static int choose_from(struct inventory *inventory, const struct standby_search *search,
                       int tolerance, struct text *why)
{
    struct model *model = &inventory->model;
    size_t vm = prepare_model(inventory, search->vm);
    TEXT(problem, WHY_BYTES);
    TEXT(ignored, 1); // an unknown host is not preferred; `problem` has the refusal
    int preferred = *search->preferred != '\0'
                        ? inventory_find_host(inventory, search->preferred, &ignored)
                        : MODEL_NOWHERE;
    uint64_t others =
        search->is_strict && preferred != MODEL_NOWHERE ? ~model_host_bit(preferred) : 0;
    int best = choose_in(model, vm, search->excluded | others, preferred, why);
    if (best == MODEL_NOWHERE) {
        text_set_code(why, CODE_RULE);
        return MODEL_NOWHERE;
    }
    if (is_admitted(model, vm, best, tolerance, &problem) ||
        !admission_check(model, tolerance, &ignored) || (!search->is_strict && best == preferred))
        return best;
    int admitted = choose_admitted(search, model, vm, others, tolerance);
    if (admitted != MODEL_NOWHERE || !search->is_strict)
        return admitted != MODEL_NOWHERE ? admitted : best;
    text_fail(why, CODE_ADMISSION,
              "the cluster would no longer tolerate %d failed host%s: %s. Stop another VM, or "
              "lower `lunvm ha enable --tolerate`",
              tolerance, plural_s((uint64_t)tolerance), problem.bytes);
    return MODEL_NOWHERE;
}

static struct json_object *choose_informed(const void *context)
{
    const struct standby_search *search = context;
    const struct inventory_wish wish = {.directory = search->vm->directory,
                                        .unasked = search->excluded,
                                        .report_ms = REPORT_MS,
                                        .is_eager = true};
    CLEANUP_CIB struct cib cib = {.root = NULL};
    struct json_object *result = json_object_new_object();
    TEXT(why, WHY_BYTES);
    CLEANUP_INVENTORY struct inventory *inventory =
        cib_read_if_running(&cib, &why) ? inventory_read(&cib, &wish, &why) : NULL;
    int host = inventory != NULL
                   ? choose_from(inventory, search, resources_get_tolerance(&cib), &why)
                   : MODEL_NOWHERE;
    json_add_signed(result, "host", host);
    if (host == MODEL_NOWHERE)
        host_request_add_error(result, &why);
    return result;
}

// --- without the volumes -------------------------------------------------------------------------

static uint64_t find_forbidden(const struct cib *cib, const struct nodes *nodes,
                               const struct vm *vm)
{
    struct layout layout;
    uint64_t forbidden = 0;
    if (cib->root == NULL || resources_find_vm(cib, vm->directory) == NULL)
        return 0;
    CLEANUP_HA_PLAN struct ha_plan plan;
    ha_plan_init(&plan, cib);
    ha_plan_layout(&plan, &layout);
    size_t index = ha_plan_find_vm(&plan, resources_find_vm(cib, vm->directory));
    for (int i = 0; i < (int)nodes->count; i++) {
        int host = ha_plan_find_host(&plan, nodes->each[i].name);
        if (host == MODEL_NOWHERE || plan.model.hosts[host].unusable != NULL ||
            !layout_keeps_rules(&layout, index, host, NULL))
            forbidden |= model_host_bit(i);
    }
    layout_deinit(&layout);
    return forbidden;
}

static int choose_blindly(const struct standby_search *search, struct text *why)
{
    static struct nodes nodes;
    struct members members;
    struct vm_runner runner;
    CLEANUP_CIB struct cib cib = {.root = NULL};
    if (!nodes_read(&nodes, why) || !cib_read_if_running(&cib, why))
        return MODEL_NOWHERE;
    if (search->is_strict && resources_get_tolerance(&cib) > 0) {
        text_fail(why, CODE_VOLUME_UNAVAILABLE,
                  "admission control needs the VMs of all volumes, and one does not respond");
        return MODEL_NOWHERE;
    }
    members_read(&members);
    vm_find_runner(search->vm, &runner);
    unsigned primary = nodes_find_host(&nodes, runner.node),
             preferred = nodes_find_host(&nodes, search->preferred);
    uint64_t hosts = members.online & ~search->excluded & ~find_forbidden(&cib, &nodes, search->vm);
    if (primary != NODES_MAX)
        hosts &= ~model_host_bit((int)primary);
    if (preferred != NODES_MAX &&
        (search->is_strict || (hosts & model_host_bit((int)preferred)) != 0))
        hosts &= model_host_bit((int)preferred);
    if (hosts == 0)
        text_fail(why, CODE_RULE, "no such host is up and allowed by its rules");
    return hosts != 0 ? __builtin_ctzll(hosts) : MODEL_NOWHERE;
}

// --- both ----------------------------------------------------------------------------------------

static bool are_volumes_usable(void)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    shared_volumes(&volumes);
    for (size_t i = 0; i < volumes.count; i++) {
        struct mount_health health;
        mount_health_read(volumes.each[i], &health);
        if (health.state != MOUNT_RUNNING && health.state != MOUNT_WAITING)
            return false;
    }
    return true;
}

int standby_host_choose(const struct standby_search *search, struct text *why)
{
    CLEANUP_JSON struct json_object *result =
        are_volumes_usable() ? background_run(choose_informed, search, INVENTORY_MS) : NULL;
    if (result == NULL)
        return choose_blindly(search, why);
    if (json_signed(result, "host") == MODEL_NOWHERE)
        text_fail(why, host_request_code_of(result), "%s", json_text(result, "error"));
    return (int)json_signed(result, "host");
}

// --- the destination of a migration --------------------------------------------------------------

static struct json_object *judge_destination(const void *context)
{
    const struct standby_search *search = context;
    const struct inventory_wish wish = {.directory = search->vm->directory, .report_ms = REPORT_MS};
    struct json_object *result = json_object_new_object();
    struct layout layout;
    TEXT(why, WHY_BYTES);
    CLEANUP_INVENTORY struct inventory *inventory =
        inventory_read(&(struct cib){.root = NULL}, &wish, &why);
    int host =
        inventory != NULL ? inventory_find_host(inventory, search->preferred, &why) : MODEL_NOWHERE;
    if (host == MODEL_NOWHERE)
        return result;
    layout_init(&layout, &inventory->model);
    if (!layout_suits(&layout, inventory_find_vm(inventory, search->vm->directory), host, &why))
        json_add_text(result, "objection", why.bytes);
    layout_deinit(&layout);
    return result;
}

bool standby_host_check_destination(const struct vm *vm, const char *host, struct text *why)
{
    const struct standby_search search = {vm, host, .excluded = 0};
    CLEANUP_JSON struct json_object *result =
        are_volumes_usable() ? background_run(judge_destination, &search, INVENTORY_MS) : NULL;
    const char *objection = json_text_or(result, "objection", NULL);
    if (objection != NULL)
        text_fail(why, CODE_RULE, "cannot migrate %s: %s", vm->name, objection);
    return objection == NULL;
}
