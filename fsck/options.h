// SPDX-License-Identifier: Apache-2.0
// The command line of fsck.lunfs.
#pragma once

#include "fs/check/check_options.h"

enum fsck_exit { // fsck(8)
    FSCK_EXIT_CLEAN = 0,
    FSCK_EXIT_CORRECTED = 1,
    FSCK_EXIT_UNCORRECTED = 4,
    FSCK_EXIT_OPERATIONAL = 8,
    FSCK_EXIT_USAGE = 16,
    FSCK_EXIT_CANCELLED = 32,
};

// -1: go on with `options`; else the status to exit with, all that is to be said has been printed.
int fsck_options_parse(int argc, char **argv, struct fsck_options *options);
