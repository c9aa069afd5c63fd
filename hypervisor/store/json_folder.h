// SPDX-License-Identifier: Apache-2.0
// A directory of records (record_file.h) and lock files for commands, also outside the volumes.
// What returns false or a negative descriptor has put one sentence into `why`.
#pragma once

#include <limits.h>
#include <stdbool.h>

struct json_object;
struct paths;
struct text;

struct json_folder {
    int descriptor;      // -1: it is not open
    char path[PATH_MAX]; // for messages and for other programs
};

void json_folder_close(struct json_folder *folder);
#define JSON_FOLDER(name)                                                                          \
    __attribute__((cleanup(json_folder_close))) struct json_folder name = {.descriptor = -1}

// `name` is below `parent`. With `creates`, a missing one is made with mode 0700.
bool json_folder_open(struct json_folder *folder, const struct json_folder *parent,
                      const char *name, bool creates, struct text *why);
// VOLUME/.lunvm/BELOW, which only root may be able to change. Without `creates`, one that is
// missing stays closed, and is no error.
bool json_folder_open_private(struct json_folder *folder, const char *volume, const char *below,
                              bool creates, struct text *why);
// Reports errno for the file `name`, or with "" for the directory. Returns false.
bool json_folder_fail(const struct json_folder *folder, const char *name, struct text *why);
// Adds the names of all entries, sorted.
bool json_folder_list(const struct json_folder *folder, struct paths *names, struct text *why);

// An object that has only its version.
struct json_object *json_folder_new_value(void);
// Replaces `*value`, which is the caller's; with NULL if there is no such file.
bool json_folder_load(const struct json_folder *folder, const char *name,
                      struct json_object **value, struct text *why);
bool json_folder_save(const struct json_folder *folder, const char *name, struct json_object *value,
                      struct text *why);
// The same for a new name, in a directory where nothing may be renamed or removed.
bool json_folder_add(const struct json_folder *folder, const char *name, struct json_object *value,
                     struct text *why);
// Durably. A file that is missing is no error.
bool json_folder_remove(const struct json_folder *folder, const char *name, struct text *why);
// The same two for a file that must also be written when the volume is full (spared_file.h).
bool json_folder_save_spared(const struct json_folder *folder, const char *name,
                             struct json_object *value, struct text *why);
bool json_folder_remove_spared(const struct json_folder *folder, const char *name,
                               struct text *why);

// A descriptor that holds the lock. Unless it `waits`, -EAGAIN without a sentence if that is held.
int json_folder_lock(const struct json_folder *folder, const char *name, bool waits,
                     struct text *why);
bool json_folder_is_locked(const struct json_folder *folder, const char *name);
