// SPDX-License-Identifier: Apache-2.0
// What each directory claim of Kubernetes may have of the mount's open files and file locks (rule
// 163). A claim is known by its project; any other project has no budget. Core thread; no waits.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct json_object;
struct volume;

enum fuse_budget_kind { FUSE_BUDGET_FILES, FUSE_BUDGET_LOCKS, FUSE_BUDGET_KINDS };

struct fuse_budgets;

// `capacities`: of the mount, by kind.
struct fuse_budgets *fuse_budgets_new(struct volume *volume,
                                      const uint32_t capacities[FUSE_BUDGET_KINDS]);
void fuse_budgets_free(struct fuse_budgets *budgets);

// For each one that comes (1) or goes (-1), of any project.
void fuse_budgets_count(struct fuse_budgets *budgets, enum fuse_budget_kind kind, uint32_t project,
                        int change);
// False while no claim can be at its limit, so that the project need not be found.
bool fuse_budgets_are_tight(const struct fuse_budgets *budgets, enum fuse_budget_kind kind);
bool fuse_budgets_is_spent(const struct fuse_budgets *budgets, enum fuse_budget_kind kind,
                           uint32_t project);
// Logs the first one, and has fuse_budgets_report list the claim for a minute.
void fuse_budgets_note_refusal(struct fuse_budgets *budgets, enum fuse_budget_kind kind,
                               uint32_t project);
// Appends {"project", "resource", "count"} for each claim that is at a limit.
void fuse_budgets_report(const struct fuse_budgets *budgets, struct json_object *rows);
