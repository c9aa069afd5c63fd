// SPDX-License-Identifier: Apache-2.0
// What a node remembers of its exports over the death of its lunfsd: a file for each in
// RUN_DIRECTORY, which is gone when the machine was restarted, as its virtual machines are.
#pragma once

#include <stdint.h>

#include "fs/export/export.h"
#include "fs/operations/operation.h"

struct json_object;

// Writes the file: 0 or -errno. One that was cut off in the middle is none.
int export_state_save(const uint8_t run_id[16], const struct export_options *options,
                      const struct disk_claim *claim);
// Removes it, and the receipts. `inode` is the export_key.
void export_state_remove(const uint8_t run_id[16], uint64_t inode);
// The disk's receipts (fs/files/receipts.h), as an earlier process left them, or none. 0 or -errno.
int export_state_map_receipts(const uint8_t run_id[16], uint64_t inode, struct receipts **receipts);
// They stay for the next process. NULL: nothing.
void export_state_unmap_receipts(struct receipts *receipts);
// The ring that lies behind them; NULL for NULL.
struct receipt_ring *export_state_ring_of(struct receipts *receipts);
// Calls `found` for each file of the volume, which may remove it; may wait.
void export_state_visit(const uint8_t run_id[16],
                        void (*found)(void *context, const struct export_options *options,
                                      const struct disk_claim *claim),
                        void *context);
// The inodes that a worker of this boot may own, now or when it is restarted: a JSON array, or NULL
// if that cannot be told.
struct json_object *export_state_list_inodes(const uint8_t run_id[16]);
