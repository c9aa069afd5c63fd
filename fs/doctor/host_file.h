// SPDX-License-Identifier: Apache-2.0
// Reading the host's small files: configuration and sysfs attributes.
#pragma once

#include <stdbool.h>
#include <stddef.h>

enum { HOST_FILE_BYTES_MAX = 10 << 20, HOST_ATTRIBUTE_BYTES = 256 };

// The content of a regular file, terminated, for the caller to free. `length` may be NULL. NULL
// with errno set: EFBIG above HOST_FILE_BYTES_MAX, EINVAL if it is not a regular file.
char *host_file_read(const char *path, size_t *length);
// The first line of DIRECTORY/NAME; false, and "", if it is missing or empty.
bool host_file_attribute(const char *directory, const char *name, char value[HOST_ATTRIBUTE_BYTES]);
// Whether any path matches the glob(7) pattern.
bool host_file_matches(const char *pattern);
// Whether systemd starts the unit at boot.
bool host_file_unit_is_enabled(const char *unit);
// Whether `path` is `directory` or below it, by their spelling.
bool host_file_is_below(const char *path, const char *directory);
