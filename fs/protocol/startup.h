// SPDX-License-Identifier: Apache-2.0
// How the news that a mount is live, or why it is not, travels: worker ─► guard ─► the process that
// the user started and that waits. One message, through a pipe.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

// Exit codes of mount(8).
enum mount_exit {
    MOUNT_EXIT_OK = 0,
    MOUNT_EXIT_USAGE = 1,    // incorrect invocation or permissions
    MOUNT_EXIT_SYSTEM = 2,   // out of memory, no loop devices ...
    MOUNT_EXIT_INTERNAL = 4, // bug
    MOUNT_EXIT_USER = 8,     // interrupted
    MOUNT_EXIT_FILE = 16,    // mtab
    MOUNT_EXIT_FAILURE = 32, // mount failure
};

// In place of an exit code: the mount is still waiting, and the sentence says for what. Any number
// of these may precede the final report.
enum { STARTUP_WAITING = -1 };

// Internal, in a worker's report and as a guard's exit code: the incarnation was killed or fenced
// before the mount was live, so another attempt may succeed. The user gets MOUNT_EXIT_FAILURE.
enum { STARTUP_TRY_AGAIN = 75 };

struct startup_report {
    int32_t exit_code; // enum mount_exit
    char sentence[252];
};

// Sends the one report; `descriptor` -1 is ignored. Never blocks.
void startup_send(int descriptor, int exit_code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
// Waits for it; false when the other side is gone without one.
bool startup_receive(int descriptor, struct startup_report *report);

// In the guard: passes a STARTUP_WAITING report on to systemd's status and to `parent` (-1: none).
void startup_forward_waiting(int parent, const struct startup_report *report);

// Tells systemd, if it started this process and waits for news (Type=notify): "READY=1".
void startup_notify_systemd(const char *state);

// For the supervisor and the guard: blocks SIGTERM, SIGINT, SIGHUP and SIGCHLD. A non-blocking
// signalfd that delivers them, or -errno.
int startup_open_signals(void);
