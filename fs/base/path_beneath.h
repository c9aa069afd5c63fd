// SPDX-License-Identifier: Apache-2.0
// The one place where a privileged program opens a path that a user or an image has chosen.
#pragma once

#include <sys/types.h>

// Opens `path` below the directory descriptor, with open(2)'s flags and mode, closed on exec. Only
// a regular file is opened, or a directory if the flags have O_DIRECTORY. A descriptor, or:
//
//   -EXDEV   the path is absolute, or leaves the directory through ".."
//   -ELOOP   a part of it is a symbolic link
//   -ENXIO   it is a device, a FIFO, a socket, or a directory that was not asked for
//   -errno   of open(2)
int path_beneath_open(int directory, const char *path, int flags, mode_t mode);

// The cause of such an error as a phrase for a message.
const char *path_beneath_error_text(int error);
