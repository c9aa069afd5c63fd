// SPDX-License-Identifier: Apache-2.0
// Limits the rate of a NIC in both directions, with token buckets of the host's traffic control
// (tc-tbf(8)). Only what a device sends can be queued, so the guest's frames take a detour:
//
//   to the guest     bridge ─► bucket ─► tap device
//   from the guest   tap device ─► bucket of an IFB device ─► bridge
//
// The IFB device is named after the index of the tap device, and also marks that one as limited by
// lunvm. A tap device without it is left as the administrator has set it up.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct card_options;
struct text;

// 0 removes the limit, which is due before the tap device goes. Does nothing for a NIC without a
// tap device. False with one sentence in `why`.
bool nic_limit_set(const struct card_options *card, uint64_t bytes_per_s, struct text *why);
