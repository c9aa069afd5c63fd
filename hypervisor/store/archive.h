// SPDX-License-Identifier: Apache-2.0
// All settings in one JSON file, which has passwords and keys: every record that is a setting, and
// each volume's default engine and CPU baseline. What returns false has put one sentence into
// `why`.
#pragma once

#include <stdbool.h>
#include <stddef.h>

struct text;

// Replaces the file atomically, with mode 0600. `*count` gets the number of settings.
bool archive_save(const char *path, size_t *count, struct text *why);

struct archive_restoring {
    bool replaces_users;               // also if they have been changed since
    bool accepts_foreign;              // another cluster has saved the file
    void (*say)(const char *sentence); // each setting that is changed, or left out
};

// Adds or replaces the file's settings, and removes none. The file is checked as a whole first, and
// what it replaces is kept in the home's .lunvm/store/before-restore.json.
bool archive_restore(const char *path, const struct archive_restoring *how, struct text *why);

enum archive_choice {
    ARCHIVE_OF_HOME, // the kinds that lie in the home
    ARCHIVE_ACTING,  // those that act outside
    ARCHIVE_ALL,
};

// Moves a volume's records into such a file, VOLUME/.lunvm/store/set-aside-TIME.json.
bool archive_set_aside(const char *mount, enum archive_choice choice, struct text *why);
