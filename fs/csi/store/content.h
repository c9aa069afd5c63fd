// SPDX-License-Identifier: Apache-2.0
// What a claim holds: a disk, which may have a file system, or a directory with a project quota.
#pragma once

#include "fs/csi/store/claim.h"

// Fills the empty directory of a new claim, and writes its record. `source` may be NULL.
// A file system is made only here, before the claim has its name, so none is ever made over data.
bool csi_content_make(struct csi_claim *claim, const struct csi_claim *source, struct text *why);
// Fails while the volume's quotas are off, when a directory has no limit.
bool csi_content_check_quotas(const struct csi_volume *volume, struct text *why);
// Sets the quota of a project; 0 removes it.
bool csi_content_limit(const struct csi_volume *volume, uint32_t project, uint64_t bytes,
                       struct text *why);
// Fails while a host exports or owns its disk.
bool csi_content_check_unused(const struct csi_claim *claim, struct text *why);
