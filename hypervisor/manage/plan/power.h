// SPDX-License-Identifier: Apache-2.0
// Starts and stops a plan's VMs in its order.
#pragma once

#include "hypervisor/manage/plan/site.h"

struct paths;
struct vm_runner;

// Who runs the VM in that directory, which need not exist. False with a sentence in `why`.
bool power_find_runner(const char *directory, struct vm_runner *runner, struct text *why);

// Starts one VM. Returning false does not keep the others from starting.
typedef bool power_starter(const struct site *site, const struct plan_member *member,
                           struct text *why);

// Calls `start` for the VMs, group by group, and waits for the delays between the groups. Reports
// each failure, and returns false if there was one. `reported` is NULL, or lists as "MEMBER: CAUSE"
// what `why` has already, which is then not repeated.
bool power_start_in_order(const struct site *site, power_starter *start,
                          const struct paths *reported, struct text *why);
// Maps the networks of the site's own VM, and starts it on the least busy host unless it runs or is
// a template.
power_starter power_start;
// Only maps the networks.
power_starter power_prepare;

// Shuts the VMs of this site down, the last group first and those of one group together. Pacemaker
// then keeps them off. With `is_forced` they are powered off.
bool power_stop_in_order(const struct site *site, bool is_forced, struct text *why);
// Powers off a VM that Pacemaker does not know.
bool power_off_clone(const char *directory, struct text *why);
