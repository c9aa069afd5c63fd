// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/plan/child.h"

#include <errno.h>
#include <fcntl.h>
#include <json-c/json.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>

#include "base/cleanup.h"
#include "base/escape.h"
#include "base/text.h"
#include "hypervisor/vm/program.h"

enum { EXIT_NOT_RUN = 127, MESSAGE_BYTES = 2048 };

_Noreturn static void become(const char *const *arguments, const int files[3], pid_t parent)
{
    int nothing = open("/dev/null", O_RDWR | O_CLOEXEC);
    if (prctl(PR_SET_PDEATHSIG, SIGTERM) != 0 || getppid() != parent)
        _exit(EXIT_NOT_RUN);
    for (int i = STDIN_FILENO; i <= STDERR_FILENO; i++) {
        if (dup2(files[i] >= 0 ? files[i] : nothing, i) < 0)
            _exit(EXIT_NOT_RUN);
    }
    setenv(ESCAPE_RAW_JSON_VARIABLE, "1", 1);
    execvp(arguments[0], (char *const *)arguments);
    dprintf(STDERR_FILENO, "cannot run %s: %s\n", arguments[0], strerror(errno));
    _exit(EXIT_NOT_RUN);
}

void child_begin(struct child *child, const char *const *arguments, int input, int output)
{
    pid_t parent = getpid();
    child->name = arguments[0];
    child->errors = memfd_create("errors", MFD_CLOEXEC);
    child->pid = child->errors >= 0 ? fork() : -1;
    if (child->pid == 0)
        become(arguments, (const int[]){input, output, child->errors}, parent);
}

static void add_messages(const struct child *child, struct text *why)
{
    char bytes[MESSAGE_BYTES] = "", *rest;
    const char *separator = "";
    if (pread(child->errors, bytes, sizeof(bytes) - 1, 0) <= 0)
        text_add(why, "%s failed or was killed", child->name);
    for (char *line = strtok_r(bytes, "\r\n", &rest); line != NULL;
         line = strtok_r(NULL, "\r\n", &rest)) {
        static const char prefix[] = "lunvm: ";
        bool has_prefix = strncmp(line, prefix, strlen(prefix)) == 0;
        text_add(why, "%s%s", separator, has_prefix ? line + strlen(prefix) : line);
        separator = "; ";
    }
}

int child_end(struct child *child, struct text *why)
{
    int status = program_wait(child->pid);
    if (status != 0)
        add_messages(child, why);
    cleanup_close_descriptor(&child->errors);
    return status;
}

bool child_run(const char *const *arguments, struct text *why)
{
    struct child child;
    child_begin(&child, arguments, -1, -1);
    return child_end(&child, why) == 0;
}

struct json_object *child_ask(const char *const *arguments, struct text *why)
{
    struct child child;
    CLEANUP_CLOSE int output = memfd_create("output", MFD_CLOEXEC);
    child_begin(&child, arguments, -1, output);
    if (child_end(&child, why) != 0)
        return NULL;
    struct json_object *answer =
        lseek(output, 0, SEEK_SET) == 0 ? json_object_from_fd(output) : NULL;
    if (answer == NULL)
        text_add(why, "%s did not answer with JSON", arguments[0]);
    return answer;
}
