// SPDX-License-Identifier: Apache-2.0
// What the operation_*.c files share.
#pragma once

#include <dirent.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/stat.h>

#include "fs/files/live_inode.h"
#include "fs/files/look_ahead.h"
#include "fs/locks/lock_set.h"
#include "fs/locks/lock_types.h"
#include "fs/looks/look.h"
#include "fs/looks/look_inode.h"
#include "fs/operations/operation.h"
#include "fs/structures/directory.h"
#include "fs/structures/inode.h"
#include "fs/structures/transaction.h"

struct open_file;
struct open_inode;

enum { OPERATION_LINKS_MAX = INT32_MAX };

// An answer of a plan's second look: things have changed since the first, plan again.
enum { PLAN_CHANGED = 1 };

// A directory in which a name is looked for or changed: as live_inode_acquire, but -ENOENT if it is
// gone (a removed directory has no names), -ENOTDIR if it is none.
int operation_acquire_directory(struct inode *directory, struct lock_set *set,
                                struct volume *volume, uint64_t number, enum lock_mode mode);
// The same for one whose lock is held.
int operation_load_directory(struct inode *directory, struct volume *volume, uint64_t number);
// What the name stands for, as of now; takes LOCK_INODE of the directory for it. 0; -ENOENT.
int operation_look_up_name(struct volume *volume, uint64_t directory, const char *name,
                           struct directory_item *item);
// Under the locks of both, `planned` was found to name an inode that is none. PLAN_CHANGED if the
// name stands for something else by now; else the entry is damaged: -ERROR_CORRUPT_DIRECTORY,
// logged.
int operation_judge_dead_entry(struct inode *directory, const char *name,
                               const struct directory_item *planned);
// Times of a directory whose entries change.
void operation_touch_directory(const struct transaction *t, struct inode *directory);

// Whether an attribute of this name is an access control list.
bool operation_is_acl(const char *name);
// setxattr and removexattr (`value` NULL) of one: -EINVAL, -E2BIG, -EACCES, -EOPNOTSUPP.
int operation_set_acl(struct volume *volume, uint64_t inode, const char *name, const void *value,
                      size_t size, bool kills_sgid);

// Opens a regular file that may be open already; `*open` has a handle more. 0, -ESTALE, -EISDIR,
// -EINVAL for other types.
int operation_open_inode(struct volume *volume, uint64_t number, struct open_inode **open);
// Whether the range is to be written by the next, for a start: other nodes write the file, too, and
// the last write here was one in place.
bool operation_writes_together(const struct open_file *file, uint64_t offset, size_t length);
// Bytes written; 0 if it cannot be done in place, with nothing written that need not be written
// again; or an error.
ssize_t operation_write_together(struct open_file *file, uint64_t offset, const void *data,
                                 size_t length);
// Some of a long job on a regular file: `run` under LOCK_INODE EXCLUSIVE, which goes after it, so
// that whoever waits for the file gets his turn. `open` is NULL if it is not open here. 0; -EINVAL:
// no regular file; -EBUSY: the disk of a machine on another node; or what `run` answers.
typedef int operation_step(struct inode *inode, struct open_inode *open, void *context);
int operation_step_file(struct volume *volume, uint64_t number, operation_step *run, void *context);
// What processes of this node have changed in mappings of the file, and the kernel has not written
// back yet, is in the file after it. No lock is held. 0 or the volume's failure. Waits.
int operation_call_pages_in(struct volume *volume, uint64_t number);
// As operation_read, under LOCK_INODE, the inode loaded.
ssize_t operation_read_locked(struct open_file *file, struct inode *inode, uint64_t offset,
                              void *buffer, size_t length);

// Before a look into the directory, with no lock held: gets its next files if that is due
// (fs/files/look_ahead.h). Waits.
void operation_look_ahead(struct volume *volume, enum look_ahead_use use, uint64_t number);

// Whether a name of this file may be removed or replaced: 0, or -EBUSY, which is logged, while a
// node serves it as the disk of a VM (rule 12). LOCK_INODE is held. Waits.
int operation_check_removable(const struct inode *inode);

// As operation_open for reading, of a file that has no name and is not open on this node. The
// caller knows that no node has begun to free it. -ESTALE if it is no such file.
int operation_open_deleted(struct volume *volume, uint64_t number, uint64_t generation,
                           struct open_file **file);
