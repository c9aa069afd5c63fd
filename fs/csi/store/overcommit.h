// SPDX-License-Identifier: Apache-2.0
// The limit that a class can set on the sizes of all claims of a volume together.
#pragma once

#include "fs/csi/store/claim.h"

// How many bytes further claims may have, if all may have `percent` of the open volume's size.
bool csi_overcommit_room(struct csi_volume *volume, uint32_t percent, uint64_t *bytes,
                         struct text *why);
// Whether the claim may grow to the size of its record from `old_bytes`, which is 0 for a new one.
// Other claims with a ratio wait until this call has ended. Fails with RESOURCE_EXHAUSTED.
bool csi_overcommit_check(const struct csi_claim *claim, uint64_t old_bytes, struct text *why);
