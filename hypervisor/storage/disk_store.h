// SPDX-License-Identifier: Apache-2.0
// New disk files in a VM's directory, with mode 0600. Each is named after `source`, a path, with
// the ending of its format and a number in front if that name is taken. All return 0 or a negative
// error, and the file's name in `name`. Images are ones of vhd/host/file_posix.h.
//
// A file has its name from the start, so `directory` must be the hidden one that
// machine_directory_make publishes only when the whole VM is complete.
#pragma once

#include <limits.h>

#include "vhd/vhd.h"

// An empty file, open and locked for writing.
int disk_store_create(const char *directory, const char *source, enum vhd_format format,
                      char name[PATH_MAX], struct vhd_file **file);
// Another descriptor of that file, without its locks; or an error.
int disk_store_reopen(const struct vhd_file *file);
// Makes the empty file `to` a durable clone. -EXDEV: the two are not on one volume.
int disk_store_clone(int from, int to);
// The image's file byte for byte, durably: a clone if it is on the same volume. Only a clone is
// consistent if the image `is_in_use`; without one that gives -EBUSY.
int disk_store_copy(const char *directory, const char *source, const struct vhd_image *image,
                    bool is_in_use, char name[PATH_MAX]);
// The disk that the image and its parents hold, as one new image, durably. On the same volume the
// data is shared where it is aligned.
int disk_store_rewrite(const char *directory, const char *source, struct vhd_image *image,
                       enum vhd_format format, char name[PATH_MAX], struct text *why);
