// SPDX-License-Identifier: Apache-2.0
// The one place where a privileged program opens a path that a user or an image has chosen.
// Every function that returns a negative error also leaves it in errno.
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <sys/stat.h>
#include <sys/types.h>

// --- paths that a user or an image has chosen ----------------------------------------------------

// Opens `path` below the directory descriptor, with open(2)'s flags and mode, closed on exec. Only
// a regular file is opened, or a directory if the flags have O_DIRECTORY. A descriptor, or:
//
//   -EXDEV   the path is absolute, or leaves the directory through ".."
//   -ELOOP   a part of it is a symbolic link
//   -ENXIO   it is a device, a FIFO, a socket, or a directory that was not asked for
//   -EMLINK  it is a hard link, in a user's directory, to a file that this user may not access so
//   -errno   of open(2)
int path_beneath_open(int directory, const char *path, int flags, mode_t mode);

// Removes the entry `name` of the directory with everything below it. Follows no symbolic link and
// enters no other mount. The immutable flag is cleared only below a directory called `unlocks`,
// which may be NULL. 0, also if there is no such entry, or -errno.
int path_beneath_remove_tree(int directory, const char *name, const char *unlocks);

// --- paths that the administrator has named ------------------------------------------------------

// Such a path may still lead through a user's directory. Root follows a user's symbolic link only
// to something that this user may access in the same way (base/host/path_owners.h); otherwise the
// error is -ENOLINK. `access` is R_OK, W_OK or both. All else is as above.

// An O_PATH descriptor of an object of any type.
int path_named_find(const char *path, int access);
// Opens the folder `below` the named folder `top`. With `creates`, missing parts are made with mode
// 0755. No symbolic link below `top` is followed. Negative with errno.
int path_named_open_folder(const char *top, const char *below, bool creates);
// As realpath(3): 0 or an error.
int path_named_resolve(const char *path, int access, char resolved[PATH_MAX]);
// The same for a descriptor of path_named_find.
int path_of_found(int found, char resolved[PATH_MAX]);
// As path_beneath_open. With O_CREAT or O_NOFOLLOW the last component is never a symbolic link.
int path_named_open(const char *path, int flags, mode_t mode);
// An O_PATH descriptor of the directory in which `path` is to be created, renamed or removed.
int path_named_parent(const char *path, char name[NAME_MAX + 1]);
// As unlink(2) and mkdir(2): 0 or an error.
int path_named_unlink(const char *path);
int path_named_mkdir(const char *path, mode_t mode);

// --- both ----------------------------------------------------------------------------------------

// Whether only root can change this file, or the entries of this directory.
bool path_is_root_only(const struct stat *status);

// The cause of such an error as a phrase for a message.
const char *path_beneath_error_text(int error);
