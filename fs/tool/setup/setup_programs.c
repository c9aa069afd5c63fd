// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/setup/setup_programs.h"

#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/host/program_find.h"
#include "base/text.h"
#include "fs/tool/setup/setup.h"

bool setup_has_systemd(void)
{
    return access("/run/systemd/system", F_OK) == 0; // as sd_booted(3)
}

bool setup_program_exists(const char *name)
{
    TEXT(path, PATH_MAX);
    return program_find(name, &path);
}

// False after a message.
static bool start(struct child *child, const char *const *words, int output, bool is_detached)
{
    TEXT(path, PATH_MAX);
    const struct child_options options = {
        .program = path.bytes,
        .input = CHILD_NOTHING,
        .output = output,
        .errors = CHILD_AS_OUTPUT,
        .death_signal = is_detached ? 0 : SIGKILL,
        .has_session = is_detached,
    };
    if (!program_find(words[0], &path))
        return setup_fail("cannot run %s: it is not installed", words[0]);
    int result = child_start(child, words, &options);
    return result == 0 || setup_fail("cannot run %s: %s", words[0], strerror(-result));
}

static bool has_succeeded(const char *const *words, const struct child *child)
{
    enum { SHOWN_BYTES = 8192 };
    size_t length;
    if (child->status == 0)
        return true;
    CLEANUP_FREE char *output = child_read(child->output, SHOWN_BYTES, &length);
    fwrite(output, 1, length, stderr);
    if (child->signal == 0)
        return setup_fail("%s failed with exit status %d", words[0], child->status);
    return setup_fail("%s was killed by signal %d", words[0], child->signal);
}

bool setup_program_run(const char *const *words)
{
    CLEANUP_CHILD struct child child = {0};
    return start(&child, words, CHILD_CAPTURED, false) && child_wait(&child, CHILD_NO_LIMIT) &&
           has_succeeded(words, &child);
}

int setup_program_status(const char *const *words)
{
    CLEANUP_CHILD struct child child = {0};
    return start(&child, words, CHILD_NOTHING, false) && child_wait(&child, CHILD_NO_LIMIT)
               ? child.status
               : -1;
}

enum setup_outcome setup_program_start(const char *const *words, uint64_t wait_ms)
{
    CLEANUP_CHILD struct child child = {0};
    if (!start(&child, words, CHILD_CAPTURED, true))
        return SETUP_FAILED;
    if (child_wait(&child, wait_ms < INT_MAX ? (int)wait_ms : INT_MAX))
        return has_succeeded(words, &child) ? SETUP_DONE : SETUP_FAILED;
    child_detach(&child);
    return SETUP_STILL_RUNNING;
}

void setup_program_show(const char *const *words)
{
    CLEANUP_CHILD struct child child = {0};
    if (start(&child, words, STDERR_FILENO, false))
        child_wait(&child, CHILD_NO_LIMIT);
}
