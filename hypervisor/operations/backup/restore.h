// SPDX-License-Identifier: Apache-2.0
// Makes a VM from backups, or only checks them. Damage that is found in a job's backup is recorded
// in its catalog. What was restored or verified is a note.
#pragma once

#include <stdbool.h>
#include <stddef.h>

struct remarks;
struct text;

// One stream: a full backup into a new directory, or an increment into the one with its base.
struct unpack_wish {
    const char *path; // "-" is standard input
    const char *directory;
    bool is_in_place;   // BACKUP_IN_PLACE
    bool ignores_birth; // as in struct backup_input
};
bool restore_unpack(const struct unpack_wish *wish, const struct remarks *remarks,
                    struct text *why);

// A full backup and its increments, in any order.
struct restore_files_wish {
    char *const *paths;
    size_t count;
    const char *name; // of the new VM; NULL only verifies
    bool salvages, ignores_birth;
};
bool restore_from_files(const struct restore_files_wish *wish, const struct remarks *remarks,
                        struct text *why);

// A backup of a job. `place` may also be the path of a share.
struct restore_catalog_wish {
    const char *place, *backup;
    const char *name; // of the new VM
    bool salvages;
    bool is_copy; // it gets another UUID and other MAC addresses
};
bool restore_from_catalog(const struct restore_catalog_wish *wish, const struct remarks *remarks,
                          struct text *why);
// Also stores the result in the catalog.
bool restore_verify_in_catalog(const char *place, const char *backup, const struct remarks *remarks,
                               struct text *why);
