// SPDX-License-Identifier: Apache-2.0
// I/O shares of a disk, as lunfs and lunvm accept them.
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum { VALUE_SHARES_NORMAL = 1000, VALUE_SHARES_MAX = 1000000 };

#define VALUE_SHARES_CHOICES "low, normal, high or a number from 1 to 1000000"

// A number, or one of vSphere's levels in either letter case: low (500), normal (1000) or high
// (2000). Blanks around it are ignored. On failure `*shares` is unchanged.
bool value_parse_shares(const char *string, uint64_t *shares);
