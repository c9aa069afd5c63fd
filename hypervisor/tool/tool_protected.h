// SPDX-License-Identifier: Apache-2.0
// Start, stop and migrate where Pacemaker may have the VM
// (hypervisor/manage/ha/protection.h). Each returns the exit status, and with --no-ha only does the
// work.
#pragma once

#include "hypervisor/manage/ha/protection.h"
#include "hypervisor/tool/tool.h"

typedef int tool_work(struct vm *vm, const struct tool_options *options);

extern const struct cli_option tool_no_ha_options[];

// `launch` starts the VM on this host. With `may_choose`, it is booted on another one instead if
// --any is given or this host is not allowed; without it, `launch` restores the VM. Either is
// done on the host of --on if that is given.
int tool_protected_start(struct vm *vm, const struct tool_options *options, tool_work *launch,
                         bool may_choose);
// Whether the rules and admission control would let the VM, which runs here, start here again with
// the description `then`.
int tool_protected_check_restart(const struct vm *vm, const struct vm *then);
// tool_start.c: boots a VM that has been taken. tool_stop.c: powers one off, and waits for the end.
tool_work tool_boot, tool_power_off;
// `stop` stops or saves it.
int tool_protected_stop(struct vm *vm, const struct tool_options *options, tool_work *stop);
int tool_protected_migrate(const struct vm *vm, const char *host,
                           const struct tool_options *options, struct stop_request *stop);

// Refuses if that VM, or one that belongs to it, runs on another host than `host` and cannot be
// migrated. `host` may be MODEL_NOWHERE.
int tool_check_group_moves(const struct inventory *inventory, size_t vm, int host);
// Migrates a VM of the inventory and those that belong to it, and updates the inventory. It does
// not check the rules.
int tool_gather_group(struct inventory *inventory, const struct cib *cib, size_t vm, int host,
                      const struct tool_options *options, struct stop_request *stop);
// Commits `cib`, tells Pacemaker of those migrations, and waits for it. False with a sentence in
// `why`.
bool tool_announce_moves(struct inventory *inventory, struct cib *cib, struct text *why);
// Both.
int tool_migrate_group(struct inventory *inventory, struct cib *cib, size_t vm, int host,
                       const struct tool_options *options, struct stop_request *stop);
