// SPDX-License-Identifier: Apache-2.0
#include "fs/fuse/fuse_budgets.h"

#include <stdlib.h>

#include "base/hash_limit.h"
#include "base/json.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/runtime/environment.h"
#include "fs/protocol/csi_folder.h"
#include "fs/volume/volume.h"

// For the driver, the VMs and the host's other programs.
enum { RESERVE = 65536 };

static const uint64_t reported_ns = 60000000000;

// Each lock request visits all locks of its file, hence their low limit.
static const struct {
    const char *name;
    uint32_t claim_max;
} kinds[FUSE_BUDGET_KINDS] = {
    [FUSE_BUDGET_FILES] = {"open files", 262144},
    [FUSE_BUDGET_LOCKS] = {"file locks", 16384},
};

struct claim {
    UT_hash_handle hh;
    uint32_t project;
    uint32_t counts[FUSE_BUDGET_KINDS];
    uint64_t reported_until_ns[FUSE_BUDGET_KINDS];
};

struct fuse_budgets {
    struct volume *volume;
    uint32_t capacities[FUSE_BUDGET_KINDS], counts[FUSE_BUDGET_KINDS];
    struct claim *by_project; // those that have anything
};

struct fuse_budgets *fuse_budgets_new(struct volume *volume,
                                      const uint32_t capacities[FUSE_BUDGET_KINDS])
{
    struct fuse_budgets *budgets = memory_new(sizeof(*budgets));
    budgets->volume = volume;
    for (int kind = 0; kind < FUSE_BUDGET_KINDS; kind++)
        budgets->capacities[kind] = capacities[kind];
    return budgets;
}

void fuse_budgets_free(struct fuse_budgets *budgets)
{
    struct claim *next = budgets->by_project;
    HASH_CLEAR(hh, budgets->by_project);
    while (next != NULL) {
        struct claim *claim = next;
        next = claim->hh.next;
        free(claim);
    }
    free(budgets);
}

static bool is_claim(uint32_t project)
{
    return project - CSI_PROJECT_FIRST < CSI_PROJECT_COUNT;
}

static struct claim *find(const struct fuse_budgets *budgets, uint32_t project)
{
    struct claim *claim;
    HASH_FIND(hh, budgets->by_project, &project, sizeof(project), claim);
    return claim;
}

void fuse_budgets_count(struct fuse_budgets *budgets, enum fuse_budget_kind kind, uint32_t project,
                        int change)
{
    budgets->counts[kind] += (uint32_t)change;
    if (!is_claim(project))
        return;
    struct claim *claim = find(budgets, project);
    if (claim == NULL) {
        claim = memory_new(sizeof(*claim));
        claim->project = project;
        HASH_ADD(hh, budgets->by_project, project, sizeof(project), claim);
    }
    claim->counts[kind] += (uint32_t)change;
    if (claim->counts[FUSE_BUDGET_FILES] == 0 && claim->counts[FUSE_BUDGET_LOCKS] == 0) {
        HASH_DEL(budgets->by_project, claim);
        free(claim);
    }
}

// Never more than is still free, so each claim that leaks leaves half to the others.
static uint32_t limit_of(const struct fuse_budgets *budgets, enum fuse_budget_kind kind)
{
    uint32_t taken = budgets->counts[kind] + RESERVE, capacity = budgets->capacities[kind];
    uint32_t left = capacity > taken ? capacity - taken : 0;
    return left < kinds[kind].claim_max ? left : kinds[kind].claim_max;
}

bool fuse_budgets_are_tight(const struct fuse_budgets *budgets, enum fuse_budget_kind kind)
{
    return budgets->counts[kind] >= limit_of(budgets, kind);
}

bool fuse_budgets_is_spent(const struct fuse_budgets *budgets, enum fuse_budget_kind kind,
                           uint32_t project)
{
    if (!is_claim(project) || !fuse_budgets_are_tight(budgets, kind))
        return false;
    const struct claim *claim = find(budgets, project);
    return (claim != NULL ? claim->counts[kind] : 0) >= limit_of(budgets, kind);
}

void fuse_budgets_note_refusal(struct fuse_budgets *budgets, enum fuse_budget_kind kind,
                               uint32_t project)
{
    struct claim *claim = find(budgets, project);
    uint64_t now_ns = environment_boot_ns(budgets->volume->environment);
    if (claim == NULL)
        return;
    if (now_ns >= claim->reported_until_ns[kind])
        log_warning(budgets->volume->log,
                    "the Kubernetes claim with project %u has %u %s here, and gets no more",
                    project, claim->counts[kind], kinds[kind].name);
    claim->reported_until_ns[kind] = now_ns + reported_ns;
}

void fuse_budgets_report(const struct fuse_budgets *budgets, struct json_object *rows)
{
    uint64_t now_ns = environment_boot_ns(budgets->volume->environment);
    for (const struct claim *claim = budgets->by_project; claim != NULL; claim = claim->hh.next) {
        for (enum fuse_budget_kind kind = 0; kind < FUSE_BUDGET_KINDS; kind++) {
            if (now_ns >= claim->reported_until_ns[kind] &&
                !fuse_budgets_is_spent(budgets, kind, claim->project))
                continue;
            struct json_object *row = json_append_object(rows);
            json_add_number(row, "project", claim->project);
            json_add_text(row, "resource", kinds[kind].name);
            json_add_number(row, "count", claim->counts[kind]);
        }
    }
}
