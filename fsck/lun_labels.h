// SPDX-License-Identifier: Apache-2.0
// Labels of the volume's further LUNs (docs/internals/volumes.md). Each stands there twice. With
// one copy left the other one follows from it; with none the LUN is known by what stands on it, if
// that is certain (fs/probe/lun_recognise.h). Labels are written again at the end, when the check
// has found the volume sound with these LUNs.
#pragma once

#include <stdio.h>

#include "base/runtime/environment.h"
#include "fs/probe/volume_file.h"
#include "fsck/options.h"

struct lun_labels {
    struct volume_file_finder finder; // first
    char first[PATH_MAX];             // the volume's first LUN
    uint32_t damaged_count;
    struct {
        char path[PATH_MAX];
        struct lun_label label;
    } damaged[FORMAT_FURTHER_LUNS_MAX];
};

// As volume_file_add_luns, also where labels are damaged: those are noted in `labels`, which
// is zeroed at first.
int lun_labels_add(struct lun_labels *labels, struct block_device *device, unsigned flags,
                   const struct geometry *geometry, bool is_decided, struct text *why);
// Writes them again, if the check, which ended with `status` (enum fsck_exit), left nothing wrong,
// and says so; with -n it only names them. What fsck.lunfs ends with.
int lun_labels_mend(const struct lun_labels *labels, const struct fsck_options *options,
                    struct environment *environment, FILE *out, int status);
