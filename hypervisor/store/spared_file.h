// SPDX-License-Identifier: Apache-2.0
// A small record that can be replaced atomically also when its file system is full.
//
// It is padded with spaces, which its format must ignore, to 64 KiB or to twice its length or more.
// Beside it lies .NAME.spare of the same size. Without free space, the spare is overwritten in
// place, and the two exchange their names. That works any number of times while the content fits.
// A reader that is overtaken by two such changes may find the content damaged.
//
// The caller excludes other writers. `folder` is not O_PATH. Errors are as in draft.h.
#pragma once

#include <stdbool.h>

struct draft_content;

// As draft_replace. The first call needs free space.
int spared_file_replace(int folder, const char *name, const struct draft_content *content);
bool spared_file_has_spare(int folder, const char *name);
// One that is missing is no error.
int spared_file_remove_spare(int folder, const char *name);
