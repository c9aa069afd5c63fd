// SPDX-License-Identifier: Apache-2.0
// A supervisor starts in the cgroup of the session or service that ran lunvm. At shutdown systemd
// sends SIGTERM to all sessions at once, which would cut the VM's power. So each supervisor moves
// to a scope of its own, and systemd stops these in order:
//
//   lunvm-guests.service ─► lunvm-NAME-INODE-PID.scope ─► the mounts of the volumes
#pragma once

#include <stdbool.h>

struct text;
struct vm;

bool systemd_is_running(void);
// Moves the calling process. Does nothing on a host without systemd. False with one sentence in
// `why`.
bool systemd_scope_enter(const struct vm *vm, struct text *why);
