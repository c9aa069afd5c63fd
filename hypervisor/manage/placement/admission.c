// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/placement/admission.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/text.h"
#include "hypervisor/manage/placement/restart.h"

struct ranked {
    uint64_t bytes;
    int host;
};

struct trial {
    const struct model *model;
    struct layout layout;
    struct ranked hosts[MODEL_HOSTS_MAX]; // that can fail, largest first
    int host_count;
    uint64_t unusable;
    size_t *moved; // for each failure of a sequence, the VMs that it has moved
    struct text *why;
};

static int by_size(const void *one, const void *other)
{
    const struct ranked *a = one, *b = other;
    if (a->bytes != b->bytes)
        return a->bytes < b->bytes ? 1 : -1;
    return a->host - b->host;
}

static void explain(const struct trial *trial, uint64_t failed, const size_t *moved)
{
    const struct model *model = trial->model;
    const char *separator = "if ";
    while (trial->layout.host_of[*moved] != MODEL_NOWHERE)
        moved++;
    for (int host = 0; host < model->host_count; host++) {
        if ((failed & model_host_bit(host)) != 0) {
            text_add(trial->why, "%s%s", separator, model->hosts[host].name);
            separator = " and ";
        }
    }
    text_add(trial->why, " failed, no remaining host that its rules allow would have ");
    text_add_size(trial->why, model->vms[*moved].demand_bytes);
    text_add(trial->why, " of memory free for %s", model->vms[*moved].name);
    for (int host = 0; host < model->host_count; host++) {
        const char *objection = model_objection(model, *moved, host);
        if (objection != NULL)
            text_add(trial->why, "; %s cannot run it: %s", model->hosts[host].name, objection);
    }
}

// `ranks` are different hosts, in the order in which they fail.
static bool survives(struct trial *trial, const int *ranks, int failures)
{
    size_t counts[MODEL_HOSTS_MAX], *moved = trial->moved;
    uint64_t failed = 0;
    bool holds = true;
    int played = 0;
    for (; holds && played < failures; moved += counts[played++]) {
        int host = trial->hosts[ranks[played]].host;
        failed |= model_host_bit(host);
        counts[played] = restart_collect(&trial->layout, host, moved);
        holds = restart_place(&trial->layout, moved, counts[played], trial->unusable | failed);
        if (!holds)
            explain(trial, failed, moved);
    }
    while (moved > trial->moved) {
        moved--;
        layout_move(&trial->layout, *moved, trial->model->vms[*moved].host);
    }
    return holds;
}

// The number of sequences, as far as the limit.
static int count_sequences(int hosts, int failures)
{
    int count = 1;
    for (int i = 0; i < failures && count <= ADMISSION_SEQUENCES_MAX; i++)
        count *= hosts - i;
    return count;
}

static bool survives_each_sequence(struct trial *trial, int failures)
{
    for (int number = 0; number < count_sequences(trial->host_count, failures); number++) {
        int ranks[MODEL_HOSTS_MAX];
        for (int i = 0; i < MODEL_HOSTS_MAX; i++)
            ranks[i] = i;
        // Each digit of the number chooses one of the remaining hosts.
        for (int i = 0, digits = number; i < failures; digits /= trial->host_count - i++) {
            int chosen = i + digits % (trial->host_count - i), rank = ranks[chosen];
            ranks[chosen] = ranks[i];
            ranks[i] = rank;
        }
        if (!survives(trial, ranks, failures))
            return false;
    }
    return true;
}

static bool survives_largest(struct trial *trial, int failures)
{
    int ranks[MODEL_HOSTS_MAX];
    for (int i = 0; i < MODEL_HOSTS_MAX; i++)
        ranks[i] = i;
    for (; ranks[failures - 1] < trial->host_count; ranks[failures - 1]++) {
        if (!survives(trial, ranks, failures))
            return false;
    }
    return true;
}

static void rank_hosts(struct trial *trial)
{
    const struct model *model = trial->model;
    for (int host = 0; host < model->host_count; host++) {
        if (model->hosts[host].unusable != NULL)
            trial->unusable |= model_host_bit(host);
        if (model->hosts[host].unusable == NULL ||
            restart_collect(&trial->layout, host, trial->moved) > 0)
            trial->hosts[trial->host_count++] =
                (struct ranked){model->hosts[host].capacity[MODEL_MEMORY], host};
    }
    qsort(trial->hosts, (size_t)trial->host_count, sizeof(trial->hosts[0]), by_size);
}

bool admission_check(const struct model *model, int failures, struct text *why)
{
    if (failures <= 0)
        return true;
    struct trial trial = {.model = model,
                          .moved = calloc((size_t)failures * model->vm_count + 1, sizeof(size_t)),
                          .why = why};
    CHECK(trial.moved != NULL);
    layout_init(&trial.layout, model);
    rank_hosts(&trial);
    failures = failures < trial.host_count ? failures : trial.host_count;
    bool holds = count_sequences(trial.host_count, failures) <= ADMISSION_SEQUENCES_MAX
                     ? survives_each_sequence(&trial, failures)
                     : survives_largest(&trial, failures);
    layout_deinit(&trial.layout);
    free(trial.moved);
    return holds;
}
