// SPDX-License-Identifier: Apache-2.0
#include "vhd/edit/link_path.h"

#include <string.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "vhd/edit/create_private.h"
#include "vhd/format/parent_path.h"

enum { PREFIX_UNITS_MAX = 4 }; // what an image puts before a path, or before its drive

static bool has_control_character(const char *path)
{
    for (; *path != '\0'; path++) {
        if ((unsigned char)*path < ' ')
            return true;
    }
    return false;
}

// `units` has room for the whole path.
static bool fits_vhd(const char *path, uint8_t *units)
{
    const char *slash = strrchr(path, '/'), *name = slash == NULL ? path : slash + 1;
    size_t name_bytes_max = sizeof((struct vhd_header_disk){0}.parent_name) - 2;
    return vhd_path_to_utf16(path, true, false, units, VHD_NEW_LOCATOR_BYTES) != 0 &&
           vhd_path_to_utf16(name, false, true, units, name_bytes_max) != 0;
}

const char *vhd_link_path_problem(enum vhd_format format, const char *path)
{
    size_t capacity = 2 * (strlen(path) + PREFIX_UNITS_MAX);
    CLEANUP_FREE uint8_t *units = memory_new(capacity);
    if (strchr(path, '\\') != NULL)
        return "contains a backslash";
    if (has_control_character(path))
        return "contains a control character, such as a tab or newline";
    size_t length = vhd_path_to_utf16(path, true, false, units, capacity);
    if (length / 2 + PREFIX_UNITS_MAX > VHD_PATH_BYTES_MAX)
        return "is too long";
    CLEANUP_FREE char *read_back = vhd_path_from_utf16(units, length, false);
    if (read_back == NULL || strcmp(read_back, path) != 0)
        return "is not valid UTF-8";
    return format == VHD_FORMAT_VHD && !fits_vhd(path, units) ? "is too long for a VHD" : NULL;
}
