// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/placement/layout.h"

#include <limits.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/check.h"
#include "base/text.h"

enum { PERCENT = 100 };

static void *array_new(size_t count, size_t item_bytes)
{
    void *items = calloc(count + 1, item_bytes);
    CHECK(items != NULL);
    return items;
}

// --- indexes -------------------------------------------------------------------------------------

static void join_groups(struct layout *layout, size_t one, size_t other)
{
    size_t group = layout->group_of[other], after_one = layout->next_with[one];
    if (layout->group_of[one] == group)
        return;
    for (size_t vm = one; layout->group_of[vm] != group; vm = layout->next_with[vm])
        layout->group_of[vm] = group;
    layout->next_with[one] = layout->next_with[other];
    layout->next_with[other] = after_one;
}

static struct layout_ties index_ties(const struct model *model, enum model_rule_kind kind)
{
    struct layout_ties ties = {array_new(model->vm_count, sizeof(size_t)),
                               array_new(2 * model->rule_count, sizeof(size_t))};
    for (size_t i = 0; i < model->rule_count; i++) {
        const struct model_rule *rule = &model->rules[i];
        CHECK(rule->vm < model->vm_count && rule->other < model->vm_count);
        ties.start[rule->vm] += rule->kind == kind;
        ties.start[rule->other] += rule->kind == kind;
    }
    for (size_t vm = 1; vm <= model->vm_count; vm++)
        ties.start[vm] += ties.start[vm - 1];
    for (size_t i = 0; i < model->rule_count; i++) {
        const struct model_rule *rule = &model->rules[i];
        if (rule->kind == kind) {
            ties.others[--ties.start[rule->vm]] = rule->other;
            ties.others[--ties.start[rule->other]] = rule->vm;
        }
    }
    return ties;
}

static void add_standby(struct layout *layout, const struct model_vm *vm)
{
    if (model_standby_of(vm) == MODEL_NOWHERE)
        return;
    struct layout_host *host = &layout->hosts[vm->standby];
    host->load[MODEL_MEMORY] += vm->standby_bytes;
    host->demand_bytes += vm->standby_bytes;
    host->reserved_bytes += vm->standby_bytes;
}

void layout_init(struct layout *layout, const struct model *model)
{
    size_t count = model->vm_count;
    *layout = (struct layout){.model = model,
                              .host_of = array_new(count, sizeof(int)),
                              .next_with = array_new(count, sizeof(size_t)),
                              .group_of = array_new(count, sizeof(size_t)),
                              .apart = index_ties(model, MODEL_APART),
                              .prefer_apart = index_ties(model, MODEL_PREFER_APART)};
    for (int host = 0; host < model->host_count; host++) {
        layout->hosts[host].load[MODEL_CPU] = model->hosts[host].other_cpu;
        layout->hosts[host].demand_bytes = model->hosts[host].other_bytes;
        layout->hosts[host].reserved_bytes = model->hosts[host].other_reserved_bytes;
    }
    for (size_t vm = 0; vm < count; vm++) {
        layout->host_of[vm] = MODEL_NOWHERE;
        layout->next_with[vm] = layout->group_of[vm] = vm;
        layout_move(layout, vm, model->vms[vm].host);
        add_standby(layout, &model->vms[vm]);
    }
    for (size_t i = 0; i < model->rule_count; i++) {
        if (model->rules[i].kind == MODEL_WITH)
            join_groups(layout, model->rules[i].vm, model->rules[i].other);
    }
}

void layout_deinit(struct layout *layout)
{
    free(layout->host_of);
    free(layout->next_with);
    free(layout->group_of);
    free(layout->apart.start);
    free(layout->apart.others);
    free(layout->prefer_apart.start);
    free(layout->prefer_apart.others);
}

// --- moves ---------------------------------------------------------------------------------------

static uint64_t adjust(uint64_t sum, uint64_t part, bool adds)
{
    return adds ? sum + part : sum - part;
}

static void account(struct layout *layout, int index, const struct model_vm *vm, bool adds)
{
    CHECK(index >= 0);
    struct layout_host *host = &layout->hosts[index];
    for (int resource = 0; resource < MODEL_RESOURCES; resource++)
        host->load[resource] = adjust(host->load[resource], vm->load[resource], adds);
    if (index == model_standby_of(vm)) // its memory is counted there already
        return;
    host->demand_bytes = adjust(host->demand_bytes, vm->demand_bytes, adds);
    host->pending_bytes = adjust(host->pending_bytes, vm->pending_bytes, adds);
    host->reserved_bytes = adjust(host->reserved_bytes, vm->reserved_bytes, adds);
}

void layout_move(struct layout *layout, size_t vm, int host)
{
    CHECK(host >= MODEL_NOWHERE && host < layout->model->host_count);
    if (layout->host_of[vm] != MODEL_NOWHERE)
        account(layout, layout->host_of[vm], &layout->model->vms[vm], false);
    layout->host_of[vm] = host;
    if (host != MODEL_NOWHERE)
        account(layout, host, &layout->model->vms[vm], true);
}

