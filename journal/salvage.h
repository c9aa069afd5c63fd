// SPDX-License-Identifier: Apache-2.0
// What a repair can take from a log that journal_scan refuses, because one block of a record's
// header is unreadable (rule 133).
//
// If a later record follows, the lost one was committed, and its images are the blocks in between,
// each of which says what it is. Otherwise the log is taken to end before it. Either way its retire
// and revoke entries are unknown, so an image may be dead, and its block may hold a file's data by
// now. The images must therefore not be replayed. One may be used only for a block that metadata
// points to, and whose place has no newer version.
#pragma once

#include "journal/journal.h"

struct journal_salvage {
    // The caller's: where a block says that it belongs. The bytes may be anything.
    uint64_t (*address_of)(const uint8_t *block);
    struct journal_scan scan;
    bool is_complete;          // it has the images of all committed records
    uint64_t read_version_max; // of the records that were read; what is left out is newer
};

// As journal_scan for one journal. -ERROR_JOURNAL_RECORD if anything else is damaged too.
int journal_salvage(const struct journal_config *config, struct journal_salvage *salvage);
