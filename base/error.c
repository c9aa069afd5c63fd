// SPDX-License-Identifier: Apache-2.0
#include "base/error.h"

#include <errno.h>
#include <stddef.h>
#include <string.h>

#include "base/text.h"

struct error_row {
    int number;
    int errno_value;
    const char *sentence;
};

static const struct error_row rows[] = {
#define ERROR(name, number, errno_value, sentence) {number, errno_value, sentence},
#include "base/errors.def"
#undef ERROR
};

static const struct error_row *row_of(int result)
{
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        if (rows[i].number == -result)
            return &rows[i];
    }
    return NULL;
}

int error_to_errno(int result)
{
    const struct error_row *row = row_of(result);
    return row ? row->errno_value : -result;
}

// What the kernel calls "Invalid exchange" is a reservation conflict.
const char *error_text(int result)
{
    const struct error_row *row = row_of(result);
    if (result == -EBADE)
        return "the LUN is reserved by other hosts (reservation conflict): unmount the volume "
               "there, or run lunfs unreserve if no host has it mounted";
    return row ? row->sentence : strerror(-result);
}

int error_is_check(int result)
{
    return row_of(result) != NULL;
}

void error_add_code(struct text *text, int result)
{
    if (error_is_check(result))
        text_add(text, "LUNFS-%04d: ", -result);
}
