// SPDX-License-Identifier: Apache-2.0
// The library of a volume in a backup job. A backup is that of a VM's flat directory, so the job
// keeps a stand-in with clones of the library's files, which takes no space of its own:
//
//   VOLUME/.lunvm/libraries/JOB-ID/library/vm.json        no disks
//                                          library.json   "files": the path and mode of each
//                                          HASH.file
//
// It then has a series, increments and retention like any VM. What returns false has put one
// sentence into `why`.
#pragma once

#include "hypervisor/manage/backup/selection.h"

// Whether `directory` is, or was in a lost cluster, such a stand-in. If so and unless it is NULL,
// `library` gets the path of the library itself.
bool library_is_stand_in(const char *directory, char library[PATH_MAX]);

// Adds the job's stand-ins to `all`, and makes those that are missing. It removes those that the
// job no longer wants.
bool library_add_stand_ins(const struct job_settings *settings, struct candidates *all,
                           struct text *why);
// Before its snapshot. `skipped` gets the library's entries that are no files or directories.
bool library_update(const char *stand_in, struct paths *skipped, struct text *why);
bool library_remove_stand_ins(const char *job_id, struct text *why);

// Turns a directory into which a stand-in has been restored into the library that it stood for.
bool library_unpack(const char *directory, struct text *why);
