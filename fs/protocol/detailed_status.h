// SPDX-License-Identifier: Apache-2.0
// With this variable in its environment, lunfs exits with one of these instead of 1 if the daemon's
// last answer was such a refusal. A calling program then need not read the message.
#pragma once

#define DETAILED_STATUS_VARIABLE "LUNFS_DETAILED_STATUS"

enum {
    DETAILED_STATUS_UNFINISHED = 10, // no result in time; the operation continues
    DETAILED_STATUS_BUSY = 11,       // any other EBUSY, such as for a disk that another node owns
    DETAILED_STATUS_NO_SPACE = 12,   // `lunfs clone` of a file: the volume or a quota is full
};
