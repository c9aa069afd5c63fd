// SPDX-License-Identifier: Apache-2.0
// An empty file that exists only to be locked. Whoever may write its directory may open it for
// writing, also if root has created it, and nobody finds it with other permissions.
#pragma once

// 0, also if it exists, or -errno.
int lock_file_create(int directory, const char *name);
// As path_beneath_open, of the file `name` in `folder` below `directory`. It creates the file if
// need be. -ENOENT: the folder is missing.
int lock_file_open(int directory, const char *folder, const char *name, int flags);
