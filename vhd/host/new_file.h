// SPDX-License-Identifier: Apache-2.0
// A new file that gets its name only when it is complete and durable. Until then it has no name
// (O_TMPFILE) or, on a file system without such files, the name "lunvhd-RANDOM.partial".
// `folder` is a directory descriptor, which may be O_PATH. Errors are -errno.
#pragma once

struct vhd_new_file {
    char temporary[32]; // its name in the folder, or empty
};

// Returns a descriptor, open for reading and writing, of an empty file with mode 0600.
int vhd_new_file_open(struct vhd_new_file *file, int folder);
// Makes the file durable, then its name. Never replaces a file: -EEXIST. After an error the file
// does not have the name.
int vhd_new_file_commit(struct vhd_new_file *file, int descriptor, int folder, const char *name);
// Removes the temporary name if there is one.
void vhd_new_file_abort(struct vhd_new_file *file, int folder);
