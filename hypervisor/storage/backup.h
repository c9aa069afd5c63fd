// SPDX-License-Identifier: Apache-2.0
// A snapshot as a stream of sections: all of its files, or what has changed since an earlier one.
//
//   "backup"  which snapshot, a 0, since which one or nothing     a snapshot is "NAME INODE.BIRTH"
//             and optionally a 0 and the alias of that base, then a 0 and a job's JSON object
//   "file"    its size, 8 bytes, and name; and for it, any number of:
//   "data"    offset, 8 bytes, and what is there        "zeroes"   offset and length, 8 bytes each
//   "zstd"    as "data", with one compressed frame; only if all sections have version 2
//   "end"     optionally the index, a JSON array, and this section's length, 4 bytes
//
// A file's changes ascend, after a first "zeroes" for all of a file that has no base. The index
// has each file's "name", "size", "whole" (it has no base) and "at" (the offset of its section).
//
// On Linux before 6.6, releases up to 8e960478 wrote every BIRTH as 0. The alias is that form of a
// base which such a release has made, so that a chain continues across the upgrade (rule 74).
// Those releases ignore it.
//
// Functions return false with one sentence in the stream's `why`.
#pragma once

#include "hypervisor/link/section.h"
#include "hypervisor/vm/vm.h"

struct backup_contents;
struct paths;

enum { BACKUP_COMPRESSED_VERSION = 2, BACKUP_DATA_BYTES_MAX = 1 << 20 };

// `about` is the job's object, or NULL.
bool backup_write(const struct backup_contents *contents, bool compresses, const char *about,
                  struct section_stream *to);

// --- reading -------------------------------------------------------------------------------------

struct backup_input {
    struct section_stream stream;
    char *snapshot, *since;           // `since` is "" in a full backup
    char *alias;                      // of `since`, or ""
    struct json_object *about;        // or NULL
    uint8_t *expanded;                // of a "zstd" section
    bool ignores_birth;               // set by the caller: --ignore-time
    uint64_t done_bytes, total_bytes; // of the stream; the total is 0 unless it is a file
};

struct backup_file {
    char name[NAME_MAX + 1];
    uint64_t size;
};

struct backup_change {
    uint64_t offset, length; // within the file's size
    const uint8_t *data;     // NULL: zeroes. Valid until the next section is read.
};

// Reads the first section. `path` is "-" for standard input, and must outlive `input`. Close in any
// case.
bool backup_input_open(struct backup_input *input, const char *path, struct text *why);
void backup_input_close(struct backup_input *input);
// Whether `snapshot` is the base of this backup; "" is that of a full one.
bool backup_input_follows(const struct backup_input *input, const char *snapshot);
// To be added to an error: "", or what to do if `snapshot` may be the base all the same.
const char *backup_input_advice(const struct backup_input *input, const char *snapshot);
// Decodes the "file" section that was read last.
bool backup_input_file(struct backup_input *input, struct backup_file *file);
// Reads the next section. False with an empty `why`: it is no change, and the stream has it.
bool backup_input_change(struct backup_input *input, const struct backup_file *file,
                         struct backup_change *change);
// The same for the section that was read last.
bool backup_input_decode(struct backup_input *input, const struct backup_file *file,
                         struct backup_change *change);
// False with errno.
bool backup_change_apply(const struct backup_change *change, int file);

enum backup_mode {
    BACKUP_ATOMIC, // an increment is applied completely or not at all (backup_stage.h)
    // An increment overwrites its base. If that is cut off, the directory is no VM until the same
    // backup is unpacked again. One from a regular file is applied in spite of a first signal.
    BACKUP_IN_PLACE,
};

// Into `directory`, on any file system: a new one, or for an increment the one that holds its base
// and has never run. SIGINT, SIGTERM and SIGHUP remove a new one.
bool backup_unpack(struct backup_input *input, const char *directory, enum backup_mode mode,
                   struct paths *warnings);
