// SPDX-License-Identifier: Apache-2.0
// The disk I/O of guests, played by QEMU's block layer: one qemu-io with cache=none for each guest.
// Guest N runs on the host of rank N modulo the number of hosts. Each qemu-io stops itself once it
// has opened its image, and the time counts from when all hosts resume theirs until they have
// ended.
#include <err.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <stdarg.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/bench/bench.h"
#include "tests/bench/peers/workload.h"

enum {
    GUESTS_MAX = 64,
    WORDS_MAX = 512,
    TEMPLATE_BYTE = 7, // fills the image that the booting guests are clones of
    GUEST_BYTE = 9,
};

struct command_line {
    const char *words[WORDS_MAX];
    int count;
};

__attribute__((format(printf, 2, 3))) static void command_add(struct command_line *line,
                                                              const char *format, ...)
{
    va_list arguments;
    char *command;

    if (line->count + 4 > WORDS_MAX)
        errx(1, "too many commands for qemu-io");
    va_start(arguments, format);
    must(vasprintf(&command, format, arguments), "vasprintf");
    va_end(arguments);
    line->words[line->count++] = "-c";
    line->words[line->count++] = command;
}

// 8 MiB in writes of 256 KiB, and after each MiB a block of the guest's journal and a flush.
static void install_pattern(struct command_line *line)
{
    for (int mib = 0; mib < 8; mib++) {
        for (int kib = 0; kib < 1024; kib += 256)
            command_add(line, "write -q -P %d %dk 256k", GUEST_BYTE, (64 + mib) * 1024 + kib);
        command_add(line, "write -q -P %d %dk 4k", GUEST_BYTE, mib * 4);
        command_add(line, "flush");
    }
    command_add(line, "read -q -P %d 0 32k", GUEST_BYTE);
}

// 64 verified reads of 64 KiB from the first 8 MiB, and after every eighth a write to the second
// 8 MiB, each to another MiB. One flush at the end.
static void boot_pattern(struct command_line *line)
{
    for (int i = 0; i < 64; i++) {
        command_add(line, "read -q -P %d %dk 64k", TEMPLATE_BYTE, i * 37 % 128 * 64);
        if (i % 8 == 7)
            command_add(line, "write -q -P %d %dM 4k", GUEST_BYTE, 8 + i / 8);
    }
    command_add(line, "flush");
}

static pid_t guest_start(struct command_line *line, long number)
{
    char image[24];
    pid_t guest;

    snprintf(image, sizeof(image), "%ld", number);
    line->words[line->count] = image;
    errno = posix_spawnp(&guest, line->words[0], NULL, NULL, (char *const *)line->words, environ);
    must(-errno, line->words[0]);
    line->words[line->count] = NULL;
    return guest;
}

static int guest_wait(pid_t guest, int options)
{
    int status;

    must(waitpid(guest, &status, options), "waitpid");
    return status;
}

static void guests_run(struct job *job, void (*pattern)(struct command_line *line))
{
    struct command_line line = {{"qemu-io", "--format=raw", "--cache=none", "--aio=native"}, 4};
    pid_t guests[GUESTS_MAX];
    int count = 0;

    if (job->amount > GUESTS_MAX)
        errx(2, "at most %d guests", GUESTS_MAX);
    command_add(&line, "sigraise %d", SIGSTOP);
    pattern(&line);
    for (long number = job->rank; number < job->amount; number += job->host_count)
        guests[count++] = guest_start(&line, number);
    for (int i = 0; i < count; i++) {
        if (!WIFSTOPPED(guest_wait(guests[i], WUNTRACED)))
            errx(1, "qemu-io did not start");
    }
    job_meet(job);
    int64_t begin_ns = clock_ns();
    for (int i = 0; i < count; i++)
        must(kill(guests[i], SIGCONT), "kill");
    for (int i = 0; i < count; i++) {
        if (guest_wait(guests[i], 0) != 0)
            errx(1, "qemu-io failed");
    }
    job->elapsed_ns = clock_ns() - begin_ns;
    job->operations = count;
}

void job_install(struct job *job)
{
    guests_run(job, install_pattern);
}

void job_boot(struct job *job)
{
    guests_run(job, boot_pattern);
}
