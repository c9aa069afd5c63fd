// SPDX-License-Identifier: Apache-2.0
#include "base/host/progress.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/escape.h"
#include "base/text.h"

#define DESCRIPTOR_VARIABLE "LUNFS_PROGRESS_FD"

enum { BAR_WIDTH = 40, WHAT_BYTES = 512, MIB_SHIFT = 20 };

static const uint64_t redraw_ns = 100000000;
static const uint64_t report_ns = 250000000;
static const uint64_t estimate_after_ns = 1000000000;

// Our own files are closed on exec. If the caller did not pass the descriptor, its number may by
// now be that of a disk image.
static int find_descriptor(void)
{
    const char *value = getenv(DESCRIPTOR_VARIABLE);
    char *end = NULL;
    long number = value != NULL ? strtol(value, &end, 10) : 0;
    bool is_inherited =
        number > 0 && number <= INT_MAX && *end == '\0' && fcntl((int)number, F_GETFD) == 0;
    return is_inherited ? (int)number : 0;
}

void progress_drop_descriptor(void)
{
    int descriptor = find_descriptor();
    if (descriptor > STDERR_FILENO)
        close(descriptor);
    unsetenv(DESCRIPTOR_VARIABLE);
}

void progress_init(struct progress *progress)
{
    *progress = (struct progress){.out = isatty(STDERR_FILENO) ? stderr : NULL, .what = ""};
    progress->descriptor = find_descriptor();
}

void progress_begin(struct progress *progress, const char *what, const char *unit)
{
    progress_clear(progress);
    progress->what = what;
    progress->unit = unit;
    progress->begun_ns = 0;
    progress->drawn_ns = 0;
}

// Three digits are enough: 123, 12.3 k, 1.23 M.
static void add_rate(struct text *text, double rate)
{
    static const char *const prefixes[] = {"", "k ", "M ", "G "};
    unsigned prefix = 0;
    for (; rate >= 1000 && prefix + 1 < sizeof(prefixes) / sizeof(prefixes[0]); prefix++)
        rate /= 1000;
    text_add(text, "%.*f %s",
             prefix == 0 || rate >= 100 ? 0
             : rate >= 10               ? 1
                                        : 2,
             rate, prefixes[prefix]);
}

static void add_left(struct text *text, double seconds)
{
    uint64_t left = seconds < 360000 ? (uint64_t)(seconds + 0.5) : 359999;
    if (left >= 3600)
        text_add(text, "  %llu:%02llu:%02llu left", (unsigned long long)(left / 3600),
                 (unsigned long long)(left / 60 % 60), (unsigned long long)(left % 60));
    else
        text_add(text, "  %llu:%02llu left", (unsigned long long)(left / 60),
                 (unsigned long long)(left % 60));
}

void progress_to_text(const struct progress *progress, uint64_t now_ns, uint64_t done,
                      uint64_t total, struct text *text)
{
    static const char full[BAR_WIDTH + 1] = "########################################";
    uint64_t elapsed_ns = progress->begun_ns == 0 ? 0 : now_ns - progress->begun_ns;
    double rate = elapsed_ns == 0 ? 0 : (double)done * 1e9 / (double)elapsed_ns;
    double share = total == 0 ? 0 : done < total ? (double)done / (double)total : 1;
    if (total == 0)
        text_add(text, "%llu", (unsigned long long)done);
    else
        text_add(text, "[%-*.*s] %3d %%", BAR_WIDTH, (int)(share * BAR_WIDTH), full,
                 (int)(share * 100));
    if (progress->unit == NULL || rate <= 0)
        return;
    text_add(text, "  ");
    add_rate(text, rate);
    text_add(text, "%s/s", progress->unit);
    if (elapsed_ns >= estimate_after_ns && done < total)
        add_left(text, (double)(total - done) / rate);
}

static void draw(const struct progress *progress, uint64_t now_ns, uint64_t done, uint64_t total)
{
    TEXT(text, 160);
    progress_to_text(progress, now_ns, done, total, &text);
    fputs("\r\033[K", progress->out);
    escape_fprintf(progress->out, "%-22s %s", progress->what, text.bytes);
    fflush(progress->out);
}

static void write_without_signal(int descriptor, const struct text *line)
{
    struct pollfd reader = {.fd = descriptor, .events = POLLOUT};
    sigset_t broken_pipe, before;
    if (poll(&reader, 1, 0) != 1 || reader.revents != POLLOUT)
        return;
    sigemptyset(&broken_pipe);
    sigaddset(&broken_pipe, SIGPIPE);
    pthread_sigmask(SIG_BLOCK, &broken_pipe, &before);
    if (write(descriptor, line->bytes, line->length) < 0 && errno == EPIPE)
        sigtimedwait(&broken_pipe, NULL, &(struct timespec){0});
    pthread_sigmask(SIG_SETMASK, &before, NULL);
}

static void report(const struct progress *progress, uint64_t done, uint64_t total)
{
    const char *unit = progress->unit != NULL ? progress->unit : "items";
    unsigned shift = strcmp(unit, "MiB") == 0 ? MIB_SHIFT : 0;
    TEXT(what, WHAT_BYTES);
    TEXT(line, PIPE_BUF);
    escape_add(&what, progress->what);
    text_add(&line, "{\"what\": \"");
    for (const char *at = what.truncated ? "working" : what.bytes; *at != '\0'; at++)
        text_add(&line, "%s%c", *at == '"' || *at == '\\' ? "\\" : "", *at);
    text_add(&line, "\", \"done\": %" PRIu64 ", \"total\": %" PRIu64 ", \"unit\": \"%s\"}\n",
             done << shift, total << shift, shift != 0 || strcmp(unit, "B") == 0 ? "bytes" : unit);
    write_without_signal(progress->descriptor, &line);
}

void progress_update(struct progress *progress, uint64_t now_ns, uint64_t done, uint64_t total)
{
    if (progress->descriptor > 0 && now_ns - progress->reported_ns >= report_ns) {
        progress->reported_ns = now_ns;
        report(progress, done, total);
    }
    if (progress->out == NULL || now_ns - progress->drawn_ns < redraw_ns)
        return;
    if (progress->begun_ns == 0)
        progress->begun_ns = now_ns;
    progress->drawn_ns = now_ns;
    draw(progress, now_ns, done, total);
    progress->is_drawn = true;
}

void progress_clear(struct progress *progress)
{
    if (!progress->is_drawn)
        return;
    fputs("\r\033[K", progress->out);
    fflush(progress->out);
    progress->is_drawn = false;
}
