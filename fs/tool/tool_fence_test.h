// SPDX-License-Identifier: Apache-2.0
// lunfs fence test: fences a running node and checks on the LUN that its writes stop.
#pragma once

struct cli_call;
struct paths;
struct tool_target;

// `node` is the name or id of another running member. Prints each step, or with --json only the
// result. Returns the exit code.
// `vms` are the names of its VMs, for the result.
int tool_fence_test(const struct cli_call *call, const struct tool_target *mount, const char *node,
                    const struct paths *vms);
