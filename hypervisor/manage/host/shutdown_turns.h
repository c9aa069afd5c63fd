// SPDX-License-Identifier: Apache-2.0
// Which VMs migrate at the same time while their host shuts down. If all shared the link, no busy
// guest would converge, and none of the large ones might finish. So the smallest go first, four at
// a time with 16 GiB in all, and a larger one goes alone.
//
// For the processes of all VMs, which share it. `index` is a VM's number.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct shutdown_turns;

// Before they are forked; it is never freed.
struct shutdown_turns *shutdown_turns_new(size_t vm_count, uint64_t now_ms);
// Does not wait. True: the VM has its turn, until shutdown_turns_leave.
bool shutdown_turns_ask(struct shutdown_turns *turns, size_t index, uint64_t memory_bytes,
                        uint64_t now_ms);
// Also for a VM that has not asked, and will not.
void shutdown_turns_leave(struct shutdown_turns *turns, size_t index);
