// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/import/readers/charset.h"

#include <fnmatch.h>
#include <iconv.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"

#define DEFAULT_CHARSET "WINDOWS-1252"
#define UTF8_MARK       "\xef\xbb\xbf"

enum { UTF8_BYTES_MAX = 4 };

// The names that files declare, and what Windows means by them.
static const struct {
    const char *declared, *name;
} charsets[] = {
    {"Shift_JIS", "CP932"},        {"windows-31j", "CP932"},
    {"windows-932", "CP932"},      {"GB2312", "GBK"},
    {"windows-936", "GBK"},        {"windows-949", "CP949"},
    {"windows-949-2000", "CP949"}, {"ks_c_5601-1987", "CP949"},
    {"windows-950", "BIG5"},       {"windows-874", "CP874"},
};

static bool is_open(iconv_t converter)
{
    return (intptr_t)converter != -1;
}

// The converters stay open, or the C library would unload them.
void charset_preload(void)
{
    static const char *const names[] = {
        "CP1250",   "CP1251",   "CP1252",   "CP1253",     "CP1254",     "CP1255",      "CP1256",
        "CP1257",   "CP1258",   "CP874",    "CP932",      "CP949",      "GBK",         "GB18030",
        "BIG5",     "EUC-JP",   "EUC-KR",   "ISO-8859-1", "ISO-8859-2", "ISO-8859-15", "KOI8-R",
        "UTF-16LE", "UTF-16BE", "UTF-32LE", "UTF-32BE",   "MACINTOSH",
    };
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
        (void)is_open(iconv_open("UTF-8", names[i]));
}

const char *charset_detect_wide(const char *bytes, size_t length)
{
    if (length < 4)
        return NULL;
    if (bytes[0] == 0 && bytes[1] == 0)
        return "UTF-32BE";
    if (bytes[2] == 0 && bytes[3] == 0)
        return "UTF-32LE";
    if (memcmp(bytes, "\xff\xfe", 2) == 0 || bytes[1] == 0)
        return "UTF-16LE";
    return memcmp(bytes, "\xfe\xff", 2) == 0 || bytes[0] == 0 ? "UTF-16BE" : NULL;
}

// The bytes of the first character; 0 if it is invalid, or one that XML does not allow.
static size_t measure(const char *bytes, size_t length)
{
    static const uint32_t lowest[] = {0, 0, 0x80, 0x800, 0x10000};
    uint8_t first = (uint8_t)*bytes;
    if (first < 0x80)
        return 1;
    size_t count = first >= 0xf0 ? 4 : first >= 0xe0 ? 3 : 2;
    if (first < 0xc0 || first >= 0xf8 || count > length)
        return 0;
    uint32_t code = first & (0x7fu >> count);
    for (size_t i = 1; i < count; i++) {
        if ((bytes[i] & 0xc0) != 0x80)
            return 0;
        code = code << 6 | (bytes[i] & 0x3f);
    }
    bool is_excluded = (code >= 0xd800 && code < 0xe000) || code == 0xfffe || code == 0xffff;
    return code >= lowest[count] && code <= 0x10ffff && !is_excluded ? count : 0;
}

bool charset_is_utf8(const char *bytes, size_t length)
{
    for (size_t at = 0, count; at < length; at += count) {
        count = measure(bytes + at, length - at);
        if (count == 0)
            return false;
    }
    return true;
}

static bool convert(const char *name, const char *bytes, size_t length, char *to, size_t *written,
                    struct text *why)
{
    iconv_t converter = iconv_open("UTF-8", name);
    if (!is_open(converter)) {
        text_fail(why, CODE_SOURCE,
                  "the encoding '%.40s' is not supported; convert the file to UTF-8", name);
        return false;
    }
    char *in = (char *)bytes, *out = to;
    size_t left = length, space = length * UTF8_BYTES_MAX;
    bool is_valid = iconv(converter, &in, &left, &out, &space) != (size_t)-1;
    iconv_close(converter);
    *written = (size_t)(out - to);
    if (!is_valid)
        text_fail(why, CODE_SOURCE, "byte %zu is not valid %.40s; convert the file to UTF-8",
                  length - left, name);
    return is_valid;
}

