// SPDX-License-Identifier: Apache-2.0
// A machine's serial port, and who is connected with it: one at a time. Whoever comes is shown what
// the guest said last. What nobody reads in time is lost, as on any line; what is typed waits for
// the guest.
#pragma once

#include <stddef.h>
#include <stdint.h>

struct event;
struct event_base;

enum { CONSOLE_KEPT_BYTES = 16384 };

struct console_line {
    struct event_base *base; // its loop calls us
    int machine, its_end;    // a pair of sockets: ours and the machine's
    int listener;
    int client; // -1: none
    struct event *says, *comes, *types, *takes;
    size_t kept_count;
    uint8_t kept[CONSOLE_KEPT_BYTES];
};

// Clients come to the socket at `path`. 0 or -errno.
int console_line_open(struct console_line *line, struct event_base *base, const char *path);
void console_line_close(struct console_line *line, const char *path);
