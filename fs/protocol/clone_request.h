// SPDX-License-Identifier: Apache-2.0
// How a program asks for clones, of files that it has open on one mount: who may read the one and
// write the other is the kernel's to say, so it needs no privilege.
//
//   ioctl(from, LUNFS_IOC_CLONE_SOURCE, &token);    `from` is open to be read
//   ioctl(to, LUNFS_IOC_CLONE, &token);             `to` to be written: it has the content of
//   `from`
//                                                   as of one moment now, and no other
//
// Several at one moment: the group's name is the token of one of the sources.
//
//   ioctl(to, LUNFS_IOC_CLONE_PART, &{token, group});    for each target; nothing happens yet
//   ioctl(to, LUNFS_IOC_CLONE_GROUP, &group);            on any of them
//
// LUNFS_IOC_CLONE_ADD is like LUNFS_IOC_CLONE_PART, and the target also gets the access and
// modification time that its source has at that moment; the caller must own the target or be root.
// After either, both files may be closed, except the source that names the group and the target
// that will start it. E2BIG: the group has LUNFS_CLONE_FILES_MAX targets. ENFILE: all groups of the
// mount together have twice as many.
//
// Root may name the file that the group's newest target is going to replace. Quotas then refuse the
// group only for what it takes beyond such files, and are exceeded until those are deleted:
//
//   ioctl(to, LUNFS_IOC_CLONE_REPLACES, &inode_number);
//
// A caller with CAP_SYS_ADMIN can have a whole tree cloned, with its names and attributes as of
// that moment too. The target directory holds only the targets of the group, if one is named.
// EAGAIN: empty the target and ask again. ENOMEM: the tree is too large. Release 0.4.0 answers
// ENOTTY.
//
//   ioctl(directory, LUNFS_IOC_CLONE_TREE, &tree);
//
// The first clone of a large file reads its extent map once. A program that stops a guest for the
// clone has that done beforehand; it does nothing where maps cannot be shared:
//
//   ioctl(from, LUNFS_IOC_CLONE_PREPARE);
//
// A token is good until `from` is closed. Errors: EBADF (not open for that), EINVAL (no such token
// on this mount, or a target is a source), EPERM, ENOSPC, EDQUOT, EIO; ENOTTY where there are no
// clones.
#pragma once

#include <stdint.h>
#include <sys/ioctl.h>

// What a file takes: ioctl(file, LUNFS_IOC_USAGE, &usage), for whoever has it open.
struct lunfs_usage {
    uint64_t exclusive_bytes; // would be free without it
    uint64_t shared_bytes;    // other files have these blocks, too
};

enum { LUNFS_CLONE_FILES_MAX = 120000 };

struct lunfs_clone_part {
    uint64_t source, group; // tokens
};

// Nothing is left out (fs/protocol/copying/left_out.h), hard links are kept, and the target gets
// the attributes of the top directory.
enum { LUNFS_CLONE_VERBATIM = 1u << 0 };

struct lunfs_clone_tree {
    uint64_t target;           // a directory's inode number
    uint64_t group;            // a token, or 0
    uint64_t memory_bytes_max; // that the daemon may use for all such requests together
    uint64_t flags;
};

#define LUNFS_IOC_CLONE_SOURCE   _IOR(0xec, 1, uint64_t)
#define LUNFS_IOC_CLONE          _IOW(0xec, 2, uint64_t)
#define LUNFS_IOC_CLONE_PART     _IOW(0xec, 3, struct lunfs_clone_part)
#define LUNFS_IOC_CLONE_GROUP    _IOW(0xec, 4, uint64_t)
#define LUNFS_IOC_USAGE          _IOR(0xec, 5, struct lunfs_usage)
#define LUNFS_IOC_CLONE_ADD      _IOW(0xec, 6, struct lunfs_clone_part)
#define LUNFS_IOC_CLONE_PREPARE  _IO(0xec, 8)
#define LUNFS_IOC_CLONE_REPLACES _IOW(0xec, 10, uint64_t)
#define LUNFS_IOC_CLONE_TREE     _IOW(0xec, 11, struct lunfs_clone_tree)