static bool is_code_page(const char *declared)
{
    return *declared != '\0' &&
           fnmatch("@(utf*|ucs*|unicode|*ascii)", declared, FNM_EXTMATCH | FNM_CASEFOLD) != 0;
}

static const char *find_name(const char *declared)
{
    if (!is_code_page(declared))
        return DEFAULT_CHARSET;
    for (size_t i = 0; i < sizeof(charsets) / sizeof(charsets[0]); i++) {
        if (strcasecmp(declared, charsets[i].declared) == 0)
            return charsets[i].name;
    }
    return declared;
}

// False too if the encoding is not supported.
static bool is_invalid_in(const char *name, const char *bytes, size_t length)
{
    iconv_t converter = iconv_open("UTF-8", name);
    if (!is_open(converter))
        return false;
    iconv_close(converter);
    CLEANUP_FREE char *scratch = memory_new(length * UTF8_BYTES_MAX + 1);
    size_t written;
    TEXT(ignored, 1); // the failure is the answer
    return !convert(name, bytes, length, scratch, &written, &ignored);
}

// Valid UTF-8 alone proves nothing: short Chinese names in GBK often are.
static bool is_meant_as_utf8(const char *bytes, size_t length, const char *declared)
{
    size_t ascii = 0;
    while (ascii < length && (uint8_t)bytes[ascii] < 0x80)
        ascii++;
    bool is_marked =
        length >= strlen(UTF8_MARK) && memcmp(bytes, UTF8_MARK, strlen(UTF8_MARK)) == 0;
    return charset_is_utf8(bytes, length) &&
           (ascii == length || is_marked || !is_code_page(declared) ||
            is_invalid_in(find_name(declared), bytes, length));
}

char *charset_decode(const char *bytes, size_t length, const char *declared, struct text *why)
{
    const char *wide = charset_detect_wide(bytes, length);
    char *string = memory_new(length * UTF8_BYTES_MAX + 1);
    size_t written = length;
    bool is_valid = true;
    if (wide == NULL && is_meant_as_utf8(bytes, length, declared))
        memcpy(string, bytes, length);
    else
        is_valid = convert(wide != NULL ? wide : find_name(declared), bytes, length, string,
                           &written, why);
    // Some programs pad a file with zeros.
    size_t end = strlen(string);
    if (is_valid && end < written && !memory_is_zero(string + end, written - end)) {
        text_fail(why, CODE_SOURCE, "it is not a text file");
        is_valid = false;
    }
    if (!is_valid) {
        free(string);
        return NULL;
    }
    if (strncmp(string, UTF8_MARK, strlen(UTF8_MARK)) == 0)
        memmove(string, string + strlen(UTF8_MARK), end - strlen(UTF8_MARK) + 1);
    return string;
}

static char *convert_name(const char *name, const char *from, const char *to)
{
    iconv_t converter = iconv_open(to, from);
    if (!is_open(converter))
        return NULL;
    size_t left = strlen(name), space = left * UTF8_BYTES_MAX;
    char *converted = memory_new(space + 1), *in = (char *)name, *out = converted;
    bool is_valid = iconv(converter, &in, &left, &out, &space) == 0;
    iconv_close(converter);
    if (is_valid)
        return converted;
    free(converted);
    return NULL;
}

char *charset_name_to_utf8(const char *name, const char *declared)
{
    return convert_name(name, find_name(declared), "UTF-8");
}

char *charset_name_from_utf8(const char *name, const char *declared)
{
    return convert_name(name, "UTF-8", find_name(declared));
}

void charset_clean(char *string, size_t capacity, const char *kept)
{
    string[capacity - 1] = '\0';
    size_t length = strlen(string);
    for (size_t at = 0; at < length;) {
        size_t count = measure(string + at, length - at);
        if (count == 0)
            string[at] = '?';
        else if (((uint8_t)string[at] < ' ' || string[at] == 0x7f) &&
                 strchr(kept, string[at]) == NULL)
            string[at] = ' ';
        at += count > 0 ? count : 1;
    }
}
