// SPDX-License-Identifier: Apache-2.0
// Owners that have lately lacked blocks, on this node or another. Their files get no blocks ahead,
// and give up those that they have (rule 161). Nothing here waits, and `quota` may be NULL.
#pragma once

#include "fs/quota/quota_writer.h"
#include "fs/structures/quota_charge.h"

enum { QUOTA_SHORTAGES_MAX = 64 };

// The volume itself, which owns every file.
#define QUOTA_OWNER_ALL      ((struct quota_owner){QUOTA_KIND_COUNT, 0})
// The same after a request that was too large to be tried. Any user can make one, so files give up
// their blocks, but continue to get new ones.
#define QUOTA_OWNER_ALL_ONCE ((struct quota_owner){QUOTA_KIND_COUNT, 1})

// A kind of glimpse, after those of quota_watch.h. Its argument is quota_shortage_encode of an
// owner. The answer has no bytes, and comes when the node has given the blocks up.
enum { QUOTA_GLIMPSE_SHORTAGE = 0x110 };

struct quota_shortage {
    struct quota_owner owner;
    uint64_t until_ns;    // boot clock, as the next two; 0: unused
    uint64_t refused_ns;  // when this node last lacked blocks; 0: only another has
    uint64_t returned_ns; // when all nodes had last given them up at this node's request; 0: never
};

static inline uint64_t quota_shortage_encode(struct quota_owner owner)
{
    return (uint64_t)owner.kind << 32 | owner.id;
}

// False if it names no owner.
bool quota_shortage_decode(uint64_t code, struct quota_owner *owner);

// Begins or prolongs the owner's shortage, in place of the oldest if need be.
struct quota_shortage *quota_shortage_note(struct quota *quota, struct quota_owner owner);
// The same, because this node was refused blocks.
void quota_shortage_note_refusal(struct quota *quota, struct quota_owner owner);
// A copy of one of the QUOTA_SHORTAGES_MAX.
struct quota_shortage quota_shortage_get(const struct quota *quota, unsigned index);

bool quota_writer_is_of(const struct quota_writer *writer, struct quota_owner owner);
bool quota_writer_is_short(const struct quota *quota, const struct quota_writer *writer);
// False if quotas are off, or this node has an unlimited share of each of the file's owners.
bool quota_writer_may_have_limit(const struct quota *quota, const struct quota_writer *writer);
