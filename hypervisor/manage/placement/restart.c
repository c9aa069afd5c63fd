// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/placement/restart.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/text.h"

// Tried in this order until one places all VMs. The last is what remains in a shortage.
static const struct strategy {
    bool is_by_priority, is_by_choice, joins_group, packs, heeds_preferences;
} strategies[] = {
    {.joins_group = true, .heeds_preferences = true},
    {.joins_group = true},
    {0},
    {.packs = true},
    {.is_by_choice = true},
    {.is_by_priority = true, .is_by_choice = true, .joins_group = true},
};

struct ranked {
    bool has_standby; // so no other VM takes that host from it by a rule
    int priority, choices;
    uint64_t bytes;
    size_t vm;
};

static int by_rank(const void *one, const void *other)
{
    const struct ranked *a = one, *b = other;
    if (a->has_standby != b->has_standby)
        return a->has_standby ? -1 : 1;
    if (a->priority != b->priority)
        return a->priority < b->priority ? 1 : -1;
    if (a->choices != b->choices)
        return a->choices - b->choices;
    if (a->bytes != b->bytes)
        return a->bytes < b->bytes ? 1 : -1;
    return (a->vm > b->vm) - (a->vm < b->vm);
}

static int count_choices(const struct layout *layout, size_t vm, uint64_t excluded)
{
    int count = 0;
    for (int host = 0; host < layout->model->host_count; host++)
        count +=
            (excluded & model_host_bit(host)) == 0 && layout_can_restart(layout, vm, host, NULL);
    return count;
}

static void sort(const struct strategy *strategy, const struct layout *layout, size_t *vms,
                 size_t count, uint64_t excluded)
{
    struct ranked *ranks = calloc(count + 1, sizeof(*ranks));
    CHECK(ranks != NULL);
    for (size_t i = 0; i < count; i++) {
        const struct model_vm *vm = &layout->model->vms[vms[i]];
        ranks[i] = (struct ranked){
            model_standby_of(vm) != MODEL_NOWHERE, strategy->is_by_priority ? vm->priority : 0,
            strategy->is_by_choice ? count_choices(layout, vms[i], excluded) : 0, vm->demand_bytes,
            vms[i]};
    }
    qsort(ranks, count, sizeof(*ranks), by_rank);
    for (size_t i = 0; i < count; i++)
        vms[i] = ranks[i].vm;
    free(ranks);
}

static bool is_better(const struct strategy *strategy, const struct layout *layout, size_t vm,
                      int host, int best)
{
    const struct model_host *hosts = layout->model->hosts;
    if (best == MODEL_NOWHERE)
        return true;
    if (strategy->heeds_preferences &&
        layout_unmet(layout, vm, host) != layout_unmet(layout, vm, best))
        return layout_unmet(layout, vm, host) < layout_unmet(layout, vm, best);
    uint64_t free_here = layout_restart_bytes(layout, host) - layout->hosts[host].demand_bytes;
    uint64_t free_there = layout_restart_bytes(layout, best) - layout->hosts[best].demand_bytes;
    if (free_here == free_there)
        return strcmp(hosts[host].name, hosts[best].name) < 0;
    return strategy->packs == (free_here < free_there);
}

static int find_host(const struct strategy *strategy, const struct layout *layout, size_t vm,
                     uint64_t excluded)
{
    int best = MODEL_NOWHERE;
    for (int host = 0; host < layout->model->host_count; host++) {
        if ((excluded & model_host_bit(host)) == 0 && layout_can_restart(layout, vm, host, NULL) &&
            is_better(strategy, layout, vm, host, best))
            best = host;
    }
    return best;
}

static uint64_t hosts_of_group(const struct layout *layout, size_t vm)
{
    uint64_t hosts = 0;
    for (size_t other = layout->next_with[vm]; other != vm; other = layout->next_with[other])
        hosts |=
            layout->host_of[other] != MODEL_NOWHERE ? model_host_bit(layout->host_of[other]) : 0;
    return hosts;
}

