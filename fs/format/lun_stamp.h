// SPDX-License-Identifier: Apache-2.0
// A counter on each LUN of a volume, which tells a LUN from a snapshot of it (rule 79).
//
// While the volume is mounted, one node raises it on the further LUNs and then on the first. LUNs
// that belong together therefore differ by at most one, and a snapshot falls behind:
//
//   first LUN    7   7   8   8   9
//   second LUN   7   8   8   9   9
//   its snapshot         8   8   8   refused
//
// The first LUN's stamp lists the LUNs that carry one. Earlier releases neither write nor read
// them.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/format/format.h"
#include "fs/format/lun_label.h"

struct lun_stamp {
    struct lun_label label; // lun_id 0: the first LUN
    uint64_t counter;
    uint64_t former_id; // of a further LUN, before `lunfs uuid --new`; else 0
    // Of the first LUN:
    bool is_copy; // the volume got its UUID from `lunfs uuid --new`
    uint32_t covered_count;
    uint64_t covered_ids[FORMAT_FURTHER_LUNS_MAX];
};

// These take a descriptor of the LUN, block, and return 0 or -errno.
// A LUN without a stamp of that volume gives one that is zero but for the format id.
int lun_stamp_read(int descriptor, const uint8_t format_id[16], struct lun_stamp *stamp);
// Durable when it returns.
int lun_stamp_write(int descriptor, const struct lun_stamp *stamp);
// 0 if `further`, which has `label`, is from the same moment as `first`, or if that cannot be told;
// -ESTALE if it is not.
int lun_stamp_compare(int first, int further, const struct lun_label *label);
// Declares that the LUNs which are found now belong together. The volume must not be mounted.
int lun_stamp_accept(int first, const uint8_t format_id[16]);
