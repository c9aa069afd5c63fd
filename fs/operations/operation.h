// SPDX-License-Identifier: Apache-2.0
// The operation entry: what front ends ask of a volume. Each function runs in a coroutine of the
// core, takes its locks, does its work in one transaction (or in rolling ones, if large) and lets
// go. Results are 0 (or a count) or a negative error; error_to_errno() gives the errno for it.
//
// Permission checks are the kernel's (default_permissions); what stays here are the rules that need
// the volume's state: sticky bits are checked by the kernel too, link and size limits here, and
// what is immutable or append-only (-EPERM).
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/types.h>

#include "fs/structures/attributes.h"

struct data_source;
struct pass_routes;
struct coroutine;
struct receipt_ring;
struct receipts;
struct volume;
struct open_file; // a handle: one per open(2)

// Which fields of `attributes.stat` operation_set_attributes changes.
enum {
    SET_MODE = 1u << 0,
    SET_UID = 1u << 1,
    SET_GID = 1u << 2,
    SET_SIZE = 1u << 3,
    SET_ATIME = 1u << 4,
    SET_MTIME = 1u << 5,
    SET_ATIME_NOW = 1u << 6,
    SET_MTIME_NOW = 1u << 7,
    SET_CTIME = 1u << 8,
    SET_KILL_SUID = 1u << 9, // drop setuid and setgid as a write or truncate does
    // The only change that a protected inode allows. -EOPNOTSUPP on volumes of older mkfs, and for
    // what is neither file nor directory.
    SET_PROTECTION = 1u << 10,
    // Also -EOPNOTSUPP on volumes of older mkfs; the second one for directories alone.
    SET_PROJECT = 1u << 11,      // -EINVAL for PROJECT_NONE
    SET_PROJECT_DOWN = 1u << 12, // hands_project_down
    // With SET_SIZE, by who serves the file as a disk image: it may get smaller, too.
    SET_SIZE_OF_IMAGE = 1u << 13,
    SET_KILL_SGID = 1u << 14,     // drop setgid even if the group may not execute
    SET_IN_TRUNCATION = 1u << 15, // no field: the kernel waits for it as for SET_SIZE
};

// What cannot be a project's number.
#define PROJECT_NONE UINT32_MAX

// Of operation_set_xattr, for an access list: the caller may not give the owning group away, so the
// set-group-id bit goes.
enum { SET_XATTR_KILL_SGID = 1 << 16 };

// --- names -----------------------------------------------------------------------------------

int operation_lookup(struct volume *volume, uint64_t parent, const char *name,
                     struct attributes *out);
// The DT_* of the entry, without the lock of its file.
int operation_lookup_type(struct volume *volume, uint64_t parent, const char *name);
int operation_get_attributes(struct volume *volume, uint64_t inode, struct attributes *out);
int operation_set_attributes(struct volume *volume, uint64_t inode, const struct attributes *wanted,
                             unsigned fields, struct attributes *out);
// Any file type but a directory's or symlink's special needs: mode carries the type. For a device
// node `rdev`. With `open_flags` >= 0 also opens (create + open in one step), `*file` is set.
int operation_create(struct volume *volume, uint64_t parent, const char *name, mode_t mode,
                     dev_t rdev, const struct credentials *who, int open_flags,
                     struct attributes *out, struct open_file **file);
// open(2)'s O_TMPFILE: a regular file without a name, open, gone with its last handle. Without
// O_EXCL among the flags operation_link may give it a name, on this node, once.
int operation_create_unnamed(struct volume *volume, uint64_t parent, mode_t mode,
                             const struct credentials *who, int open_flags, struct attributes *out,
                             struct open_file **file);
int operation_make_directory(struct volume *volume, uint64_t parent, const char *name, mode_t mode,
                             const struct credentials *who, struct attributes *out);
int operation_symlink(struct volume *volume, uint64_t parent, const char *name, const char *target,
                      const struct credentials *who, struct attributes *out);
// `target` has room for FORMAT_SYMLINK_BYTES_MAX + 1; terminated.
int operation_read_link(struct volume *volume, uint64_t inode, char *target);
// A directory that hands its project down takes in nothing of another: -EXDEV; so has rename.
int operation_link(struct volume *volume, uint64_t inode, uint64_t parent, const char *name,
                   struct attributes *out);
int operation_unlink(struct volume *volume, uint64_t parent, const char *name);
int operation_remove_directory(struct volume *volume, uint64_t parent, const char *name);
// flags: RENAME_NOREPLACE, RENAME_EXCHANGE (renameat2(2)); others -EINVAL.
int operation_rename(struct volume *volume, uint64_t parent, const char *name, uint64_t new_parent,
                     const char *new_name, unsigned flags);
