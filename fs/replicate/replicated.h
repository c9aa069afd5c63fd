// SPDX-License-Identifier: Apache-2.0
// A replicated directory, on either side, and what its volume records about it:
//
//   DIRECTORY/.snapshots/replica-*/      whole states
//   DIRECTORY/.snapshots/.incoming/      a state that is being received
//   MOUNT/.replication/HASH/record.json  role, job and status; replaced by rename
//   MOUNT/.replication/HASH/lock         held for every transfer and every change of the record
//   MOUNT/.replication/HASH/reserve      space that a promotion gets on a full volume
//   MOUNT/.replication/HASH/yield        asks a receiver to give up that lock
//
// HASH is that of the path. The record names its directory's ID (fs/trees/tool_locate.h), so it is
// found after a rename too, and never serves another directory that has taken the path.
// The record says where root sends data, so it is not in DIRECTORY, which a user may own.
// Functions that return false have put the reason into `why`.
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/json.h"
#include "fs/client/tool_target.h"
#include "fs/protocol/persistent_id.h"
#include "fs/trees/tool_claims.h"
#include "fs/trees/tool_tree.h"

#define REPLICATED_RECORDS  ".replication"
#define REPLICATED_INCOMING ".incoming"
#define REPLICATED_TREE     "tree"  // in it
#define REPLICATED_LINKS    "links" // beside that: its files with several names, by their entries

#define REPLICATED_CONTACT "trusted.lunfs.contact" // of a record's folder; see authority.h

#define ROLE_NONE      "none"
#define ROLE_PRIMARY   "primary"
#define ROLE_REPLICA   "replica"
#define ROLE_PROMOTING "promoting"
#define ROLE_DEMOTING  "demoting"
#define ROLE_COPY      "copy" // only shown: the record came with a copy of its volume (rule 79)

enum { REPLICATED_INTERVAL_S_MIN = 60, REPLICATED_INTERVAL_S_MAX = 366 * 86400 };
enum { REPLICATED_KEEP_MAX = 1000, REPLICATED_LOCK_WAIT_S = 30 };

// What a record is tied to.
struct replicated_home {
    char uuid[40];
    bool
        is_copy; // so that a record of an earlier release, which names no volume, is the original's
    bool is_unadopted; // so that all records are
};

struct replicated {
    char path[PATH_MAX]; // absolute, without symbolic links
    char key[40];
    struct persistent_id id;       // of the directory; "" if that is missing
    enum tool_claims_scope claims; // that the directory itself is
    struct tool_target volume;
    struct replicated_home home;
    struct tool_directory directory, snapshots, top, records, control; // fd -1: there is none
    struct json_object *record;                                        // never NULL once open
    int lock;
    struct text *why;
};

void replicated_init(struct replicated *replicated, struct text *why);
void replicated_deinit(struct replicated *replicated);
#define REPLICATED(variable, why)                                                                  \
    __attribute__((cleanup(replicated_deinit))) struct replicated variable;                        \
    replicated_init(&variable, why)

// Reads the record, without the lock, and changes nothing.
bool replicated_open(struct replicated *replicated, const char *path);
bool replicated_is_missing(const char *path);
// Only the record, of a directory that does not exist.
bool replicated_open_missing(struct replicated *replicated, const char *path);
// Only the record, which is one of replicated_list.
bool replicated_open_listed(struct replicated *replicated, const char *mount,
                            struct json_object *listed);
// False if the record has yet to be saved with its directory's path and ID.
bool replicated_is_settled(const struct replicated *replicated);
// Whether a listed record's path no longer leads to its directory.
bool replicated_is_astray(struct json_object *listed);
// Takes the lock, and reads the record again. If it waits, it asks a receiver to yield.
bool replicated_lock(struct replicated *replicated, unsigned timeout_s);
// The same without waiting. `*is_for_others`: it has failed only
// because another process has the lock, or because this node's mount is read-only.
bool replicated_try_lock(struct replicated *replicated, bool *is_for_others);
bool replicated_holds_lock(const struct replicated *replicated);
bool replicated_should_yield(const struct replicated *replicated);
// Makes the record durable. Needs the lock.
bool replicated_save(struct replicated *replicated);
// Makes the reserve at least so large, as far as there is space; 0 frees it. Needs the lock.
void replicated_reserve(const struct replicated *replicated, uint64_t bytes);
// Removes the record. Needs the lock.
bool replicated_forget(struct replicated *replicated);

const char *replicated_role(const struct replicated *replicated);
bool replicated_is(const struct replicated *replicated, const char *role);
// Whether its states are snapshots of the claims of Kubernetes (fs/trees/tool_claims.h).
bool replicated_has_claims(const struct replicated *replicated);
// Whether the record was made on another volume, of which this one is a copy.
bool replicated_is_copied(struct json_object *record);
// False for such a record: it may neither send nor receive.
bool replicated_check_own(const struct replicated *replicated);
// Sets a member of the record; NULL removes it.
void replicated_set(struct replicated *replicated, const char *name, const char *text);
// "PATH: the formatted text". Returns false.
bool replicated_refuse(const struct replicated *replicated, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

// Empty if it has none, and "unreadable" after an error.
struct replicated_contact {
    char bytes[64];
};
struct replicated_contact replicated_contact(const struct tool_directory *control);

// The records of a volume as an array, each with its "directory", "key" and "contact". NULL if they
// cannot be read.
struct json_object *replicated_list(const char *mount, struct text *why);
