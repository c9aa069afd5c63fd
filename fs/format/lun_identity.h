// SPDX-License-Identifier: Apache-2.0
// Which LUN a volume belongs on (rule 150). With FEATURE_COMPAT_LUN_IDENTITY, the superblock's
// `device_id` has hashes of the names by which hosts know the first LUN, the latest first. There
// are several because a name can differ between transports and kernels. Pure functions.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct geometry;

// Never 0. `name` may be empty: a LUN without a name is another than one that has a name.
uint32_t lun_identity_of(const char *name);
bool lun_identity_is_recorded(const struct geometry *geometry);
bool lun_identity_is_listed(const struct geometry *geometry, uint32_t identity);
// The oldest makes way.
void lun_identity_add(struct geometry *geometry, uint32_t identity);
// The next mount then takes its LUN for the volume's own.
void lun_identity_forget(struct geometry *geometry);
