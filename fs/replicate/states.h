// SPDX-License-Identifier: Apache-2.0
// The states of a replicated directory: snapshots named replica-NUMBER-TIME-RANDOM. A name stands
// for the same content at both sites. The number orders them, so a wrong clock cannot. Lists are
// JSON arrays of names in byte order, which for states is oldest first.
#pragma once

#include <time.h>

#include "fs/protocol/promises/host_clocks.h"
#include "fs/replicate/replicated.h"

struct state_name {
    char bytes[64];
};

bool state_name_is_valid(const char *name);
// When the snapshot was begun, by the source's clock. `name` is valid.
time_t state_name_time(const char *name);
// A new name, which follows those of both lists.
struct state_name state_name_next(struct json_object *local, struct json_object *remote);
// PREFIX-TIME-RANDOM
struct state_name state_name_unique(const char *prefix);

// The entries that a snapshot of the directory would hold. NULL with the reason in `why`.
struct json_object *names_of(const struct tool_directory *directory, struct text *why);
// The same with the reserved names, which have no meaning in a tenant's tree.
struct json_object *names_of_tenant(const struct tool_directory *directory, struct text *why);
const char *names_at(struct json_object *names, size_t index);
// "" if there is none.
const char *names_last(struct json_object *names);
bool names_contain(struct json_object *names, const char *name);

// NULL with the reason in `replicated->why`.
struct json_object *states_list(const struct replicated *replicated);
// Runs `lunfs snapshot ACTION DIRECTORY NAME`, which has its own locks and recovery. A new state
// that lacks some claims of Kubernetes exists, although this fails.
bool states_run(const struct replicated *replicated, const char *action, const char *name);
// For how long a state that has arrived here stays after the next one (rule 126).
uint64_t states_least_age(struct json_object *record);
// Of a replica: deletes the states other than `spared` that neither the source's wish for `keep`
// older ones nor the least age keeps. Here and below, a deletion that fails is only a warning: the
// next transfer tries again. False if it cannot record a change of "retention_hold".
bool states_prune(struct replicated *replica, struct host_clocks *clocks, uint64_t keep,
                  const char *spared);
// Of a source: deletes all but `current`. Those up to the promoted one still have their least age.
void states_prune_sent(const struct replicated *source, const char *current);
// Makes all regular files below the directory immutable.
bool states_protect(const struct tool_directory *directory, struct text *why);
