// SPDX-License-Identifier: Apache-2.0
// A child process for parsing untrusted bytes. It runs as nobody, with limited memory, and can only
// read the one file that it is given and send records through a pipe. The parent trusts none of
// them.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

struct text;

enum { CONFINED_PAYLOAD_BYTES_MAX = 1 << 20 };

enum confined_kind { CONFINED_DONE, CONFINED_FAILED, CONFINED_MEMBER, CONFINED_DATA };

struct confined_record {
    uint32_t kind, length; // of the payload
    uint64_t number;       // MEMBER: its size; DATA: its offset
    uint64_t progress;     // bytes of the input that have been read
};

struct confined_job {
    int input; // stays open in the child, or -1
    void *context;
    // In the child. False with one sentence in `why`, as below.
    bool (*work)(void *context, int output, struct text *why);
    // In the parent, for each MEMBER and DATA record. A zero follows the payload.
    bool (*take)(void *context, const struct confined_record *record, const char *payload,
                 struct text *why);
};

// Returns when the child has ended.
bool confined_run(const struct confined_job *job, struct text *why);
// For `work`. Ends the child if the parent has stopped reading.
void confined_send(int output, struct confined_record record, const void *payload);
