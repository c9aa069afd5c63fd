// SPDX-License-Identifier: Apache-2.0
#include "fs/encryption/secret_tool.h"

#include <errno.h>
#include <limits.h>
#include <signal.h>
#include <string.h>
#include <sys/mman.h>

#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/host/draft.h"
#include "base/host/program_find.h"
#include "base/text.h"

enum { OUTPUT_BYTES_MAX = 1 << 20, ERROR_BYTES = 400 };

void secret_free(char **secret)
{
    if (*secret != NULL)
        explicit_bzero(*secret, strlen(*secret));
    free(*secret);
    *secret = NULL;
}

// 0 or -errno. clevis is a script, which finds its parts in PATH, and whose children end with it.
static int start(struct child *child, const char *program, const char *const *words,
                 const struct secret_io *io)
{
    CLEANUP_CLOSE int file = memfd_create("secret", MFD_CLOEXEC);
    const struct child_options options = {
        .program = program,
        .input = CHILD_NOTHING,
        .input_text = io->input,
        .output = CHILD_CAPTURED,
        .errors = CHILD_CAPTURED,
        .files = {file},
        .variable = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
        .death_signal = SIGKILL,
        .closes_files = true,
        .has_session = true};
    if (file < 0 || draft_write(file, io->file, io->file_bytes) != 0)
        return -errno;
    return child_start(child, words, &options);
}

bool secret_tool_run(const char *const *words, struct secret_io io, struct text *why)
{
    CLEANUP_CHILD struct child child = {.pid = 0};
    TEXT(program, PATH_MAX);
    TEXT(errors, ERROR_BYTES);
    if (!program_find(words[0], &program)) {
        text_add(why, "%s is not installed", words[0]);
        return false;
    }
    int result = start(&child, program.bytes, words, &io);
    if (result != 0)
        text_add(why, "cannot run %s: %s", words[0], strerror(-result));
    else if (!child_finish(&child, io.limit_ms != 0 ? io.limit_ms : CHILD_NO_LIMIT))
        text_add(why, "%s %s has not ended in time", words[0], words[1]);
    else if (child.status != 0)
        text_add(why, "%s %s has failed%s%s", words[0], words[1],
                 child_add_errors(&child, "", &errors) ? ": " : "", errors.bytes);
    else if (io.output != NULL)
        *io.output = child_read(child.output, OUTPUT_BYTES_MAX, NULL);
    return result == 0 && child.status == 0;
}
