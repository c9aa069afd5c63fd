// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/cloud_init/user_text.h"

#include <errno.h>
#include <iconv.h>
#include <stdint.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/vm.h"

#define UTF8_MARK "\xef\xbb\xbf"

enum { BYTES_PER_MB = 1000000 };

static bool begins_with(const struct user_text *text, const char *mark)
{
    return strncmp(text->bytes, mark, strlen(mark)) == 0;
}

// False with errno.
static bool read_all(struct user_text *text, int input, size_t bytes_max)
{
    ssize_t got = 1;
    while (got > 0 && text->length <= bytes_max) {
        got = read(input, text->bytes + text->length, bytes_max + 1 - text->length);
        text->length += got > 0 ? (size_t)got : 0;
    }
    if (got > 0)
        errno = EFBIG;
    return got == 0;
}

// Windows PowerShell writes UTF-16 when output is redirected. False with errno.
static bool convert_utf16(struct user_text *text)
{
    iconv_t converter = iconv_open("UTF-8", "UTF-16");
    if ((intptr_t)converter == -1)
        return false;
    size_t from_left = text->length, to_left = 2 * text->length;
    char *converted = memory_new(to_left + 1), *from = text->bytes, *to = converted;
    bool is_converted = iconv(converter, &from, &from_left, &to, &to_left) != (size_t)-1;
    iconv_close(converter);
    free(text->bytes);
    *text = (struct user_text){.bytes = converted, .length = (size_t)(to - converted)};
    errno = EILSEQ;
    return is_converted;
}

static void normalize(struct user_text *text)
{
    const char *from = text->bytes + (begins_with(text, UTF8_MARK) ? strlen(UTF8_MARK) : 0);
    for (text->length = 0; *from != '\0'; from++) {
        if (from[0] != '\r' || from[1] != '\n')
            text->bytes[text->length++] = *from;
    }
    text->bytes[text->length] = '\0';
}

bool user_text_read_up_to(struct user_text *text, const char *file, size_t bytes_max,
                          struct text *why)
{
    CLEANUP_CLOSE int input = vm_open_input(file, why);
    if (input < 0)
        return false;
    *text = (struct user_text){.bytes = memory_new(bytes_max + 2)};
    bool is_read = read_all(text, input, bytes_max);
    if (is_read && (begins_with(text, "\xff\xfe") || begins_with(text, "\xfe\xff")))
        is_read = convert_utf16(text);
    if (!is_read) {
        if (errno == EFBIG)
            text_fail(why, code_of_errno(errno), "%s: the file is larger than %zu MB", file,
                      bytes_max / BYTES_PER_MB);
        else
            text_fail(why, code_of_errno(errno), "%s: %s", file, strerror(errno));
        free(text->bytes);
        return false;
    }
    text->is_binary = strlen(text->bytes) != text->length;
    if (!text->is_binary)
        normalize(text);
    return true;
}

bool user_text_read(struct user_text *text, const char *file, struct text *why)
{
    return user_text_read_up_to(text, file, USER_TEXT_BYTES_MAX, why);
}
