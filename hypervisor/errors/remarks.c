// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/errors/remarks.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "hypervisor/errors/codes.h"

static void tell(const struct remarks *remarks, enum remark_kind kind, int code, const char *format,
                 va_list arguments)
{
    CLEANUP_FREE char *sentence = NULL;
    CHECK(vasprintf(&sentence, format, arguments) >= 0);
    remarks->take(remarks->context, kind, code, sentence);
}

void remark_note(const struct remarks *remarks, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    tell(remarks, REMARK_NOTE, CODE_NONE, format, arguments);
    va_end(arguments);
}

void remark_hint(const struct remarks *remarks, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    tell(remarks, REMARK_HINT, CODE_NONE, format, arguments);
    va_end(arguments);
}

void remark_warning(const struct remarks *remarks, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    tell(remarks, REMARK_WARNING, CODE_NONE, format, arguments);
    va_end(arguments);
}

void remark_notice(const struct remarks *remarks, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    tell(remarks, REMARK_NOTICE, CODE_NONE, format, arguments);
    va_end(arguments);
}

void remark_problem(const struct remarks *remarks, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    tell(remarks, REMARK_PROBLEM, CODE_NONE, format, arguments);
    va_end(arguments);
}

void remark_cause(const struct remarks *remarks, int code, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    tell(remarks, REMARK_CAUSE, code, format, arguments);
    va_end(arguments);
}
