// SPDX-License-Identifier: Apache-2.0
// Paths to a parent as images store them: UTF-16 with backslashes, or a file URL. Here they are
// UTF-8 with slashes; a drive letter or volume name in front is dropped, the path stays absolute.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { VHD_PATH_BYTES_MAX = 4096 };

// A new string, or NULL: it is empty, too long, not UTF-16 or holds a zero. `length` is in bytes.
char *vhd_path_from_utf16(const void *units, size_t length, bool is_big_endian);
// "file://localhost/a%20b" gives "/a b"; NULL as above.
char *vhd_path_from_url(const void *bytes, size_t length);

// The other way, "a/b.vhd" gives ".\a\b.vhd", "/a/b.vhd" "C:\a\b.vhd": readers want a drive there.
// Returns the bytes written, 0 if it does not fit or is no UTF-8. With `as_windows` false slashes
// stay and nothing is put in front.
size_t vhd_path_to_utf16(const char *path, bool as_windows, bool is_big_endian, void *units,
                         size_t capacity);