void layout_move_group(struct layout *layout, size_t vm, int host)
{
    for (size_t member = layout->next_with[vm]; member != vm; member = layout->next_with[member]) {
        if (layout->host_of[member] != MODEL_NOWHERE)
            layout_move(layout, member, host);
    }
    layout_move(layout, vm, host);
}

// --- questions -----------------------------------------------------------------------------------

static bool object(const struct model_host *host, const char *phrase, const char *name,
                   struct text *why)
{
    if (why != NULL)
        text_add(why, "%s %s%s", host->name, phrase, name);
    return false;
}

bool layout_keeps_rules(const struct layout *layout, size_t index, int host, struct text *why)
{
    const struct model *model = layout->model;
    const struct model_vm *vm = &model->vms[index];
    const struct model_host *target = &model->hosts[host];
    if (vm->is_protected && target->lacks_pacemaker)
        return object(target, "does not run Pacemaker", "", why);
    if ((vm->banned_hosts & model_host_bit(host)) != 0 &&
        model_objection(model, index, host) != NULL)
        return object(target, "cannot run it: ", model_objection(model, index, host), why);
    if ((vm->banned_hosts & model_host_bit(host)) != 0)
        return object(target, "is not among the hosts allowed for ", vm->name, why);
    for (size_t i = layout->apart.start[index]; i < layout->apart.start[index + 1]; i++) {
        if (layout->host_of[layout->apart.others[i]] != host)
            continue;
        if (why != NULL)
            text_add(why, "%s runs %s, which must be apart from %s", target->name,
                     model->vms[layout->apart.others[i]].name, vm->name);
        return false;
    }
    return true;
}

static uint64_t pool_part(const struct model_host *host, unsigned percent)
{
    uint64_t pool = host->capacity[MODEL_MEMORY];
    return pool / PERCENT * percent + pool % PERCENT * percent / PERCENT;
}

// What the host's memory must hold in addition, of `limit`.
static bool has_room(const struct model_host *host, uint64_t limit, uint64_t used, uint64_t more,
                     struct text *why)
{
    if (used + more <= limit)
        return true;
    if (why != NULL) {
        text_add(why, "%s has ", host->name);
        text_add_size(why, limit > used ? limit - used : 0);
        text_add(why, " of memory left, and needs ");
        text_add_size(why, more);
    }
    return false;
}

// The rule for every command, with and without high availability.
static bool fits(const struct layout *layout, int index, uint64_t reserved, uint64_t demand,
                 struct text *why)
{
    const struct model_host *host = &layout->model->hosts[index];
    const struct layout_host *sums = &layout->hosts[index];
    unsigned percent = layout->model->overcommit_percent;
    if (reserved > 0 &&
        !has_room(host, host->capacity[MODEL_MEMORY], sums->reserved_bytes, reserved, why))
        return false;
    if (percent == 0 || demand == 0 ||
        has_room(host, pool_part(host, percent), sums->demand_bytes - sums->pending_bytes, demand,
                 why))
        return true;
    if (why != NULL)
        text_add(why, " (see `lunvm host overcommit`)");
    return false;
}

uint64_t layout_restart_bytes(const struct layout *layout, int host)
{
    const struct model *model = layout->model;
    return pool_part(&model->hosts[host], model->overcommit_percent != 0
                                              ? model->overcommit_percent
                                              : MAX(PERCENT, model->restart_percent));
}

unsigned layout_fullest_percent(const struct layout *layout)
{
    const struct model *model = layout->model;
    uint64_t bytes[MODEL_HOSTS_MAX] = {0}, fullest = 0;
    for (size_t vm = 0; vm < model->vm_count; vm++) {
        if (model->vms[vm].is_protected && layout->host_of[vm] != MODEL_NOWHERE)
            bytes[layout->host_of[vm]] += model->vms[vm].demand_bytes;
    }
    for (int host = 0; host < model->host_count; host++) {
        uint64_t pool = model->hosts[host].capacity[MODEL_MEMORY];
        if (pool > 0)
            fullest = MAX(fullest, (bytes[host] * PERCENT + pool - 1) / pool);
    }
    return (unsigned)MIN(fullest, UINT_MAX / PERCENT);
}

unsigned layout_unmet(const struct layout *layout, size_t vm, int host)
{
    enum { APART_WEIGHT = 2 }; // sharing a host is the greater risk
    const struct layout_ties *ties = &layout->prefer_apart;
    unsigned unmet = 0;
    size_t member = vm;
    do {
        uint64_t preferred = layout->model->vms[member].preferred_hosts;
        bool counts = member == vm || layout->host_of[member] != MODEL_NOWHERE;
        unmet += counts && preferred != 0 && (preferred & model_host_bit(host)) == 0;
        for (size_t i = ties->start[member]; counts && i < ties->start[member + 1]; i++) {
            size_t other = ties->others[i];
            if (layout->host_of[other] == host && layout->group_of[other] != layout->group_of[vm])
                unmet += APART_WEIGHT;
        }
        member = layout->next_with[member];
    } while (member != vm);
    return unmet;
}

static bool is_equipped(const struct layout *layout, size_t vm, int host, struct text *why)
{
    const char *objection = model_objection(layout->model, vm, host);
    return objection == NULL ||
           object(&layout->model->hosts[host], "cannot run it: ", objection, why);
}

