// SPDX-License-Identifier: Apache-2.0
// The volume's entry in /etc/fstab.
#pragma once

#include <stdbool.h>
#include <stddef.h>

struct setup;
struct setup_volume;

#define FSTAB_PATH "/etc/fstab"

struct fstab_entry {
    char source[4096];
    char options[4096];
};

// Whether fstab mounts this very volume at `directory`: by its UUID, or by a line that
// setup_fstab_add wrote for it. A device name alone does not say which volume was meant.
bool setup_fstab_has_uuid(const struct setup_volume *volume, const char *directory);
// Fails if fstab has something else at `directory`, or this volume somewhere else.
bool setup_fstab_check(const struct setup_volume *volume, const char *directory);
// The options of the volume's entry without those that setup_fstab_add supplies; empty if none.
void setup_fstab_options(const struct setup_volume *volume, const char *directory, char *options,
                         size_t capacity);
// Appends an entry unless there is one, which is left as it is, with a warning for each of
// `options` that it lacks. Fills in the entry that now holds.
bool setup_fstab_add(struct setup *setup, const struct setup_volume *volume, const char *directory,
                     const char *options, struct fstab_entry *entry);
// Turns the entries of all cluster volumes into comments.
bool setup_fstab_disable_all(void);
