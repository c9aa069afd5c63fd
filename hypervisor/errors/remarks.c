// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/errors/remarks.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/check.h"
#include "base/cleanup.h"

void remark_tell(const struct remarks *remarks, enum remark_kind kind, int code, const char *format,
                 ...)
{
    CLEANUP_FREE char *sentence = NULL;
    va_list arguments;
    va_start(arguments, format);
    CHECK(vasprintf(&sentence, format, arguments) >= 0);
    va_end(arguments);
    remarks->take(remarks->context, kind, code, sentence);
}
