// SPDX-License-Identifier: Apache-2.0
// The settings that lie outside the store are saved as rows of the commands that list them, cut
// down to what the commands that set them take. A table of members says which those are.
#pragma once

#include <limits.h>
#include <stdbool.h>

#include "base/host/paths.h"
#include "base/json.h"

struct remarks;
struct text;

struct saved_member {
    const char *name; // NULL ends a table
    json_type type;
    const char *option, *unit;
    bool is_required;
};

// Every entry also has a "directory", and the "id" of that unless it goes by its path.
struct json_object *saved_entry_make(struct json_object *row, const char *id,
                                     const struct saved_member *members);
// `entries` may be NULL. False with a phrase in `problem`.
bool saved_entries_check(struct json_object *entries, const char *noun,
                         const struct saved_member *members, struct text *problem);
// In the members that `saved` has. `present` may be NULL.
bool saved_entry_is_same(struct json_object *saved, struct json_object *present,
                         const struct saved_member *members);
void saved_entry_add_options(struct json_object *entry, const struct saved_member *members,
                             struct paths *arguments);

// One setting that fails does not stop the others.
struct restoring {
    const struct remarks *remarks; // gets notes; may be NULL
    bool keeps_jobs;               // as in struct archive_restoring
    unsigned failed_count;
    char first_failure[PATH_MAX];
    struct paths warnings; // of the commands, each once
};

// Frees it. False with a phrase in `why` if a setting has failed.
bool restoring_end(struct restoring *restoring, struct text *why);

void restoring_say(const struct restoring *restoring, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
void restoring_warn(struct restoring *restoring, const char *warning);
void restoring_fail(struct restoring *restoring, const char *subject, const struct text *why);
// Where the VM with that ID, or without one the directory `last`, is now. Otherwise it has said why
// `subject` is left out.
bool restoring_locate(struct restoring *restoring, const char *saved_id, const char *last,
                      const char *subject, char directory[PATH_MAX]);
// Runs the command `words` with further arguments, which may be NULL. False with a sentence in
// `why`.
bool restoring_run(struct restoring *restoring, const char *const *words,
                   const struct paths *arguments, struct text *why);

bool saved_directory_is_vm(const char *directory);
