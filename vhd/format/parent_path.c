// SPDX-License-Identifier: Apache-2.0
#include "vhd/format/parent_path.h"

#include <stdlib.h>
#include <string.h>

#include "base/memory.h"

// --- UTF-8 -----------------------------------------------------------------------------------

static size_t put_utf8(uint32_t code, char *to)
{
    static const uint8_t marks[] = {0, 0, 0xc0, 0xe0, 0xf0};
    size_t length = code < 0x80 ? 1 : code < 0x800 ? 2 : code < 0x10000 ? 3 : 4;
    for (size_t i = length - 1; i > 0; i--, code >>= 6)
        to[i] = (char)(0x80 | (code & 0x3f));
    to[0] = (char)(length == 1 ? code : marks[length] | code);
    return length;
}

// Reads one character; 0 for anything that is none.
static uint32_t take_utf8(const char **text)
{
    const uint8_t *p = (const uint8_t *)*text;
    if (p[0] < 0x80) {
        *text += p[0] != 0;
        return p[0];
    }
    size_t length = p[0] >= 0xf0 && p[0] < 0xf8 ? 4 : p[0] >= 0xe0 ? 3 : p[0] >= 0xc0 ? 2 : 0;
    uint32_t code = length == 0 ? 0 : p[0] & (0x7f >> length);
    for (size_t i = 1; i < length; i++) {
        if ((p[i] & 0xc0) != 0x80)
            return 0;
        code = code << 6 | (p[i] & 0x3f);
    }
    *text += length;
    return code < 0x110000 && !(code >= 0xd800 && code < 0xe000) ? code : 0;
}

// --- UTF-16 ----------------------------------------------------------------------------------

static uint32_t unit_at(const uint8_t *bytes, size_t index, bool is_big_endian)
{
    const uint8_t *p = bytes + 2 * index;
    return is_big_endian ? (uint32_t)p[0] << 8 | p[1] : (uint32_t)p[1] << 8 | p[0];
}

static size_t put_unit(uint32_t unit, bool is_big_endian, uint8_t *to)
{
    to[is_big_endian ? 0 : 1] = (uint8_t)(unit >> 8);
    to[is_big_endian ? 1 : 0] = (uint8_t)unit;
    return 2;
}

// "C:/a", "//?/C:/a", "//?/Volume{...}/a" -> "/a"; a leading "./" goes.
static void drop_drive(char *path)
{
    char *p = path;
    if (strncmp(p, "//?/", 4) == 0) {
        char *slash = strchr(p + 4, '/');
        p = slash != NULL ? slash : p + 4;
    } else if (p[0] != '\0' && p[1] == ':') {
        p += 2;
    }
    while (strncmp(p, "./", 2) == 0)
        p += 2;
    memmove(path, p, strlen(p) + 1);
}

static char *or_nothing(char *path)
{
    if (path[0] != '\0')
        return path;
    free(path);
    return NULL;
}

char *vhd_path_from_utf16(const void *units, size_t length, bool is_big_endian)
{
    size_t count = length / 2, used = 0;
    if (count > VHD_PATH_BYTES_MAX)
        return NULL;
    while (count > 0 && unit_at(units, count - 1, is_big_endian) == 0)
        count--;
    char *path = memory_new(3 * count + 2);
    for (size_t i = 0; i < count; i++) {
        uint32_t code = unit_at(units, i, is_big_endian);
        if (code >= 0xd800 && code < 0xdc00 && i + 1 < count) {
            uint32_t low = unit_at(units, ++i, is_big_endian);
            code = low >= 0xdc00 && low < 0xe000
                       ? 0x10000 + ((code - 0xd800) << 10) + (low - 0xdc00)
                       : 0;
        }
        if (code < ' ' || (code >= 0xd800 && code < 0xe000)) {
            free(path);
            return NULL;
        }
        used += put_utf8(code == '\\' ? '/' : code, path + used);
    }
    drop_drive(path);
    return or_nothing(path);
}

size_t vhd_path_to_utf16(const char *path, bool as_windows, bool is_big_endian, void *units,
                         size_t capacity)
{
    uint8_t *to = units;
    size_t used = 0;
    const char *prefix = path[0] == '/' ? "C:" : strncmp(path, "../", 3) != 0 ? ".\\" : "";
    for (; as_windows && capacity >= 4 && *prefix != '\0'; prefix++)
        used += put_unit((uint8_t)*prefix, is_big_endian, to + used);
    while (*path != '\0') {
        uint32_t code = take_utf8(&path);
        if (code == 0 || used + 4 > capacity)
            return 0;
        if (code >= 0x10000) {
            used += put_unit(0xd800 + ((code - 0x10000) >> 10), is_big_endian, to + used);
            code = 0xdc00 + ((code - 0x10000) & 0x3ff);
        } else if (code == '/' && as_windows) {
            code = '\\';
        }
        if (used + 2 > capacity)
            return 0;
        used += put_unit(code, is_big_endian, to + used);
    }
    return used;
}

// --- URLs ------------------------------------------------------------------------------------

static int hex_digit(char c)
{
    static const char digits[] = "0123456789abcdef";
    const char *found = c == '\0' ? NULL : strchr(digits, c >= 'A' && c <= 'F' ? c + 32 : c);
    return found == NULL ? -1 : (int)(found - digits);
}

char *vhd_path_from_url(const void *bytes, size_t length)
{
    static const char scheme[] = "file://";
    const char *from = bytes;
    size_t used = 0;
    if (length <= sizeof(scheme) - 1 || length > VHD_PATH_BYTES_MAX ||
        memcmp(from, scheme, sizeof(scheme) - 1) != 0)
        return NULL;
    const char *end = from + strnlen(from, length);
    from += sizeof(scheme) - 1;
    while (from < end && *from != '/') // the host's name
        from++;
    char *path = memory_new(length + 1);
    while (from < end) {
        if (*from == '%' && end - from > 2 && hex_digit(from[1]) >= 0 && hex_digit(from[2]) >= 0) {
            path[used] = (char)(hex_digit(from[1]) << 4 | hex_digit(from[2]));
            from += 3;
        } else {
            path[used] = *from++;
        }
        if (path[used++] == '\0')
            break;
    }
    return or_nothing(path);
}
