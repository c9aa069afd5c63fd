// SPDX-License-Identifier: Apache-2.0
// All settings in one JSON file, which has passwords and keys: every record that is a setting, and
// each volume's default engine and CPU baseline. What returns false has put one sentence into
// `why`.
#pragma once

#include <stdbool.h>
#include <stddef.h>

struct json_object;
struct record_kind;
struct text;

// The member for settings that lie outside the store, which a higher layer fills and restores.
#define ARCHIVE_OTHERS "others"

// Replaces the file atomically, with mode 0600. `*count` gets the number of settings.
bool archive_save(const char *path, struct json_object *others, size_t *count, struct text *why);
// What that file would have, which is the caller's, or NULL.
struct json_object *archive_collect(struct json_object *others, struct text *why);

// Both give a phrase in `problem` with false.
typedef bool archive_checker(const struct record_kind *kind, struct json_object *value,
                             struct text *problem);
bool archive_check(struct json_object *file, archive_checker *check_record, struct text *problem);

struct archive_restoring {
    bool replaces_users;               // also if they have been changed since
    bool accepts_foreign;              // another cluster has saved the file
    bool keeps_jobs;                   // present schedules and replication jobs stay as they are
    void (*say)(const char *sentence); // each setting that is changed, or left out
};

// Adds or replaces the settings of a file that has been checked, and removes none. The present ones
// and `present_others` are kept in the home's .lunvm/store/before-restore-TIME.json.
bool archive_restore(const char *path, struct json_object *file, struct json_object *present_others,
                     const struct archive_restoring *how, struct text *why);

enum archive_choice {
    ARCHIVE_OF_HOME, // the kinds that lie in the home
    ARCHIVE_ACTING,  // those that act outside
    ARCHIVE_ALL,
};

// Moves a volume's records into such a file, VOLUME/.lunvm/store/set-aside-TIME.json.
bool archive_set_aside(const char *mount, enum archive_choice choice, struct text *why);
