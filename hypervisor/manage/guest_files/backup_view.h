// SPDX-License-Identifier: Apache-2.0
// Random access to the files of one backup, without restoring them. Every byte that a read returns
// has passed a checksum, and damage is recorded in the series. One caller at a time. A view lasts
// as long as its process, and so must the series.
#pragma once

#include "hypervisor/manage/backup/series.h"

struct backup_view {
    struct backup_file *files;
    size_t count;
    // `file` is an index, and the range lies within that file. Returns how many of its first bytes
    // were read, or 0 with one sentence in `why`, which was empty.
    size_t (*read)(struct backup_view *self, size_t file, uint64_t offset, uint8_t *bytes,
                   size_t length, struct text *why);
};

// Of a share, and of restic. NULL with one sentence in `why`.
struct backup_view *chain_view_open(struct series *series, size_t index, struct text *why);
struct backup_view *band_view_open(struct series *series, size_t index, struct text *why);