// All files of the directory `from`, but no directories, come into that of `to`, in the place of
// those with the same names, in one transaction: all of them or none. 0; -E2BIG if there are more
// than OPERATION_REPLACE_MAX, or than the journal takes at once; -EMLINK if one file has two of the
// names; -EISDIR if one of them is a directory in `to`; as operation_rename. Waits.
enum { OPERATION_REPLACE_MAX = 64 };
int operation_replace_files(struct volume *volume, uint64_t from, uint64_t to);

// --- directories -----------------------------------------------------------------------------

struct directory_entry {
    uint64_t inode;
    uint64_t generation;
    uint8_t type;     // DT_*
    uint64_t cursor;  // resume behind this entry; stable while the entry exists
    const char *name; // terminated
};
enum directory_listing {
    LIST_NAMES,
    LIST_NAMES_AHEAD, // if looks follow, what they need is got ahead (fs/files/look_ahead.h)
};
// Entries behind `cursor` (0: from the start, "." and ".." first) until `emit` returns false (the
// entry it refused is not consumed).
int operation_read_directory(struct volume *volume, uint64_t inode, uint64_t cursor,
                             enum directory_listing kind,
                             bool (*emit)(void *context, const struct directory_entry *entry),
                             void *context);

// --- extended attributes ---------------------------------------------------------------------

// `size` 0 asks for the length. Flags of setxattr(2), and SET_XATTR_KILL_SGID. Lists of access
// (system.posix_acl_access, system.posix_acl_default) are checked (-EINVAL, -E2BIG; -EACCES for a
// default list of anything but a directory) and kept with the mode: each follows the other.
ssize_t operation_get_xattr(struct volume *volume, uint64_t inode, const char *name, void *value,
                            size_t size);
// The names in trusted. are for administrators alone.
ssize_t operation_list_xattr(struct volume *volume, uint64_t inode, bool with_trusted, char *names,
                             size_t size);
int operation_set_xattr(struct volume *volume, uint64_t inode, const char *name, const void *value,
                        size_t size, int flags);
int operation_remove_xattr(struct volume *volume, uint64_t inode, const char *name);

// --- files -----------------------------------------------------------------------------------

// O_TRUNC is honoured, O_CREAT and O_EXCL are not seen here (operation_create). -EBUSY for who
// wants to write to a machine's disk.
int operation_open(struct volume *volume, uint64_t inode, int flags, struct open_file **file);
// Frees an unlinked file when this was its last handle anywhere (rule 14).
int operation_release(struct volume *volume, struct open_file *file);

// The file is open in the kernel from now on; `is_cached`: it keeps what it reads through it. Its
// opener hears of it after this. And: it was closed, before operation_release. Both may wait.
void operation_note_opened(struct volume *volume, struct open_file *file, bool is_cached);
void operation_note_closed(struct volume *volume, struct open_file *file, bool is_cached);

// Before operation_note_closed of a writable file: if only readers keep it open, what was written
// goes into the journal now, as at the last close. After an error it is still in memory.
void operation_flush_for_last_writer(struct volume *volume, struct open_file *file);
// Makes all files durable that no writer has open, and leaves open files alone.
int operation_sync_closed_files(struct volume *volume);

struct trim_request {
    uint64_t offset, length; // on the volume, in bytes
    bool (*must_give_up)(void *context);
    void *context;
};
// Discards the free space of the groups that begin in the range, so that adjacent ranges cover each
// group once. A trim that is under way ends first. -EINVAL: the range is empty or outside; -EINTR.
int operation_trim(struct volume *volume, const struct trim_request *request, uint64_t *bytes);

// The slow paths of data: holes, unwritten extents, inline files, no lock held, partial blocks.
// Buffers are aligned for I/O and have room for whole blocks around the range; see fs/lanes/pass.h
// for the path that needs none of this. Return bytes, short only at the end of file (read) or on a
// full volume (write, unless the file's `writes_whole`).
ssize_t operation_read(struct volume *volume, struct open_file *file, uint64_t offset, void *buffer,
                       size_t length);
// All of a regular file that need not be open, into any buffer. Leaves its access time. Bytes;
// -EFBIG if it has more than `capacity`.
ssize_t operation_read_whole(struct volume *volume, uint64_t inode, void *buffer, size_t capacity);
// As operation_read, for pages that the kernel fills: on a mount that lends them it keeps them
// until they are called in from `node`, its name for the inode. If the file ends after `bytes` of
// them, `end` is called while the lock is still held. It may wait, and may be NULL.
typedef void fill_end(void *context, const struct attributes *file, size_t bytes);
ssize_t operation_fill(struct volume *volume, struct open_file *file, uint64_t node,
                       uint64_t offset, void *buffer, size_t length, fill_end *end, void *context);
