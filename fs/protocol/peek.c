// SPDX-License-Identifier: Apache-2.0
#include "fs/protocol/peek.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "base/host/mount_type.h"

int peek_open(const char *directory)
{
    char real[PATH_MAX];
    if (realpath(directory, real) == NULL || !mount_type_is_volume_throughout(real))
        return -1;
    return open(real, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

bool peek_add(struct peek *peek, enum peek_kind kind, const char *subdirectory, const char *name,
              const char *attribute)
{
    size_t bytes = 1 + strlen(subdirectory) + strlen(name) + strlen(attribute) + 3;
    if (peek->count == PEEK_QUESTIONS_MAX || peek->question_bytes + bytes >= PEEK_MESSAGE_BYTES)
        return false;
    char *at = peek->questions.bytes + peek->question_bytes;
    *at = (char)kind;
    stpcpy(stpcpy(stpcpy(at + 1, subdirectory) + 1, name) + 1, attribute);
    peek->question_bytes += bytes;
    peek->count++;
    peek->is_answered = false;
    return true;
}

bool peek_ask(struct peek *peek, int directory)
{
    peek->answers = peek->questions;
    peek->is_answered = directory >= 0 && ioctl(directory, LUNFS_IOC_PEEK, &peek->answers) == 0;
    return peek->is_answered;
}

// Moves `*at` behind the string.
static bool take_equal(const char **at, const char *wanted)
{
    bool is_equal = strcmp(*at, wanted) == 0;
    *at += strlen(*at) + 1;
    return is_equal;
}

const struct peek_answer *peek_find(const struct peek *peek, enum peek_kind kind,
                                    const char *subdirectory, const char *name,
                                    const char *attribute)
{
    const char *question = peek->questions.bytes, *next = peek->answers.bytes;
    for (unsigned i = 0; peek->is_answered && i < peek->count; i++) {
        const struct peek_answer *answer = (const void *)next;
        bool is_it = *question++ == (char)kind;
        is_it &= take_equal(&question, subdirectory);
        is_it &= take_equal(&question, name);
        is_it &= take_equal(&question, attribute);
        if (is_it)
            return answer->error == 0 || answer->error == ENOENT || answer->error == ENODATA
                       ? answer
                       : NULL;
        next += peek_answer_bytes(answer);
    }
    return NULL;
}
