// SPDX-License-Identifier: Apache-2.0
// The swtpm of one VM. It parses what the guest sends, so it is confined: it runs as the user
// nobody, under its own seccomp filter, without a network, alone in its PID namespace, and in a
// root that has only /usr, read-only, and a small directory in memory. It never sees the volume;
// its state reaches it through the control socket.
#pragma once

#include <stdbool.h>
#include <sys/types.h>

struct text;

// Zeroed: none.
struct swtpm_process {
    pid_t pid;
    int commands, control; // our ends of its sockets
};

// False with one sentence in `why`, as the next.
bool swtpm_is_installed(struct text *why);
// It ends with the calling thread.
bool swtpm_process_start(struct swtpm_process *process, struct text *why);
// Kills it, if there is one, and closes the sockets. Returns its status from waitpid.
int swtpm_process_end(struct swtpm_process *process);
