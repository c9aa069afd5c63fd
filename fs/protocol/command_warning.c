// SPDX-License-Identifier: Apache-2.0
#include "fs/protocol/command_warning.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/paths.h"

static struct paths *recorded(void)
{
    static struct paths warnings;
    return &warnings;
}

const struct paths *command_warnings(void)
{
    return recorded();
}

void command_warnings_forget(void)
{
    paths_deinit(recorded());
    *recorded() = (struct paths){.count = 0};
}

// One write, so that the warnings of commands that run side by side do not mix.
static void pass_on(const char *sentence)
{
    const char *path = secure_getenv(COMMAND_WARNINGS_VARIABLE);
    CLEANUP_CLOSE int file =
        path != NULL ? open(path, O_WRONLY | O_APPEND | O_NOFOLLOW | O_CLOEXEC) : -1;
    if (file >= 0 && write(file, sentence, strlen(sentence) + 1) < 0)
        return;
}

bool command_warning_record(const char *sentence)
{
    static const char label[] = "warning: ";
    struct paths *warnings = recorded();
    if (strncasecmp(sentence, label, strlen(label)) == 0)
        sentence += strlen(label);
    if (paths_have(warnings, sentence))
        return false;
    paths_add(warnings, sentence);
    pass_on(sentence);
    return true;
}
