// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/placement/rebalance.h"

#include <stdlib.h>

#include "base/check.h"
#include "hypervisor/manage/placement/layout.h"

#define PERCENT  100.0
#define ROUNDING 0.5
// What moving 0.5% of a host gains across a gap of 20 points.
#define GAIN_MIN 0.002

struct planner {
    const struct model *model;
    struct layout layout;
    double threshold;
    bool *has_moved;                     // for each group
    uint64_t exhausted[MODEL_RESOURCES]; // hosts that have no move for this resource
};

static int percent(const struct planner *planner, int host, enum model_resource resource)
{
    return (int)(layout_usage(&planner->layout, host, resource) * PERCENT + ROUNDING);
}

// The highest usage that may still have a move.
static bool find_source(const struct planner *planner, struct rebalance_move *move)
{
    double highest = 0;
    for (int host = 0; host < planner->model->host_count; host++) {
        for (int resource = 0; resource < MODEL_RESOURCES; resource++) {
            double usage = layout_usage(&planner->layout, host, resource);
            if ((planner->exhausted[resource] & model_host_bit(host)) == 0 && usage > highest) {
                highest = usage;
                *move = (struct rebalance_move){.from = host, .resource = resource};
            }
        }
    }
    return highest * PERCENT >= REBALANCE_BUSY_PERCENT;
}

// False if the group may not move, or is split over hosts.
static bool sum_group(const struct planner *planner, size_t vm, uint64_t load[MODEL_RESOURCES])
{
    const struct layout *layout = &planner->layout;
    size_t member = vm;
    if (planner->has_moved[layout->group_of[vm]])
        return false;
    do {
        const struct model_vm *one = &planner->model->vms[member];
        if (layout->host_of[member] != MODEL_NOWHERE) {
            if (one->is_fixed || layout->host_of[member] != layout->host_of[vm])
                return false;
            for (int resource = 0; resource < MODEL_RESOURCES; resource++)
                load[resource] += one->load[resource];
        }
        member = layout->next_with[member];
    } while (member != vm);
    return true;
}

static double part_of(const struct planner *planner, int host, int resource, uint64_t amount)
{
    uint64_t capacity = planner->model->hosts[host].capacity[resource];
    return capacity > 0 ? (double)amount / (double)capacity : 0;
}

// By how much the sum of squares falls; 0 if the move only shifts the problem.
static double gain_of(const struct planner *planner, const struct rebalance_move *move, int to,
                      const uint64_t load[MODEL_RESOURCES])
{
    double gain = 0, worst = layout_usage(&planner->layout, move->from, move->resource);
    if (worst - layout_usage(&planner->layout, to, move->resource) < planner->threshold)
        return 0;
    for (int resource = 0; resource < MODEL_RESOURCES; resource++) {
        double source = layout_usage(&planner->layout, move->from, resource);
        double target = layout_usage(&planner->layout, to, resource);
        double less = source - part_of(planner, move->from, resource, load[resource]);
        double more = target + part_of(planner, to, resource, load[resource]);
        bool is_overloaded = resource == MODEL_MEMORY && more > 1;
        if (load[resource] > 0 && (more > worst - planner->threshold / 2 || is_overloaded))
            return 0;
        gain += source * source + target * target - less * less - more * more;
    }
    return gain;
}

static bool find_move(const struct planner *planner, struct rebalance_move *move)
{
    double best = GAIN_MIN;
    move->to = MODEL_NOWHERE;
    for (size_t vm = 0; vm < planner->model->vm_count; vm++) {
        uint64_t load[MODEL_RESOURCES] = {0};
        if (planner->layout.host_of[vm] != move->from || !sum_group(planner, vm, load) ||
            part_of(planner, move->from, move->resource, load[move->resource]) * PERCENT < ROUNDING)
            continue;
        for (int to = 0; to < planner->model->host_count; to++) {
            double gain = gain_of(planner, move, to, load);
            if (gain > best && layout_suits(&planner->layout, vm, to, NULL) &&
                layout_unmet(&planner->layout, vm, to) <=
                    layout_unmet(&planner->layout, vm, move->from)) {
                best = gain;
                move->vm = vm;
                move->to = to;
            }
        }
    }
    return move->to != MODEL_NOWHERE;
}

static void make_move(struct planner *planner, struct rebalance_move *move)
{
    for (int after = 0; after < 2; after++) {
        if (after)
            layout_move_group(&planner->layout, move->vm, move->to);
        move->from_percent[after] = percent(planner, move->from, move->resource);
        move->to_percent[after] = percent(planner, move->to, move->resource);
    }
    planner->has_moved[planner->layout.group_of[move->vm]] = true;
}

size_t rebalance_plan(const struct model *model, int threshold_percent,
                      struct rebalance_move *moves, size_t moves_max)
{
    struct planner planner = {.model = model,
                              .threshold = threshold_percent / PERCENT,
                              .has_moved = calloc(model->vm_count + 1, sizeof(bool))};
    size_t count = 0;
    CHECK(planner.has_moved != NULL && threshold_percent > 0);
    layout_init(&planner.layout, model);
    while (count < moves_max && find_source(&planner, &moves[count])) {
        struct rebalance_move *move = &moves[count];
        if (find_move(&planner, move)) {
            make_move(&planner, move);
            count++;
        } else {
            planner.exhausted[move->resource] |= model_host_bit(move->from);
        }
    }
    layout_deinit(&planner.layout);
    free(planner.has_moved);
    return count;
}
