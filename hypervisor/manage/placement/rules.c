// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/placement/rules.h"

#include <limits.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/placement/layout.h"

enum { SEARCH_STEPS_MAX = 200000, NAMES_SHOWN = 8 };

// The VMs that a search has reached, in order.
struct reach {
    size_t *vms;
    bool *has;
    size_t count;
};

static struct reach reach_new(const struct model *model)
{
    struct reach reach = {calloc(model->vm_count, sizeof(size_t)),
                          calloc(model->vm_count, sizeof(bool)), 0};
    CHECK(reach.vms != NULL && reach.has != NULL);
    return reach;
}

static void reach_add(struct reach *reach, size_t vm)
{
    if (!reach->has[vm])
        reach->vms[reach->count++] = vm;
    reach->has[vm] = true;
}

static void reach_free(struct reach *reach)
{
    free(reach->vms);
    free(reach->has);
}

static bool check_order(const struct model *model, size_t vm, struct text *why)
{
    struct reach earlier = reach_new(model);
    bool is_acyclic = true;
    reach_add(&earlier, vm);
    for (size_t next = 0; next < earlier.count && is_acyclic; next++) {
        for (size_t i = 0; i < model->rule_count && is_acyclic; i++) {
            const struct model_rule *rule = &model->rules[i];
            if (rule->kind != MODEL_AFTER || rule->vm != earlier.vms[next])
                continue;
            is_acyclic = rule->other != vm;
            reach_add(&earlier, rule->other);
            if (!is_acyclic)
                text_add(why, "%s would start both before and after %s", model->vms[vm].name,
                         model->vms[rule->vm].name);
        }
    }
    reach_free(&earlier);
    return is_acyclic;
}

// Adds one VM of each group that is tied to that of `vm` by "apart".
static bool find_groups(const struct layout *layout, size_t vm, struct reach *groups,
                        struct text *why)
{
    reach_add(groups, layout->group_of[vm]);
    for (size_t next = 0; next < groups->count; next++) {
        size_t first = groups->vms[next], member = first;
        do {
            for (size_t i = layout->apart.start[member]; i < layout->apart.start[member + 1]; i++) {
                size_t other = layout->apart.others[i];
                if (layout->group_of[other] == layout->group_of[first]) {
                    text_add(why, "%s and %s would have to run both together and apart",
                             layout->model->vms[member].name, layout->model->vms[other].name);
                    return false;
                }
                reach_add(groups, layout->group_of[other]);
            }
            member = layout->next_with[member];
        } while (member != first);
    }
    return true;
}

// Here host_of has the trial host of each group, at its number.
static bool may_use(const struct layout *layout, size_t group, int host)
{
    size_t member = group;
    do {
        if ((layout->model->vms[member].banned_hosts & model_host_bit(host)) != 0)
            return false;
        for (size_t i = layout->apart.start[member]; i < layout->apart.start[member + 1]; i++) {
            if (layout->host_of[layout->group_of[layout->apart.others[i]]] == host)
                return false;
        }
        member = layout->next_with[member];
    } while (member != group);
    return true;
}

static bool can_assign(struct layout *layout, const struct reach *groups)
{
    size_t depth = 0;
    for (size_t i = 0; i < groups->count; i++)
        layout->host_of[groups->vms[i]] = MODEL_NOWHERE;
    for (unsigned steps = 0; depth < groups->count && steps < SEARCH_STEPS_MAX; steps++) {
        size_t group = groups->vms[depth];
        int host = layout->host_of[group] + 1;
        while (host < layout->model->host_count && !may_use(layout, group, host))
            host++;
        bool is_found = host < layout->model->host_count;
        layout->host_of[group] = is_found ? host : MODEL_NOWHERE;
        if (!is_found && depth == 0)
            return false;
        depth = is_found ? depth + 1 : depth - 1;
    }
    return true;
}

static void explain_hosts(const struct layout *layout, const struct reach *groups, struct text *why)
{
    unsigned shown = 0;
    text_add(why,
             groups->count == 1 ? "no host is allowed for" : "too few hosts are allowed to keep");
    for (size_t vm = 0; vm < layout->model->vm_count && shown <= NAMES_SHOWN; vm++) {
        if (groups->has[layout->group_of[vm]]) {
            text_add(why, "%s %s", shown > 0 ? "," : "",
                     shown < NAMES_SHOWN ? layout->model->vms[vm].name : "and others");
            shown++;
        }
    }
    text_add(why, "%s", groups->count > 1 ? " apart" : shown > 1 ? " together" : "");
}

bool rules_check(const struct model *model, size_t vm, struct text *why)
{
    struct layout layout;
    struct reach groups = reach_new(model);
    layout_init(&layout, model);
    bool holds = check_order(model, vm, why) && find_groups(&layout, vm, &groups, why);
    if (holds && !can_assign(&layout, &groups)) {
        explain_hosts(&layout, &groups, why);
        holds = false;
    }
    layout_deinit(&layout);
    reach_free(&groups);
    return holds;
}

static bool is_together(const struct layout *layout, size_t vm)
{
    for (size_t other = layout->next_with[vm]; other != vm; other = layout->next_with[other]) {
        if (layout->host_of[other] != MODEL_NOWHERE &&
            layout->host_of[other] != layout->host_of[vm])
            return false;
    }
    return true;
}

int rules_find_home(struct model *model, size_t vm, struct text *why)
{
    struct layout layout;
    int host = model->vms[vm].host;
    const char *unusable = model->hosts[host].unusable;
    layout_init(&layout, model);
    model->hosts[host].unusable = NULL; // only the rules count for staying
    bool may_stay = layout_admits(&layout, vm, host, NULL);
    model->hosts[host].unusable = unusable;
    if (!may_stay || !is_together(&layout, vm)) {
        TEXT(objections, 2 * PATH_MAX);
        int other = layout_choose_host(&layout, vm, model_host_bit(host), &objections);
        if (other == MODEL_NOWHERE && !may_stay)
            text_fail(why, CODE_RULE, "%s would have to leave %s, but %s", model->vms[vm].name,
                      model->hosts[host].name, objections.bytes);
        host = other != MODEL_NOWHERE || !may_stay ? other : host;
    }
    layout_deinit(&layout);
    return host;
}

int rules_find_preferred(const struct layout *layout, size_t vm)
{
    int host = layout->host_of[vm];
    uint64_t no_better = 0;
    TEXT(objections, 1); // the VM may stay where it is
    if (host == MODEL_NOWHERE || layout_unmet(layout, vm, host) == 0 || !is_together(layout, vm))
        return MODEL_NOWHERE;
    for (int other = 0; other < layout->model->host_count; other++) {
        if (layout_unmet(layout, vm, other) >= layout_unmet(layout, vm, host))
            no_better |= model_host_bit(other);
    }
    return layout_choose_host(layout, vm, no_better, &objections);
}
