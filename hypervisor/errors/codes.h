// SPDX-License-Identifier: Apache-2.0
// The error codes of lunvm (errors.def). A failure gets its code where it is born, with text_fail,
// and keeps it in every text that quotes it. Between processes the code is the JSON member "code",
// or the suffix of a line on standard error (relay.h).
#pragma once

#include <errno.h>
#include <stdint.h>

#include "base/text.h"

enum code {
    CODE_NONE = 0,
#define CODE(name, number, sentence) CODE_##name = number,
#include "hypervisor/errors/errors.def"
#undef CODE
};

enum { CODE_MIN = 2000, CODE_MAX = 2999 };

#define CODE_SUFFIX_START  "[LUNVM-"
#define CODE_SUFFIX        " " CODE_SUFFIX_START "%d]"
// For base/cli, which prints usage errors and a failure of standard output itself.
#define CODE_SUFFIX_USAGE  " [LUNVM-2000]"
#define CODE_SUFFIX_OUTPUT " [LUNVM-2015]"
_Static_assert(CODE_USAGE == 2000 && CODE_OUTPUT == 2015, "the suffixes name these codes");

static inline int code_or(const struct text *why, int fallback)
{
    return why->code != CODE_NONE ? why->code : fallback;
}

// Of a number from another process, whose release may have more codes than ours.
static inline int code_of_number(uint64_t number, int fallback)
{
    return number >= CODE_MIN && number <= CODE_MAX ? (int)number : fallback;
}

// Of a failed call on a file. `error` is an errno of either sign.
static inline int code_of_errno(int error)
{
    switch (error < 0 ? -error : error) {
    case EACCES:
    case EPERM:
        return CODE_PERMISSION;
    case ENOENT:
        return CODE_NO_FILE;
    case EEXIST:
        return CODE_EXISTS;
    case ENOSPC:
    case EDQUOT:
        return CODE_VOLUME_FULL;
    case ENOTCONN:
        return CODE_VOLUME_UNAVAILABLE;
    case ECANCELED:
        return CODE_CANCELLED;
    case ETXTBSY:
        return CODE_FILE_IN_USE;
    case ENOMEM:
    case EMFILE:
    case ENFILE:
        return CODE_HOST_RESOURCES;
    default:
        return CODE_FILE;
    }
}
