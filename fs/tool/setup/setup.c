// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/setup/setup.h"

#include <inttypes.h>
#include <limits.h>
#include <stdarg.h>
#include <time.h>

#include "base/escape.h"
#include "base/host/clock.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"

enum { SENTENCE_BYTES = 2 * PATH_MAX, PAUSE_NS = 100000000, SILENT_WAIT_MS = 3000 };

bool setup_announce(struct setup *setup, const char *format, ...)
{
    TEXT(sentence, SENTENCE_BYTES);
    va_list arguments;
    va_start(arguments, format);
    text_add_arguments(&sentence, format, arguments);
    va_end(arguments);
    json_append_text(setup->actions, sentence.bytes);
    if (!setup->is_json) {
        escape_printf("%s%s\n", setup->is_dry_run ? "would " : "", sentence.bytes);
        fflush(stdout);
    }
    return !setup->is_dry_run;
}

bool setup_fail(const char *format, ...)
{
    TEXT(sentence, SENTENCE_BYTES);
    va_list arguments;
    va_start(arguments, format);
    text_add_arguments(&sentence, format, arguments);
    va_end(arguments);
    tool_fail(TOOL_EXIT_FAILURE, "%s", sentence.bytes);
    return false;
}

void setup_warn(const char *format, ...)
{
    TEXT(sentence, SENTENCE_BYTES);
    va_list arguments;
    va_start(arguments, format);
    text_add_arguments(&sentence, format, arguments);
    va_end(arguments);
    tool_fail(TOOL_EXIT_OK, "%s", sentence.bytes);
}

uint64_t setup_deadline(uint64_t timeout_ms)
{
    return clock_now_ms(CLOCK_MONOTONIC) + timeout_ms;
}

bool setup_pause_until(uint64_t deadline)
{
    if (setup_deadline(0) >= deadline)
        return false;
    nanosleep(&(struct timespec){.tv_nsec = PAUSE_NS}, NULL);
    return true;
}

struct setup_wait setup_wait_begin(const struct setup *setup, const char *what)
{
    return (struct setup_wait){.what = what,
                               .deadline = setup_deadline(setup->timeout_ms),
                               .notice_at = setup_deadline(SILENT_WAIT_MS)};
}

bool setup_wait_pause(struct setup_wait *wait)
{
    uint64_t now = setup_deadline(0);
    if (now >= wait->notice_at && now < wait->deadline) {
        setup_warn("waiting up to %" PRIu64 " s for %s", (wait->deadline - now + 999) / 1000,
                   wait->what);
        wait->notice_at = UINT64_MAX;
    }
    return setup_pause_until(wait->deadline);
}
