// SPDX-License-Identifier: Apache-2.0
// The records that one volume has, whatever its part in the store. For this folder, and for a kind
// that stays on its volume. What returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/store/record.h"

// Adds the names that `names` lacks.
bool record_list_on(const char *volume, const struct record_kind *kind, struct paths *names,
                    struct text *why);
// Sets `*kind` to the first kind of setting that the volume has, or to NULL.
bool record_find_setting_on(const char *volume, const struct record_kind **kind, struct text *why);

bool record_check_name(const struct record_kind *kind, const char *name, struct text *why);
// Opens the record's folder, and loads nothing. Without `creates`, a missing folder stays closed.
bool record_open_on(struct record *record, const char *volume, const struct record_kind *kind,
                    const char *name, bool creates, struct text *why);
// Loads the value of an opened record. One that only holds the space has none.
bool record_reload(struct record *record, struct text *why);
// Both, without creating.
bool record_find_on(struct record *record, const char *volume, const struct record_kind *kind,
                    const char *name, struct text *why);
// As json_folder_lock, for the lock of a kind that has one.
int record_lock_folder(const struct json_folder *folder, const struct record_kind *kind, bool waits,
                       struct text *why);
// Removes its file and the spare.
bool record_unlink(const struct record *record, struct text *why);

// Of the record's own file, and of one of its kind's companions.
struct record_file record_own_file(const struct record *record);
struct record_file record_companion(const struct record *record, const char *companion);
// Whether two values with the same name are states of one record.
bool record_is_same(const struct record *one, const struct record *other);
