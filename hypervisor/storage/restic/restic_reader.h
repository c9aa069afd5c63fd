// SPDX-License-Identifier: Apache-2.0
// Reads one backup of bands.h through `restic mount`, which checks every byte, gives any band
// without the others, and goes on after a damaged one. It takes no lock, so the repository may be
// read-only.
//
// A read that fails is repeated by a new restic, which has a new connection and index, and no
// cache:
//
//   fails ─► new restic ─► fails ─► new restic ─► fails: damage, if neither has met an outage
//
// An outage that lasts a minute ends the read with CODE_PLACE, and is no damage (rule 119).
#pragma once

#include "hypervisor/storage/restic/private_mount.h"
#include "hypervisor/storage/restic/restic.h"
#include "hypervisor/storage/restoring/backup_target.h"

// The caller sets the first member, and zeroes the others.
struct restic_reader {
    const struct restic *restic;
    struct private_mount mount;
    char path[2 * PRIVATE_MOUNT_BYTES]; // of the backup in the mount
    struct json_object *manifest;
    bool has_found_damage;
    struct paths damaged; // the bands in which restic_reader_read has found it
};

// Unless it `uses_cache`, also the index and the directories come from the repository. False with
// one sentence in `why`; close it in any case.
bool restic_reader_open(struct restic_reader *reader, const char *restic_id, bool uses_cache,
                        struct text *why);
// After that has failed: true if the target salvages, and a damaged manifest has been rebuilt.
bool restic_reader_salvage_manifest(struct restic_reader *reader, struct backup_target *target);
void restic_reader_close(struct restic_reader *reader);
#define CLEANUP_READER __attribute__((cleanup(restic_reader_close)))

// One thread at a time, which lives as long as the reader. The range lies in one band that the
// manifest lists, or in a small file. Returns how many of its first bytes were read; if none, with
// one sentence in `why`.
size_t restic_reader_read(struct restic_reader *reader, const struct backup_file *file,
                          uint64_t offset, void *bytes, size_t length, struct text *why);
// Gives the target what `manifest` lists, which is the reader's or a part of it, and ends the
// backup there. False with one sentence in the target's `why`.
bool restic_reader_restore(struct restic_reader *reader, struct json_object *manifest,
                           struct backup_target *target);
