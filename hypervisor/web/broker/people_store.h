// SPDX-License-Identifier: Apache-2.0
// The cluster's users, their permissions and their second factors: one record of the store.
//
// Each node keeps a copy of what it has last read. A node that has a copy never takes a missing
// record for an empty one, because that would let disabled accounts in, and turn everybody's second
// factor off (rule 103).
#pragma once

#include "hypervisor/manage/settings/user_layout.h"
#include "hypervisor/store/record.h"
#include "hypervisor/web/broker/request.h"
#include "hypervisor/web/broker/state.h"

enum people_source {
    PEOPLE_CURRENT,
    PEOPLE_DELAYED,  // this node's copy, because the volume does not answer now
    PEOPLE_OUTDATED, // this node's copy, because the record is not to be had here
    PEOPLE_UNKNOWN,  // there is no copy either
};

struct people {
    struct json_object *stored;
    char id[PEOPLE_WORD_BYTES];
    uint64_t revision;
    struct layout_list users; // struct user
    bool totp_required;       // policy.h
    enum people_source source;
    char doubt[CALLER_DOUBT_BYTES]; // why it is not current, or this node's copy is not renewed
};

void people_release(struct people *people);
#define PEOPLE(name) __attribute__((cleanup(people_release))) struct people name = {.revision = 0}

static inline struct user *people_at(const struct people *people, size_t index)
{
    return (struct user *)people->users.items + index;
}

static inline struct grant *user_grant_at(const struct user *user, size_t index)
{
    return (struct grant *)user->permissions.items + index;
}

// By the exact name, also a deleted one; or NULL.
struct user *people_get(const struct people *people, const char *name);

// What a node that has a copy does if the record cannot be read within 2 s.
enum people_effort {
    PEOPLE_TAKE_COPY,
    PEOPLE_ASK_HOSTS, // takes a later copy from another host, in up to 4 s more (rule 110)
    PEOPLE_WAIT,      // up to 10 s, for a caller who can do nothing with the copy
};
void people_store_read(struct people *people, enum people_effort effort);
// The same without the copy and the time limit. False with a sentence in `why`, also if two
// volumes have different users.
bool people_store_read_now(struct people *people, struct text *why);

// The record, locked against all nodes.
struct people_store {
    struct record record;
    struct people people;
};

// Both return 0, or an HTTP status with a sentence in `why`. Close it in any case.
int people_store_open(struct people_store *store, struct text *why);
int people_store_commit(struct people_store *store, struct text *why);
void people_store_close(struct people_store *store);

// Takes the space that changes need on a full volume, if that has not been done, and puts the store
// in order (store_tend). Before the first change this makes a record of revision 0. False with
// the cause in `why`, which is empty before.
bool people_store_reserve(struct text *why);
