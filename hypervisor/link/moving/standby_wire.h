// SPDX-License-Identifier: Apache-2.0
// How a primary and its standby agree on the version of what they exchange. Release 0.4.0 was the
// first with 2, and a lower one is refused.
//
//   "standby": the timeout ─►   ◄─ "standby": its latest version
//   "wire"                 ─►
#pragma once

#include "base/endian.h"

// From STANDBY_AUDITS on, a standby also answers the checksums of memory_audit.h.
enum { STANDBY_WIRE = 2, STANDBY_AUDITS = 3 };

enum {
    // After a break of the link, beyond the timeout: a new standby waits so long for the same host,
    STANDBY_RETURN_MS = 12000,
    STANDBY_CATCH_UP_MS = 60000, // and both hosts keep for so long what it needs to catch up
};

struct standby_wire {
    le64_t version;
    le64_t lost_standby; // whose memory it may begin with: the ID of that one's manifest, or 0
};
