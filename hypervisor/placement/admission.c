// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/placement/admission.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/text.h"
#include "hypervisor/placement/layout.h"

struct ranked {
    uint64_t bytes;
    size_t index;
};

struct trial {
    const struct model *model;
    struct layout layout;
    struct ranked *vms; // the protected ones that run, largest first
    size_t vm_count;
    struct ranked hosts[MODEL_HOSTS_MAX]; // that can fail, largest first
    int host_count;
    struct text *why;
};

static int by_size(const void *one, const void *other)
{
    const struct ranked *a = one, *b = other;
    if (a->bytes != b->bytes)
        return a->bytes < b->bytes ? 1 : -1;
    return (a->index > b->index) - (a->index < b->index);
}

// The surviving host with the most free memory, as Pacemaker chooses it.
static int find_host(const struct trial *trial, size_t vm, uint64_t failed)
{
    uint64_t most = 0, demand = trial->model->vms[vm].demand_bytes;
    int best = MODEL_NOWHERE;
    for (int host = 0; host < trial->model->host_count; host++) {
        uint64_t pool = trial->model->hosts[host].capacity[MODEL_MEMORY];
        uint64_t used = trial->layout.hosts[host].demand_bytes;
        if ((failed & model_host_bit(host)) != 0 || used + demand > pool || pool - used <= most ||
            !layout_admits(&trial->layout, vm, host, NULL))
            continue;
        most = pool - used;
        best = host;
    }
    return best;
}

static void explain(const struct trial *trial, uint64_t failed, size_t index)
{
    const struct model_vm *vm = &trial->model->vms[index];
    const char *separator = "if ";
    for (int host = 0; host < trial->model->host_count; host++) {
        if ((failed & model_host_bit(host)) != 0) {
            text_add(trial->why, "%s%s", separator, trial->model->hosts[host].name);
            separator = " and ";
        }
    }
    text_add(trial->why, " failed, no remaining host that its rules allow would have ");
    text_add_size(trial->why, vm->demand_bytes);
    text_add(trial->why, " of memory free for %s", vm->name);
}

static bool has_failed(const struct trial *trial, size_t vm, uint64_t failed)
{
    return (failed & model_host_bit(trial->model->vms[vm].host)) != 0;
}

// Pacemaker splits a group rather than leave a VM off, so its VMs are placed one by one.
static bool survives(struct trial *trial, uint64_t failed)
{
    bool is_placed = true;
    for (size_t i = 0; i < trial->vm_count && is_placed; i++) {
        size_t vm = trial->vms[i].index;
        if (!has_failed(trial, vm, failed))
            continue;
        int host = find_host(trial, vm, failed);
        is_placed = host != MODEL_NOWHERE;
        layout_move(&trial->layout, vm, host);
        if (!is_placed)
            explain(trial, failed, vm);
    }
    for (size_t i = 0; i < trial->vm_count; i++) {
        size_t vm = trial->vms[i].index;
        if (has_failed(trial, vm, failed))
            layout_move(&trial->layout, vm, trial->model->vms[vm].host);
    }
    return is_placed;
}

static uint64_t bit_of(const struct trial *trial, int rank)
{
    return model_host_bit((int)trial->hosts[rank].index);
}

static bool survives_each_set(struct trial *trial, int failures)
{
    int ranks[MODEL_HOSTS_MAX];
    for (int i = 0; i < failures; i++)
        ranks[i] = i;
    for (;;) {
        uint64_t failed = 0;
        for (int i = 0; i < failures; i++)
            failed |= bit_of(trial, ranks[i]);
        if (!survives(trial, failed))
            return false;
        int last = failures - 1;
        while (last >= 0 && ranks[last] == trial->host_count - failures + last)
            last--;
        if (last < 0)
            return true;
        ranks[last]++;
        for (int i = last + 1; i < failures; i++)
            ranks[i] = ranks[i - 1] + 1;
    }
}

static bool survives_largest_sets(struct trial *trial, int failures)
{
    uint64_t largest = 0;
    for (int rank = 0; rank < failures - 1; rank++)
        largest |= bit_of(trial, rank);
    for (int rank = failures - 1; rank < trial->host_count; rank++) {
        if (!survives(trial, largest | bit_of(trial, rank)))
            return false;
    }
    return true;
}

static bool has_few_sets(int hosts, int failures)
{
    int chosen = failures < hosts - failures ? failures : hosts - failures;
    uint64_t sets = 1;
    for (int i = 0; i < chosen && sets <= ADMISSION_SETS_MAX; i++)
        sets = sets * (uint64_t)(hosts - i) / (uint64_t)(i + 1);
    return sets <= ADMISSION_SETS_MAX;
}

static void rank_all(struct trial *trial)
{
    const struct model *model = trial->model;
    for (size_t vm = 0; vm < model->vm_count; vm++) {
        trial->layout.next_with[vm] = vm;
        if (model->vms[vm].is_protected && model->vms[vm].host != MODEL_NOWHERE)
            trial->vms[trial->vm_count++] = (struct ranked){model->vms[vm].demand_bytes, vm};
    }
    for (int host = 0; host < model->host_count; host++) {
        if (model->hosts[host].unusable == NULL || trial->layout.hosts[host].demand_bytes > 0)
            trial->hosts[trial->host_count++] =
                (struct ranked){model->hosts[host].capacity[MODEL_MEMORY], (size_t)host};
    }
    qsort(trial->vms, trial->vm_count, sizeof(trial->vms[0]), by_size);
    qsort(trial->hosts, (size_t)trial->host_count, sizeof(trial->hosts[0]), by_size);
}

bool admission_check(const struct model *model, int failures, struct text *why)
{
    struct trial trial = {
        .model = model, .vms = calloc(model->vm_count + 1, sizeof(struct ranked)), .why = why};
    CHECK(trial.vms != NULL);
    layout_init(&trial.layout, model);
    rank_all(&trial);
    failures = failures < trial.host_count ? failures : trial.host_count;
    bool holds = failures <= 0 || (has_few_sets(trial.host_count, failures)
                                       ? survives_each_set(&trial, failures)
                                       : survives_largest_sets(&trial, failures));
    layout_deinit(&trial.layout);
    free(trial.vms);
    return holds;
}
