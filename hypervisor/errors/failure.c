// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/errors/failure.h"

#include <stdio.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/path_beneath.h"

bool failure(struct text *why, int code, const char *format, ...)
{
    CLEANUP_FREE char *sentence = NULL;
    va_list arguments;
    va_start(arguments, format);
    CHECK(vasprintf(&sentence, format, arguments) >= 0);
    va_end(arguments);
    text_init(why, why->bytes, why->capacity);
    text_fail(why, code, "%s", sentence);
    return false;
}

bool failure_or(struct text *why, int fallback)
{
    text_set_code(why, fallback);
    return false;
}

bool failure_of_errno(struct text *why, const char *subject)
{
    text_fail(why, code_of_errno(errno), "%s: %s", subject, path_beneath_error_text(-errno));
    return false;
}

void failure_remark(struct text *why, int fallback, const struct remarks *remarks)
{
    remark_cause(remarks, code_or(why, fallback), "%s", why->bytes);
    text_init(why, why->bytes, why->capacity);
}
