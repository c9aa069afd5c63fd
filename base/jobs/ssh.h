// SPDX-License-Identifier: Apache-2.0
// Running a command at another site, on the first of its hosts that answers. ssh asks no questions,
// and gives up on a host that does not connect within 10 seconds or is silent for 30. It ends with
// the caller, so that no command goes on behind the one that repeats it.
#pragma once

#include "base/host/child.h"

struct ssh_call {
    const char *const *hosts;
    size_t host_count;
    const char *first_host;    // NULL, or the one to begin with if it is among them
    const char *user, *config; // NULL or "": the defaults of ssh
    // The remote shell reads it, so it must be a constant: all else travels on standard input.
    const char *command;
    const char *input_text; // NULL: the caller writes to a pipe
    unsigned limit_s;       // for each host; 0: none
    unsigned patience_s;    // after which no further host is tried; 0: none
};

struct ssh_session {
    const char *host; // one of the call's
    int to, from;     // the command's standard input, or -1; its standard output
    struct child ssh; // its standard error is captured
    int stop_signal;
};

// Talks to a host. True: it has answered, and no other is tried. False: the session has been ended
// and its child released, and `why` has the reason.
typedef bool ssh_talk(struct ssh_session *session, void *context, struct text *why);

// Starts the command on one host after the other until `talk` returns true, and leaves `session` as
// that has left it. False adds "HOST: REASON; ..." to `why`, with each reason only once.
bool ssh_call(const struct ssh_call *call, struct ssh_session *session, ssh_talk *talk,
              void *context, struct text *why);
// Closes the pipes and reaps ssh. It is stopped if it has not ended after two seconds, or at once
// with `gives_up`. The caller then reads its status and its errors, and releases it.
void ssh_end(struct ssh_session *session, bool gives_up);
