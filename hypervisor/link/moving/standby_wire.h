// SPDX-License-Identifier: Apache-2.0
// The versions of what a primary and its standby exchange. Both speak the lower one.
//
//   "standby": the timeout ─►   ◄─ "standby": its version; release 0.3.0 names none
//   "wire"                 ─►      only from version 2 on
//
// Version 2 has the disks' write caches in its checkpoints, heartbeats, and catching up.
#pragma once

#include "base/endian.h"

enum { STANDBY_WIRE_FIRST = 1, STANDBY_WIRE_CACHES = 2 };

enum {
    // After a break of the link, beyond the timeout: a new standby waits so long for the same host,
    STANDBY_RETURN_MS = 12000,
    STANDBY_CATCH_UP_MS = 60000, // and both hosts keep for so long what it needs to catch up
};

struct standby_wire {
    le64_t version;
    le64_t lost_standby; // whose memory it may begin with: the ID of that one's manifest, or 0
};
