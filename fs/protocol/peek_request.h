// SPDX-License-Identifier: Apache-2.0
// Many small questions about the files below a directory, in one request. Through the kernel each
// would cost five to ten: for the parts of its path, and to open, read and close the file.
//
//   ioctl(directory, LUNFS_IOC_PEEK, &message);
//
// In:  questions, each a byte of peek_kind and three terminated strings: a subdirectory, the name
//      of a file in it (empty: the subdirectory itself), and an attribute's name. PEEK_END follows.
// Out: a peek_answer for each, followed by its `length` bytes and padded to 8.
//
// No permission is checked and no symbolic link followed, so it needs CAP_SYS_ADMIN. The daemon
// does not see what is mounted below the directory. Each answer is true at a moment of its own.
// Errors: EPERM; EINVAL for a bad question.
#pragma once

#include <stdint.h>
#include <sys/ioctl.h>

enum peek_kind {
    PEEK_END,
    PEEK_TYPE,      // only the type in `mode`; takes no lock of the file
    PEEK_STATUS,    // all that follow include it
    PEEK_CONTENT,   // of a regular file
    PEEK_ATTRIBUTE, // an extended attribute
    PEEK_LOCK,      // whether the last possible byte has an fcntl lock, on any node
    PEEK_OWNER,     // the uint32_t ID of the node whose export owns the disk; else no bytes
    // A uint64_t that changes when the file does, or the entries of a directory. While an export
    // owns a disk it stays the same, whatever the guest writes. Release 0.4.0 refuses this kind.
    PEEK_STAMP,
    PEEK_SPACE, // the uint64_t count of allocated bytes. Release 0.4.0 refuses this kind too
    PEEK_KINDS,
};

// With the headers of FUSE, a request fits into a page.
enum { PEEK_MESSAGE_BYTES = 4000, PEEK_QUESTIONS_MAX = 64 };

struct peek_message {
    _Alignas(8) char bytes[PEEK_MESSAGE_BYTES];
};

struct peek_answer {
    uint64_t inode, size;
    uint32_t mode, uid, gid, link_count;
    uint16_t error; // 0 or an errno. EFBIG: the bytes do not fit. ELOOP: a link is in the way
    uint16_t is_locked;
    uint32_t length;
    char bytes[];
};

static inline uint32_t peek_answer_bytes(const struct peek_answer *answer)
{
    return (uint32_t)sizeof(*answer) + (answer->length + 7) / 8 * 8;
}

#define LUNFS_IOC_PEEK _IOWR(0xec, 7, struct peek_message)
