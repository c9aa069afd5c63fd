// SPDX-License-Identifier: Apache-2.0
#include "base/jobs/ssh.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/paths.h"
#include "base/text.h"

enum { ARGUMENTS_MAX = 17, EXIT_WAIT_MS = 2000, WHY_BYTES = 8192 };

static const char **add_option(const char **next, const char *option, const char *value)
{
    if (value == NULL || *value == '\0')
        return next;
    *next++ = option;
    *next++ = value;
    return next;
}

static void add_ssh(const char **next, const struct ssh_call *call, const char *host)
{
    static const char *const always[] = {"ssh",
                                         "-T",
                                         "-oBatchMode=yes",
                                         "-oConnectTimeout=10",
                                         "-oServerAliveInterval=5",
                                         "-oServerAliveCountMax=6"};
    for (size_t i = 0; i < sizeof(always) / sizeof(always[0]); i++)
        *next++ = always[i];
    next = add_option(next, "-F", call->config);
    next = add_option(next, "-l", call->user);
    *next++ = "--"; // the host is never taken for an option
    *next++ = host;
    *next++ = call->command;
    *next = NULL;
}

static bool run_ssh(struct ssh_session *session, const struct ssh_call *call, int input, int output,
                    struct text *why)
{
    enum { BEFORE_SSH = 3 };
    TEXT(limit, 16);
    text_add(&limit, "%u", call->limit_s);
    const char *arguments[ARGUMENTS_MAX] = {"timeout", "--foreground", limit.bytes};
    add_ssh(arguments + (call->limit_s > 0 ? BEFORE_SSH : 0), call, session->host);
    // timeout(1) could not pass SIGKILL on.
    session->stop_signal = call->limit_s > 0 ? SIGTERM : SIGKILL;
    const struct child_options options = {.input = input,
                                          .input_text = call->input_text,
                                          .output = output,
                                          .errors = CHILD_CAPTURED,
                                          .death_signal = session->stop_signal};
    int result = child_start(&session->ssh, arguments, &options);
    if (result != 0)
        text_add(why, "cannot run %s: %s", arguments[0], strerror(-result));
    return result == 0;
}

static bool begin(struct ssh_session *session, const struct ssh_call *call, const char *host,
                  struct text *why)
{
    int to[2] = {-1, -1}, from[2] = {-1, -1};
    bool has_pipes =
        (call->input_text != NULL || pipe2(to, O_CLOEXEC) == 0) && pipe2(from, O_CLOEXEC) == 0;
    if (!has_pipes)
        text_add(why, "cannot create a pipe: %s", strerror(errno));
    *session = (struct ssh_session){.host = host, .to = to[1], .from = from[0]};
    bool is_started = has_pipes && run_ssh(session, call, to[0], from[1], why);
    cleanup_close_descriptor(&to[0]);
    cleanup_close_descriptor(&from[1]);
    if (!is_started) {
        ssh_end(session, true);
        child_release(&session->ssh);
    }
    return is_started;
}

void ssh_end(struct ssh_session *session, bool gives_up)
{
    cleanup_close_descriptor(&session->to);
    cleanup_close_descriptor(&session->from);
    session->to = session->from = -1;
    if (gives_up || !child_wait(&session->ssh, EXIT_WAIT_MS))
        child_signal(&session->ssh, session->stop_signal);
    child_wait(&session->ssh, CHILD_NO_LIMIT);
}

static size_t find_first(const struct ssh_call *call)
{
    for (size_t i = 0; call->first_host != NULL && i < call->host_count; i++) {
        if (strcmp(call->hosts[i], call->first_host) == 0)
            return i;
    }
    return 0;
}

bool ssh_call(const struct ssh_call *call, struct ssh_session *session, ssh_talk *talk,
              void *context, struct text *why)
{
    CLEANUP_PATHS struct paths seen = {.count = 0};
    size_t first = find_first(call);
    uint64_t end_s =
        call->patience_s > 0 ? clock_now_s(CLOCK_MONOTONIC) + call->patience_s : UINT64_MAX;
    TEXT(reasons, WHY_BYTES);
    for (size_t i = 0; i < call->host_count && clock_now_s(CLOCK_MONOTONIC) <= end_s; i++) {
        const char *host = call->hosts[(first + i) % call->host_count];
        TEXT(reason, WHY_BYTES);
        if (begin(session, call, host, &reason) && talk(session, context, &reason))
            return true;
        if (!paths_have(&seen, reason.bytes))
            text_add(&reasons, "%s%s: %s", i > 0 ? "; " : "", host, reason.bytes);
        paths_add(&seen, reason.bytes);
    }
    text_add(why, "%s", reasons.bytes);
    return false;
}
