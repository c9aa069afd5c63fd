// SPDX-License-Identifier: Apache-2.0
// lunvhd: makes, checks and changes VHD and VHDX images.
#include "vhd/tool/tool.h"

#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#include "base/error.h"
#include "base/escape.h"

int tool_fail(int exit_code, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    fputs("lunvhd: ", stderr);
    escape_vfprintf(stderr, format, arguments);
    fputc('\n', stderr);
    va_end(arguments);
    return exit_code;
}

int tool_fail_file(const char *path, int error, const struct text *why)
{
    const char *reason = why != NULL && why->length > 0 ? why->bytes : error_text(error);
    if (error == -EBUSY)
        reason = "the image is in use by another program, such as a running VM or lunvhd";
    if (error == -EACCES && geteuid() == 0)
        reason = vhd_opener_error_text(error);
    if (error == -ECANCELED)
        reason = "interrupted";
    return tool_fail(TOOL_EXIT_FAILURE, "%s: %s", path, reason);
}

int main(int argc, char **argv)
{
    return cli_main(&tool_program, argc, argv);
}