bool layout_can_restart(const struct layout *layout, size_t vm, int host, struct text *why)
{
    const struct model_vm *entry = &layout->model->vms[vm];
    const struct model_host *target = &layout->model->hosts[host];
    if (!layout_keeps_rules(layout, vm, host, why) || !is_equipped(layout, vm, host, why))
        return false;
    return host == model_standby_of(entry) ||
           (has_room(target, layout_restart_bytes(layout, host), layout->hosts[host].demand_bytes,
                     entry->demand_bytes, why) &&
            fits(layout, host, entry->reserved_bytes, 0, why));
}

bool layout_admits(const struct layout *layout, size_t vm, int host, struct text *why)
{
    const struct model_host *target = &layout->model->hosts[host];
    uint64_t reserved = 0, demand = 0;
    size_t member = vm;
    if (target->unusable != NULL)
        return object(target, target->unusable, "", why);
    do {
        const struct model_vm *entry = &layout->model->vms[member];
        bool moves = member == vm || layout->host_of[member] != MODEL_NOWHERE;
        if (moves && !layout_keeps_rules(layout, member, host, why))
            return false;
        if (moves && layout->host_of[member] != host && model_standby_of(entry) != host) {
            reserved += entry->reserved_bytes;
            demand += entry->demand_bytes - entry->pending_bytes;
        }
        member = layout->next_with[member];
    } while (member != vm);
    return fits(layout, host, reserved, demand, why);
}

bool layout_suits(const struct layout *layout, size_t vm, int host, struct text *why)
{
    for (size_t member = layout->next_with[vm]; member != vm; member = layout->next_with[member]) {
        if (layout->host_of[member] != MODEL_NOWHERE && layout->host_of[member] != host &&
            !is_equipped(layout, member, host, why))
            return false;
    }
    return layout_admits(layout, vm, host, why) && is_equipped(layout, vm, host, why);
}

static double share(uint64_t part, uint64_t whole)
{
    return whole > 0 ? (double)part / (double)whole : 0;
}

double layout_usage(const struct layout *layout, int host, enum model_resource resource)
{
    return share(layout->hosts[host].load[resource], layout->model->hosts[host].capacity[resource]);
}

// A VM that has just started uses little memory yet, so memory counts by demand. Otherwise many
// starts in a row would all choose the same host.
static double cost_of(const struct layout *layout, size_t index, int host)
{
    const struct model_vm *vm = &layout->model->vms[index];
    double cpu = layout_usage(layout, host, MODEL_CPU);
    double disk = layout_usage(layout, host, MODEL_DISK);
    double memory = share(layout->hosts[host].demand_bytes + vm->demand_bytes,
                          layout->model->hosts[host].capacity[MODEL_MEMORY]);
    for (size_t other = layout->next_with[index]; other != index;
         other = layout->next_with[other]) {
        if (layout->host_of[other] == host)
            return -1;
    }
    double load = cpu * cpu + disk * disk + memory * memory;
    return layout_unmet(layout, index, host) + load / (1 + load);
}

typedef bool host_test(const struct layout *layout, size_t vm, int host, struct text *why);

static int choose(const struct layout *layout, size_t vm, uint64_t excluded, host_test *suits,
                  struct text *why)
{
    int best = MODEL_NOWHERE, count = layout->model->host_count;
    for (int host = 0; host < count; host++) {
        if ((excluded & model_host_bit(host)) == 0 && suits(layout, vm, host, NULL) &&
            (best == MODEL_NOWHERE || cost_of(layout, vm, host) < cost_of(layout, vm, best)))
            best = host;
    }
    const char *separator = "";
    for (int host = 0; best == MODEL_NOWHERE && host < count; host++) {
        if ((excluded & model_host_bit(host)) != 0)
            continue;
        text_add(why, "%s", separator);
        suits(layout, vm, host, why);
        separator = "; ";
    }
    if (best == MODEL_NOWHERE && *separator == '\0')
        text_add(why, "there is no other host");
    return best;
}

int layout_choose_host(const struct layout *layout, size_t vm, uint64_t excluded, struct text *why)
{
    return choose(layout, vm, excluded, layout_suits, why);
}

static bool suits_standby(const struct layout *layout, size_t vm, int host, struct text *why)
{
    const struct model_host *target = &layout->model->hosts[host];
    uint64_t bytes = layout->model->vms[vm].standby_bytes;
    if (target->unusable != NULL)
        return object(target, target->unusable, "", why);
    return layout_keeps_rules(layout, vm, host, why) && is_equipped(layout, vm, host, why) &&
           fits(layout, host, bytes, bytes, why);
}

int layout_choose_standby(const struct layout *layout, size_t vm, uint64_t excluded,
                          struct text *why)
{
    CHECK(model_standby_of(&layout->model->vms[vm]) == MODEL_NOWHERE);
    if (layout->host_of[vm] != MODEL_NOWHERE)
        excluded |= model_host_bit(layout->host_of[vm]);
    return choose(layout, vm, excluded, suits_standby, why);
}
