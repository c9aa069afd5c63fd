// SPDX-License-Identifier: Apache-2.0
// Seeded histories of three nodes in which one looks at what another is writing (rules 140 and
// 141). Each returns NULL, or a sentence that says what went wrong.
#pragma once

#include <stdint.h>

// Looks of every kind show what the writer sees, and leave it its lock. Changes by a third node,
// which take the lock, are seen at once.
const char *look_story_running_disk(uint64_t seed);
// A node loses the LUN with changes in its journal. Its directory and files can still be listed,
// also by a look that was already waiting, and no request for its locks remains. If the changes are
// not committed, the look waits.
const char *look_story_stalled_node(uint64_t seed);
// A stalled writer cannot answer from its cache. The look asks for the lock, so its wait is
// bounded.
const char *look_story_evicted_inode(uint64_t seed);
// Two nodes overwrite one file, and one loses the LUN. The other continues, and its time is seen.
const char *look_story_multi_writer(uint64_t seed);
