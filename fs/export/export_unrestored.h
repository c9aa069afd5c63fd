// SPDX-License-Identifier: Apache-2.0
// Exports of an earlier worker that this one could not restore. Their guests wait, so each is
// listed, and tried again unless its disk has gone to another owner.
#pragma once

#include <stdbool.h>
#include <sys/queue.h>

#include "base/runtime/environment.h"
#include "fs/export/export.h"
#include "fs/export/export_jobs.h"
#include "fs/structures/attributes.h"

struct export_unrestored {
    LIST_ENTRY(export_unrestored) link;
    struct export_options options;
    struct disk_claim claim;
    bool is_lost, is_being_tried;
    char why[512];
};

struct export_retries {
    struct environment_timer timer; // first
    struct exports *exports;
    export_restore_job *restore;
    LIST_HEAD(, export_unrestored) all;
    bool is_stopped;
};

void export_retries_init(struct export_retries *retries, struct exports *exports,
                         export_restore_job *restore);
// No further attempt begins.
void export_retries_stop(struct export_retries *retries);
void export_retries_deinit(struct export_retries *retries);

// An attempt has failed. True if it is the first, or had another result than the one before.
bool export_retries_note(struct export_retries *retries, const struct export_options *options,
                         const struct disk_claim *claim, bool is_lost, const char *why);
// The entry for that disk, at `socket` unless that is NULL; or NULL.
struct export_unrestored *export_retries_find(const struct export_retries *retries, uint64_t inode,
                                              const char *socket);
// The entry for that disk's block export with this link, or NULL.
struct export_unrestored *export_retries_find_link(const struct export_retries *retries,
                                                   uint64_t inode, const char *link);
// Whether the disk has an entry that is not lost.
bool export_retries_will_try(const struct export_retries *retries, uint64_t inode);
// Frees the entry, which may be NULL.
void export_retries_forget(struct export_unrestored *entry);
