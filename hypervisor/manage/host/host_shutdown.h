// SPDX-License-Identifier: Apache-2.0
// Takes all VMs off this host before it shuts down, each in a process of its own. A VM begins at
// the step that its policy names, and falls back to the next when a step fails or runs out of time:
//
//   0 ─ migrate ─► 40% ─ save ─► 70% ─ shut the guest down ─► 100% of the time limit: power off
//
// A VM's clock stands still while its memory is being copied, and while it waits for its turn to
// migrate behind VMs whose memory is, up to `extension_ms` in all. A third of that is kept for the
// save.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct vm;

// The default of --timeout. As the argument of another host's step it stands for no --timeout.
#define HOST_SHUTDOWN_DEFAULT_TIME "10min"
// The default of --max-time: systemd forces the power off after 30 minutes.
enum { HOST_SHUTDOWN_MS_MAX = 1500000 };

// Whether the VM's rules let it go to that node.
typedef bool host_shutdown_filter(const struct vm *vm, const char *node);

// Only closes the host, as host_shutdown_run does first. Logs a failure.
bool host_shutdown_begin(void);
// Logs what happens to each VM. False if one lost power against its policy, or still runs.
// Without `may_migrate` it leaves out the VMs whose policy is to migrate.
bool host_shutdown_run(uint64_t limit_ms, uint64_t extension_ms, host_shutdown_filter *may_migrate);

// From host_shutdown_begin until host_shutdown_forget or the next boot. The host must not accept
// VMs then, or hosts that shut down together would hand them to each other.
bool host_shutdown_has_begun(void);
void host_shutdown_forget(void);
