// SPDX-License-Identifier: Apache-2.0
// Choosing, keeping and moving the store's home (rule 104). Each of these can be killed at any
// point and repeated. What returns false has put one sentence into `why`.
#pragma once

#include <limits.h>
#include <stdbool.h>

struct sign;
struct store;
struct store_volume;
struct text;

// Chooses the home if there is none, makes every volume name it, and takes over the records that
// release 0.3.0 has put elsewhere. Every change does it, and so does the host's service.
// It writes only if there is something to do, and nothing on a copy. It can hang with a volume.
bool store_tend(struct text *why);

// Makes the volume at `mount` the home, and brings all records there, also those of a volume that
// names another store. Unless it `is_forced`, every host that has the present home must have it.
bool store_move(const char *mount, bool is_forced, struct text *why);
// Before a volume is given up: moves the home to `successor`, or with NULL to the best other
// volume, if it is the home. Fails if any of the cluster's settings stay on it, or might.
// `new_home` gets the mount point, or "" if the home has not moved.
bool store_leave(const char *mount, const char *successor, char new_home[PATH_MAX],
                 struct text *why);

// The usable volume with this mount point, which may be spelled in any way; or NULL.
struct store_volume *store_need_volume(const struct store *store, const char *mount,
                                       struct text *why);

// --- for this folder -----------------------------------------------------------------------------

// Replaces `*sign` with that of a new store.
void store_make_sign(struct sign *sign);
// The commit point of every change of the home: writes the store's sign there with this epoch.
bool store_claim(const struct store *store, const struct store_volume *home, struct sign *sign,
                 struct text *why);
// Writes the sign on a volume that is not the home.
bool store_sign_member(const struct store_volume *volume, const struct sign *of_store,
                       struct text *why);