// A VM with a standby continues there, whatever is planned.
static int find_standby(const struct layout *layout, size_t vm, uint64_t excluded)
{
    int host = model_standby_of(&layout->model->vms[vm]);
    return host != MODEL_NOWHERE
               ? find_host(strategies, layout, vm, excluded | ~model_host_bit(host))
               : MODEL_NOWHERE;
}

static bool place_by(const struct strategy *strategy, struct layout *layout, size_t *vms,
                     size_t count, uint64_t excluded)
{
    bool is_complete = true;
    for (size_t i = 0; i < count; i++)
        layout_move(layout, vms[i], MODEL_NOWHERE);
    sort(strategy, layout, vms, count, excluded);
    for (size_t i = 0; i < count; i++) {
        uint64_t group = strategy->joins_group ? hosts_of_group(layout, vms[i]) : 0;
        int host = find_standby(layout, vms[i], excluded);
        if (host == MODEL_NOWHERE && group != 0)
            host = find_host(strategy, layout, vms[i], excluded | ~group);
        if (host == MODEL_NOWHERE)
            host = find_host(strategy, layout, vms[i], excluded);
        layout_move(layout, vms[i], host);
        is_complete = is_complete && host != MODEL_NOWHERE;
    }
    return is_complete;
}

// A VM that no host could take even alone must not make the others settle for the last strategy.
bool restart_place(struct layout *layout, size_t *vms, size_t count, uint64_t excluded)
{
    size_t hopeful = 0;
    for (size_t i = 0; i < count; i++)
        layout_move(layout, vms[i], MODEL_NOWHERE);
    for (size_t i = 0; i < count; i++) {
        size_t vm = vms[i];
        if (find_host(strategies, layout, vm, excluded) != MODEL_NOWHERE) {
            vms[i] = vms[hopeful];
            vms[hopeful++] = vm;
        }
    }
    for (size_t i = 0; i < sizeof(strategies) / sizeof(strategies[0]); i++) {
        if (place_by(&strategies[i], layout, vms, hopeful, excluded))
            return hopeful == count;
    }
    return false;
}

size_t restart_collect(const struct layout *layout, int host, size_t *vms)
{
    size_t count = 0;
    for (size_t vm = 0; vm < layout->model->vm_count; vm++) {
        if (layout->host_of[vm] == host && layout->model->vms[vm].is_protected)
            vms[count++] = vm;
    }
    return count;
}

void restart_explain(const struct layout *layout, size_t vm, uint64_t excluded, struct text *why)
{
    const char *separator = "";
    for (int host = 0; host < layout->model->host_count; host++) {
        const struct model_host *each = &layout->model->hosts[host];
        if ((excluded & model_host_bit(host)) != 0)
            continue;
        text_add(why, "%s", separator);
        separator = "; ";
        if (each->unusable != NULL)
            text_add(why, "%s %s", each->name, each->unusable);
        else if (layout_can_restart(layout, vm, host, why))
            text_add(why, "%s needs its memory for other VMs that restart", each->name);
    }
    if (*separator == '\0')
        text_add(why, "there is no other host");
}

// --- deciding ------------------------------------------------------------------------------------

struct decision {
    const struct model *model;
    struct restart *each;
    struct layout layout;
    uint64_t unusable;
    size_t *vms; // scratch space
};

static bool has_host(uint64_t hosts, int host)
{
    return host != MODEL_NOWHERE && (hosts & model_host_bit(host)) != 0;
}

static bool is_allowed(const struct decision *decision, size_t vm, int host)
{
    return has_host(~(decision->unusable | decision->model->vms[vm].banned_hosts), host);
}

