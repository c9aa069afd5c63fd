// SPDX-License-Identifier: Apache-2.0
// The LUN is blank before the test and after it. Only blocks that were read as zeroes or as test
// data are ever written, so even data that the search of a large LUN misses is not overwritten.
#pragma once

#include "fs/qualify/trial.h"

#define BLANK_HAS_TEST                                                                             \
    "other hosts are testing it (their --hosts must count this one), or a test was cut off. If "   \
    "none runs, use 'lunfs qualify --clean'"

// Looks for other programs' keys and signatures. On each path, it reads both ends of the LUN and
// all that the test writes. Sets trial->has_reservations. False: aborted, with what it has found.
bool blank_verify(struct trial *trial);
// Reads the rest, spread evenly, until all is read or `ms` are over.
bool blank_search(struct trial *trial, uint64_t ms);

// Zeroes all blocks with test data, the board last, and reads them back.
bool blank_restore(struct trial *trial, unsigned host_count);
// The same for this host's seat alone.
bool blank_restore_seat(struct trial *trial);