// O_APPEND in the file's flags: `offset` is ignored and the end of file is taken under the lock.
ssize_t operation_write(struct volume *volume, struct open_file *file, uint64_t offset,
                        const void *buffer, size_t length);
// The same from a buffer that `source` fills on demand (fs/data/data_source.h).
ssize_t operation_write_from(struct volume *volume, struct open_file *file, uint64_t offset,
                             const void *buffer, struct data_source *source, size_t length);
// Tells `routes` of the hole at `offset`, if there is one. For a disk on the direct path.
void operation_route_hole(struct volume *volume, struct open_file *file, uint64_t offset,
                          struct pass_routes *routes);
// The kernel writes back pages that a process changed where they were mapped. They do not make the
// file longer: what lies behind its end is nobody's, and counts as written.
ssize_t operation_write_pages(struct volume *volume, struct open_file *file, uint64_t offset,
                              const void *buffer, size_t length);
// `to`, a regular file, becomes a clone of `from`, another one: it has its content and size as of
// one moment, in blocks that both own until one of them writes there (docs/internals/clones.md). 0;
// -EINVAL, -EPERM; after -ENOSPC, -EDQUOT and other errors `to` is empty.
int operation_clone(struct volume *volume, uint64_t from, struct open_file *to);
// The same for a range that begins with a block in both files, as far as `to` has no data there:
// bytes, 0 if it is to be copied.
ssize_t operation_clone_range(struct volume *volume, struct open_file *from, uint64_t from_offset,
                              struct open_file *to, uint64_t to_offset, uint64_t length);
// copy_file_range(2): whole blocks are cloned, the rest is read and written; the two ranges do not
// overlap. Bytes, short at the end of `from`, on a full volume, or because more was asked for than
// is done at once.
ssize_t operation_copy(struct volume *volume, struct open_file *from, uint64_t from_offset,
                       struct open_file *to, uint64_t to_offset, uint64_t length);
// mode: 0, FALLOC_FL_KEEP_SIZE, PUNCH_HOLE|KEEP_SIZE, ZERO_RANGE[|KEEP_SIZE]; others -EOPNOTSUPP.
int operation_allocate(struct volume *volume, struct open_file *file, int mode, uint64_t offset,
                       uint64_t length);
// Whether reading that inode now would move its time of access. Does not wait.
bool operation_is_access_due(struct volume *volume, const struct attributes *of);
// A directory or a symbolic link was read: its time of access moves if that is due, and if nobody
// else is at the inode. Waits.
void operation_note_access(struct volume *volume, uint64_t inode);
// whence: SEEK_HOLE, SEEK_DATA.
off_t operation_seek(struct volume *volume, struct open_file *file, off_t offset, int whence);
// All that this node acknowledged for the file (or the volume) is durable when it returns.
int operation_sync_file(struct volume *volume, struct open_file *file, bool data_only);
int operation_sync_volume(struct volume *volume);
// The same for a program that asked: -EIO, once, if acknowledged writes were given up (rule 152).
int operation_sync_and_report(struct volume *volume);
// What this node acknowledged for the file outlives this process, if no power cut: a machine whose
// disk it is goes on with the next one. Costs nothing if that is so already.
int operation_settle_file(struct volume *volume, struct open_file *file);
// The same by a commit. Unlike operation_sync_file, it leaves a write error for the next fsync.
int operation_commit_file(struct volume *volume, struct open_file *file);

struct claim_wish {
    struct disk_claim claim; // ours: node and export, not all 0; with `resumes` the generation, too
    bool resumes;            // of a process that has died: the claim must still be there
    bool is_forced;          // take it from whoever has it; not while it is served
    // Only the claim of this generation, once it is offered; 0: any. Who does not know what became
    // of such a wish repeats it, with the same `export_id`.
    uint64_t after;
    bool succeeds; // that claim need not be offered, only without a worker that serves it (rule 84)
    // Whether a node is out of the cluster, so that its claims have ended. NULL: never.
    bool (*is_gone)(void *context, uint32_t node_id);
    void *context;
    // Those of the process that has died, and ours until operation_end_claim; NULL: first writes
    // are settled by commits.
    struct receipts *receipts;
    struct receipt_ring *ring; // that belongs to them; NULL: the kernel does no first writes
};
// Makes the file this node's disk, until operation_end_claim: only `file` writes to it from now on.
// 0 with the generation in `wish`, the claim durable. -EBUSY: `wish->claim` says who has it.
// -ETXTBSY: it is open for writing here. -ESTALE: somebody else came `after`. Waits.
int operation_claim(struct volume *volume, struct open_file *file, struct claim_wish *wish);
// The file is about to be opened and claimed: the locks that this takes are requested, so that
// whoever has them gives way once, and for many files together. Does not wait, and promises
// nothing.
void operation_expect_claim(struct volume *volume, uint64_t inode);
// Raises the generation of this node's claim to `generation`, unless it is there already, while the
// disk is being served (rule 84). 0: that and all completed writes are durable. Needs no other node
// while the locks of operation_expect_renewal are cached. Waits.
int operation_renew_claim(struct volume *volume, struct open_file *file, uint64_t generation);
// Requests those locks if another node has taken them. Does not wait.
void operation_expect_renewal(struct volume *volume, uint64_t inode);
// The machine moves, or is saved (rule 29): the claim stays, so that nobody writes, and anybody may
// take it. Nothing more is written through `file`; operation_end_claim follows, which keeps it.
// Durable, with all that was written, when this returns 0. Waits.
int operation_offer_claim(struct volume *volume, struct open_file *file);
// Before operation_release; nothing if there is none. `keeps`: the claim stays in the inode, for
// the next process of this node. Waits.
int operation_end_claim(struct open_file *file, bool keeps);
int operation_get_claim(struct volume *volume, uint64_t inode, struct disk_claim *claim);

