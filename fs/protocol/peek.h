// SPDX-License-Identifier: Apache-2.0
// The client of LUNFS_IOC_PEEK. It only saves time: a caller that gets no answer uses the ordinary
// system calls, which also give the error messages.
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "fs/protocol/peek_request.h"

// Zeroed, it has no questions.
struct peek {
    struct peek_message questions, answers;
    size_t question_bytes;
    unsigned count;
    bool is_answered;
};

// A descriptor for peek_ask. -1 if `directory` is on no volume or has a mount below it.
int peek_open(const char *directory);
// False if the message is full. `name` and `attribute` may be empty.
bool peek_add(struct peek *peek, enum peek_kind kind, const char *subdirectory, const char *name,
              const char *attribute);
// False if the daemon has refused or failed.
bool peek_ask(struct peek *peek, int directory);
// The answer to that question, valid while `peek` is. Its error is 0, ENOENT or ENODATA. NULL if it
// was not asked or has any other error.
const struct peek_answer *peek_find(const struct peek *peek, enum peek_kind kind,
                                    const char *subdirectory, const char *name,
                                    const char *attribute);
