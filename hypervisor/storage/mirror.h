// SPDX-License-Identifier: Apache-2.0
// A disk is copied while its guest writes to it, to any volume and format, in rounds: each clones
// the source, and copies what that clone does not share with the one before. The guest's path to
// its disk stays as it is, and knows nothing of this.
//
//   beside the source   .NAME.clone-1   .NAME.clone-2
//   beside the target   .NAME.partial   as clone 2 up to an offset, behind it as either of both
//
// Round and offset stand in an attribute of the partial file, written when the data before them is
// durable: whoever comes after a crash goes on there. A source that is on no lunfs volume has no
// clones. While it is served its change map says what a round copies, and all begins anew with
// another map; else it takes one round, which begins anew if its time of change is another.
//
// Most VMs have a disk0.raw, so moves of several can have the same partial file. Only the holder of
// its lock writes, renames or removes it, and a mark names the source that it is a copy of.
//
// On a volume that is too full for a clone, the last round reads the source itself, which is at
// rest by then. If that round is interrupted, all begins anew.
//
// What returns false has put one sentence into `why`.
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

struct copier;
struct persistent_id;

struct mirror {
    const char *source, *target; // absolute; their names say what format they have
    struct copier *copier;       // may be NULL
    struct text *why;
    uint64_t copied_bytes; // in the last round
    bool lacks_space;      // the last call has failed because the source could not be cloned
    bool is_foreign;       // the source
    bool needs_copy;       // a guest waits: fail if the copy of the earlier rounds was removed
    const char *changes;   // its change map; NULL: nobody serves it
    const char *job;       // its ID, which the target gets as a mark; may be NULL
};

// The partial file has what the source had at some moment during this call. If the target exists,
// the call fails, and neither copies nor clones anything.
bool mirror_catch_up(struct mirror *mirror);
// The same, of a source that nobody writes to any more; then the target is there.
bool mirror_complete(struct mirror *mirror);
// Whether a clone of that disk shows that a copy of it has begun, and has not ended. `target` is
// empty if the clone does not name it, as one of release 0.3.0.
bool mirror_is_unfinished(const char *source, char target[PATH_MAX]);
// Removes such a copy and the clones, unless its target is `kept`, which may be NULL.
void mirror_discard(const char *source, const char *kept);
// Removes a partial file without a mark, which no move continues and mirror_discard cannot know.
void mirror_remove_unmarked(const char *target);
// Removes all that stands beside source and target, except a partial file that is being written.
void mirror_clear(const struct mirror *mirror);
// The same, but waits some seconds for such a round to end. If it does not, nothing is removed.
bool mirror_abandon(const struct mirror *mirror);
// The ID of the partial file, which the target will have. 0 or -errno.
int mirror_identify_copy(const struct mirror *mirror, struct persistent_id *id);
// Whether the target has that job's mark: 1, 0 or -errno. And removing any such mark.
int mirror_is_result_of(const char *target, const char *job);
void mirror_unmark(const char *target);