int operation_statfs(struct volume *volume, struct statvfs *out);
// The same as seen from a file or directory: below a directory that hands its project down, the
// limits of the project are the size, if it has any.
int operation_statfs_of(struct volume *volume, uint64_t inode, struct statvfs *out);
// After an operation's -ENOSPC or -EDQUOT: files that were deleted before are freed behind their
// unlink's back, and their space may be what was missing. True when there were some and it is free
// now: try again.
bool operation_reclaim(struct volume *volume);
// The same for an operation that is tried again as the space comes, so that it does not wait for
// the end of a large deletion (rule 134). It waits only for the deletions before its first failure.
//
//   struct reclaim reclaim = operation_reclaim_begin(volume);
//   while ((result = attempt()) == -ENOSPC && operation_reclaim_some(volume, &reclaim))
struct reclaim {
    uint64_t freed_count, attempt_ns; // when the last attempt began
    uint64_t added_count;             // at the first failure
    bool has_failed, is_over, has_returned_ahead;
};
struct reclaim operation_reclaim_begin(struct volume *volume);
// True if something was freed since the last attempt began, or open files had spare blocks or
// blocks allocated ahead to give back. Waits briefly for files whose open lock another node still
// caches.
bool operation_reclaim_some(struct volume *volume, struct reclaim *reclaim);
// Ends an operation that `coroutine` is in with -EINTR, if it waits for other nodes (its locks, a
// number, free space) and has changed nothing yet, or like write whole pieces: true if so. May be
// tried again.
bool operation_interrupt(struct volume *volume, const struct coroutine *coroutine);

// What the kernel may keep of an answer, as long as this node keeps LOCK_INODE.

// Whether the kernel may keep the inode's attributes, or the names in the directory, as an
// operation has just returned them: nothing was waited for since. If so they are called in from
// `node` (the kernel's name of the inode) before another node can change them.
bool operation_lend(struct volume *volume, uint64_t inode, uint64_t node, unsigned loans);
// This node changed the inode with no request that the kernel knows to change it: the kernel has
// dropped what it kept when this returns. Waits.
void operation_recall(struct volume *volume, uint64_t inode);

// Takes over what `slot`'s orphan list holds (after a recovery or at mount). The background then
// frees unlinked inodes that no node has open, ends truncations, and returns past blocks.
int operation_process_orphans(struct volume *volume, uint32_t slot);
// The same for the slots that no member has, except `skipped_slots` (a bit each; rule 135). Ends
// early once `*is_stopped` is set. Returns the slots at which it met an error.
uint64_t operation_adopt_orphans(struct volume *volume, uint64_t skipped_slots,
                                 const bool *is_stopped);

// One extent of a file.
struct extent_report {
    uint64_t file_offset, volume_offset, length; // bytes
    bool is_unwritten;
    bool is_shared; // perhaps: other files may have these blocks, too
};
int operation_list_extents(struct volume *volume, uint64_t inode,
                           void (*emit)(void *context, const struct extent_report *extent),
                           void *context);
// Where there is nothing left to do.
#define OPERATION_FILE_END FORMAT_FILE_BYTES_MAX
// Zeroes come to stand on the LUN where a regular file that is open has blocks and nothing was
// written yet, from `*offset` on: some MiB, then `*offset` is where to go on. Its content stays;
// first writes there are as fast as later ones from then on. 0; -EBADF if it is not open on this
// node; -EBUSY; or another error. Waits.
int operation_zero(struct volume *volume, uint64_t inode, uint64_t *offset);
