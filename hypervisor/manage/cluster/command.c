// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/cluster/command.h"

#include <errno.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/mman.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/vm/program.h"

#define OWN_PREFIX "lunvm: "

static char *read_all(int file)
{
    off_t length = lseek(file, 0, SEEK_END);
    char *bytes = memory_new(length > 0 ? (size_t)length + 1 : 1);
    if (length > 0 && pread(file, bytes, (size_t)length, 0) < 0)
        bytes[0] = '\0';
    return bytes;
}

static void add_errors(int file, const char *program, struct text *why)
{
    CLEANUP_FREE char *all = read_all(file);
    const char *separator = "";
    char *rest = all;
    for (char *line; (line = strsep(&rest, "\n")) != NULL;) {
        if (strncmp(line, OWN_PREFIX, strlen(OWN_PREFIX)) == 0)
            line += strlen(OWN_PREFIX);
        if (*line != '\0') {
            text_add(why, "%s%s", separator, line);
            separator = "; ";
        }
    }
    if (*separator == '\0')
        text_add(why, "%s has failed", program);
}

// 0 or an errno.
static int spawn(const char *const *arguments, const int streams[3], pid_t *child)
{
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attributes;
    sigset_t none;
    sigemptyset(&none);
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setsigmask(&attributes, &none);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK);
    posix_spawn_file_actions_init(&files);
    for (int stream = STDIN_FILENO; stream <= STDERR_FILENO; stream++)
        posix_spawn_file_actions_adddup2(&files, streams[stream], stream);
    int error =
        posix_spawnp(child, arguments[0], &files, &attributes, (char *const *)arguments, environ);
    posix_spawn_file_actions_destroy(&files);
    posix_spawnattr_destroy(&attributes);
    return error;
}

// Files in memory, because pipes would need a reader while the input is written.
bool command_run(const char *const *arguments, const char *input, char **output, struct text *why)
{
    CLEANUP_CLOSE int in = memfd_create("input", MFD_CLOEXEC);
    CLEANUP_CLOSE int out = memfd_create("output", MFD_CLOEXEC);
    CLEANUP_CLOSE int errors = memfd_create("errors", MFD_CLOEXEC);
    size_t length = input != NULL ? strlen(input) : 0;
    pid_t child = -1;
    bool is_ready = in >= 0 && out >= 0 && errors >= 0 &&
                    (length == 0 || pwrite(in, input, length, 0) == (ssize_t)length);
    int error = is_ready ? spawn(arguments, (const int[]){in, out, errors}, &child) : errno;
    bool has_succeeded = error == 0 && program_wait(child) == 0;
    if (error != 0)
        text_add(why, "cannot run %s: %s", arguments[0], strerror(error));
    else if (!has_succeeded)
        add_errors(errors, arguments[0], why);
    if (output != NULL)
        *output = has_succeeded ? read_all(out) : NULL;
    return has_succeeded;
}
