// SPDX-License-Identifier: Apache-2.0
// A record of the cluster, such as a place or a backup job, found by its kind (kinds.h) and its
// name. It lies in the store's home (store.h), or where release 0.3.0 has put it until it has been
// taken over. While the store is out of reach, every function fails: nothing is ever "not there"
// for that reason (rule 103).
//
//   RECORD(record);
//   struct pet pet = {0};
//   record_take(&record, &pet_records, "rex", false, why) &&
//       record_decode(&record, &pet_layout, &pet, why) && ... &&
//       record_store(&record, &pet_layout, &pet, why)
//
// All of it needs root. What returns false has put one sentence into `why`.
#pragma once

#include "fs/protocol/persistent_id.h"
#include "hypervisor/store/json_folder.h"
#include "hypervisor/store/kinds.h"
#include "hypervisor/store/layout.h"

struct store;

// For a name that a user gives, and for that of a record with a folder of its own.
enum { RECORD_NAME_BYTES = 33, RECORD_KEY_BYTES = 129 };

struct record {
    const struct record_kind *kind;
    char name[RECORD_KEY_BYTES];
    char volume[PATH_MAX];              // that has it, or would get it
    struct json_folder folder;          // of its file
    struct json_object *value;          // NULL: there is no such record
    int lock;                           // of record_take
    char store_id[PERSISTENT_ID_BYTES]; // empty before the store's first change
    bool is_on_copy;
    bool is_damaged; // it could not be loaded for that reason; record_save would replace it
};

void record_close(struct record *record);
#define RECORD(name)                                                                               \
    __attribute__((cleanup(record_close))) struct record name = {.folder.descriptor = -1,          \
                                                                 .lock = -1}

// The name of the record's file with this ending, or of a file beside it.
struct record_file {
    char name[RECORD_KEY_BYTES + 32];
};
struct record_file record_file(const struct record *record, const char *ending);

// Adds the names of all records, each once.
bool record_list(const struct record_kind *kind, struct paths *names, struct text *why);
// Succeeds without a value if there is certainly no such record. Never writes.
bool record_find(struct record *record, const struct record_kind *kind, const char *name,
                 struct text *why);
// The same for one of many, in a store that has been opened.
bool record_find_in(struct record *record, const struct store *store,
                    const struct record_kind *kind, const char *name, struct text *why);
// As record_find, but fails then.
bool record_load(struct record *record, const struct record_kind *kind, const char *name,
                 struct text *why);
// Loads it for a change, and keeps other changes out until record_close. A record that `is_new`
// must not exist, and has only its version.
bool record_take(struct record *record, const struct record_kind *kind, const char *name,
                 bool is_new, struct text *why);
// The same whether it exists or not; if not, it has no value.
bool record_take_any(struct record *record, const struct record_kind *kind, const char *name,
                     struct text *why);
bool record_save(const struct record *record, struct text *why);
// Also from any other volume that has it. Leaves its companions.
bool record_remove(const struct record *record, struct text *why);

// Replaces `*object`, which is zeroed or has been decoded, and needs layout_release. The record has
// a value.
bool record_decode(const struct record *record, const struct layout *layout, void *object,
                   struct text *why);
// Makes `*object` the record's value, and saves that.
bool record_store(struct record *record, const struct layout *layout, const void *object,
                  struct text *why);

// Before acting on a place or a site as the record says: fails if it came with a copy of a volume
// (rule 105).
bool record_check_original(const struct record *record, struct text *why);
