// SPDX-License-Identifier: Apache-2.0
// Removes unfinished work when SIGINT, SIGTERM or SIGHUP ends a command that has no places at which
// to look for them (for those that have, see base/host/stop_request.h). A signal handler cannot
// walk a directory, so a child process that was forked beforehand does it while the handler waits.
#pragma once

// Until signal_cleanup_end(), such a signal runs `clean` on a copy of the present memory and
// descriptors, and then ends the process as usual. An ignored signal stays ignored. If no process
// can be forked, nothing is cleaned. Call both from the main thread; calls do not nest.
void signal_cleanup_begin(void (*clean)(void *context), void *context);
void signal_cleanup_end(void);