// Those that have left go home again, unless they have started elsewhere or their place is taken.
static void take_positions(struct decision *decision)
{
    const struct model *model = decision->model;
    for (size_t vm = 0; vm < model->vm_count; vm++) {
        struct restart *restart = &decision->each[vm];
        int home = model->vms[vm].host;
        if (is_allowed(decision, vm, home) && has_host(restart->active_hosts, home))
            restart->is_leaving = false;
        layout_move(&decision->layout, vm, restart_position(&model->vms[vm], restart));
    }
    for (size_t vm = 0; vm < model->vm_count; vm++) {
        struct restart *restart = &decision->each[vm];
        int home = model->vms[vm].host;
        if (restart->is_wanted && restart->is_leaving && is_allowed(decision, vm, home) &&
            !has_host(restart->active_hosts, restart->next) &&
            layout_can_restart(&decision->layout, vm, home, NULL)) {
            restart->is_leaving = false;
            layout_move(&decision->layout, vm, home);
        }
    }
}

static int first_by_name(const struct model *model, uint64_t hosts)
{
    int first = MODEL_NOWHERE;
    for (int host = 0; host < model->host_count; host++) {
        if (has_host(hosts, host) &&
            (first == MODEL_NOWHERE ||
             strcmp(model->hosts[host].name, model->hosts[first].name) < 0))
            first = host;
    }
    return first;
}

// A VM may first go to a host that has failed too, and then moves on with that host's VMs.
static bool play_failures(struct decision *decision, uint64_t failed)
{
    for (int host; (host = first_by_name(decision->model, failed)) != MODEL_NOWHERE;) {
        failed &= ~model_host_bit(host);
        size_t count = restart_collect(&decision->layout, host, decision->vms);
        if (!restart_place(&decision->layout, decision->vms, count, decision->unusable & ~failed))
            return false;
    }
    return true;
}

static void place_homeless(struct decision *decision)
{
    size_t count = 0, kept = 0;
    uint64_t failed = 0;
    size_t *homeless = decision->vms + decision->model->vm_count;
    for (size_t vm = 0; vm < decision->model->vm_count; vm++) {
        int host = decision->layout.host_of[vm];
        if (!decision->each[vm].is_wanted || is_allowed(decision, vm, host))
            continue;
        decision->each[vm].is_leaving = true;
        homeless[count++] = vm;
        if (has_host(decision->unusable, host))
            failed |= model_host_bit(host);
        else
            layout_move(&decision->layout, vm, MODEL_NOWHERE);
    }
    bool is_played = play_failures(decision, failed);
    for (size_t i = 0; i < count; i++) {
        if (!is_played || decision->layout.host_of[homeless[i]] == MODEL_NOWHERE)
            homeless[kept++] = homeless[i];
    }
    restart_place(&decision->layout, homeless, kept, decision->unusable);
}

static void prepare_failure(struct decision *decision, int host)
{
    size_t count = restart_collect(&decision->layout, host, decision->vms);
    restart_place(&decision->layout, decision->vms, count,
                  decision->unusable | model_host_bit(host));
    for (size_t i = 0; i < count; i++) {
        struct restart *restart = &decision->each[decision->vms[i]];
        restart->next = restart->is_leaving ? host : decision->layout.host_of[decision->vms[i]];
    }
    for (size_t i = 0; i < count; i++)
        layout_move(&decision->layout, decision->vms[i], host);
}

void restart_decide(const struct model *model, struct restart *each)
{
    struct decision decision = {
        .model = model, .each = each, .vms = calloc(2 * model->vm_count + 1, sizeof(size_t))};
    CHECK(decision.vms != NULL);
    layout_init(&decision.layout, model);
    for (int host = 0; host < model->host_count; host++)
        decision.unusable |= model->hosts[host].unusable != NULL ? model_host_bit(host) : 0;
    take_positions(&decision);
    place_homeless(&decision);
    for (size_t vm = 0; vm < model->vm_count; vm++)
        each[vm].next = MODEL_NOWHERE;
    for (int host = 0; host < model->host_count; host++)
        prepare_failure(&decision, host);
    layout_deinit(&decision.layout);
    free(decision.vms);
}
