// SPDX-License-Identifier: Apache-2.0
// The volume's setting for I/O control: the latency above which exported disks are served by their
// shares (fs/export/export_shares.h).
//
// It is an extended attribute of the root directory, which releases without I/O control keep as it
// is. No node polls it, and none holds on to the root's lock for it:
//
//   node A   writes the attribute, commits ─► takes LOCK_SUPERBLOCK exclusively, releases it
//   node B   has that lock SHARED ─► callback ─► SHARED again ─► reads the attribute
//
// If A dies in between, its command has failed, and the others follow when it is repeated.
// All on the core.
#pragma once

#include <stdint.h>

struct io_control;
struct volume;

// `changed` gets the threshold after each read; 0: off. Never NULL.
struct io_control *io_control_new(struct volume *volume,
                                  void (*changed)(void *context, uint32_t threshold_ms),
                                  void *context);
// Waits for a read that is under way.
void io_control_free(struct io_control *control);
// Reads the setting in the background, now and whenever it may have changed. Until the first call
// nothing is read, so a node without exports pays nothing.
void io_control_follow(struct io_control *control);

// 0 or a negative error; -EBADMSG: the attribute is not a valid threshold. Waits.
int io_control_read(struct volume *volume, uint32_t *threshold_ms);
// `threshold_ms` is at most CONTROL_IO_THRESHOLD_MS_MAX. -EBUSY: the volume is frozen. Waits.
int io_control_write(struct volume *volume, uint32_t threshold_ms);
