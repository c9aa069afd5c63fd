// SPDX-License-Identifier: Apache-2.0
// The store of the cluster's records, as this host finds it (docs/internals/store.md). Its home is
// one volume, which every volume names by its UUID (sign.h). Until the first change there is no
// sign, and the home is the volume that would be chosen.
//
// Nothing here writes. A volume that its daemon reports as unusable is not touched, but a LUN can
// hang for seconds before that. All of it needs root.
#pragma once

#include "hypervisor/store/sign.h"

struct record_kind;
struct text;

enum { STORE_WHY_BYTES = 3 * PATH_MAX, STORE_PROBLEM_BYTES = 1024 };

enum store_role {
    STORE_MEMBER,     // its records count; it may be the home
    STORE_FOREIGN,    // names another store; its records count, but are not taken over unasked
    STORE_COPY,       // of a volume, beside originals: its records do not count
    STORE_SUPERSEDED, // a home that was given up for lost: only its plans count
    STORE_UNUSABLE,
};

struct store_volume {
    char mount[PATH_MAX];
    char uuid[SIGN_UUID_BYTES];
    struct sign sign;
    enum store_role role;
    bool is_copy;         // with a UUID of its own
    bool is_on_other_lun; // a copy that still has its original's UUID, and so its role (rule 150)
    int problem_code;     // why it is unusable
    char problem[STORE_PROBLEM_BYTES];
};

struct store {
    struct store_volume *volumes; // all that are mounted: the home, then the others by name
    size_t count;
    struct store_volume *home; // NULL: out of reach
    struct sign sign;          // the latest; empty before the first change
    bool is_on_copy;           // the home is a copy
};

void store_close(struct store *store);
#define STORE(name) __attribute__((cleanup(store_close))) struct store name = {.count = 0}

// False with a sentence in `why` if the store is out of reach; the volumes are listed even so.
bool store_open(struct store *store, struct text *why);
// By its mount point or its UUID; NULL if it is not mounted.
struct store_volume *store_find_volume(const struct store *store, const char *name);
// Whether the volume's records of this kind count.
bool store_volume_counts(const struct store_volume *volume, const struct record_kind *kind);

// The member that suits best as the home, other than `except`; NULL if there is none.
struct store_volume *store_find_best(const struct store *store, const struct store_volume *except);
bool store_volume_is_signed(const struct store_volume *volume);
// A copy that may as well be in production: it is on another LUN, or has the settings of release
// 0.3.0.
bool store_volume_is_unadopted(const struct store_volume *volume);
// Whether it was the home when its sign was written.
bool store_volume_names_itself(const struct store_volume *volume);
// Also true if that cannot be read.
bool store_volume_has_settings(const struct store_volume *volume);
// Whether one is a copy of the other, or both of a third. Also true if a daemon does not answer.
bool store_volumes_are_related(const struct store_volume *one, const struct store_volume *other);
// Fails with its problem.
bool store_check_usable(const struct store_volume *volume, struct text *why);
bool store_check_all_usable(const struct store *store, struct text *why);

// What the volume's daemon says.
struct store_facts {
    char format_id[SIGN_UUID_BYTES]; // the same for a volume and its copies
    bool is_copy, is_local, is_read_only;
    struct paths hosts; // that have it mounted
};
void store_facts_release(struct store_facts *facts);
#define STORE_FACTS(name)                                                                          \
    __attribute__((cleanup(store_facts_release))) struct store_facts name = {.is_copy = false}
bool store_ask(const struct store_volume *volume, struct store_facts *facts);

// --- for health ----------------------------------------------------------------------------------

enum store_state {
    STORE_READY,
    STORE_NO_VOLUME,    // an error only on a host that should have one
    STORE_OUT_OF_REACH, // an error: nothing can be read or changed, and no job runs here
    STORE_UNADOPTED,    // an error: jobs that ran before the upgrade may have stopped
    STORE_ON_COPY,      // a warning: no job, alert or plan is carried out
    STORE_DIVIDED,      // a warning: all works, but a volume names another store
};

// Unless it is ready, `sentence` gets the cause, the remedy and an error code.
enum store_state store_condition(struct text *sentence);
enum store_state store_open_with_condition(struct store *store, struct text *sentence);
// Adds the sentence and the code for records that came with this copy.
void store_explain_copy(const char *mount, struct text *why);
