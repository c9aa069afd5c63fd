// SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only
// The interface of the kernel module lunfs_direct (docs/internals/direct-path.md). A loaded module
// outlives upgrades of the daemon, so a command never changes: a new meaning gets a new number.
// Sectors have 512 bytes. Each command returns 0 or an error.
#pragma once

#include <linux/ioctl.h>
#include <linux/types.h>

#define DIRECT_NAME         "lunfs-direct"
#define DIRECT_CONTROL_PATH "/dev/" DIRECT_NAME
#define DIRECT_IOCTL_TYPE   0xdf
// Raised with each release that changes the module. That of 0.3.0 states none, and is refused.
#define DIRECT_VERSION      2

// A read of this device never waits. After a sync(2) it gives the header of a FUSE_SYNCFS, and the
// header of a reply ends that call and all earlier ones. Asking for the type loads the module.
#define DIRECT_SYNC_NAME "lunfs-sync"
#define DIRECT_SYNC_PATH "/dev/" DIRECT_SYNC_NAME
#define DIRECT_SYNC_TYPE "lunfs_sync"

enum {
    DIRECT_TAGS = 128,
    DIRECT_REQUEST_SECTORS_MAX = 2048, // of a read or a write
    DIRECT_BATCH_MAX = 64,             // of requests and of routes
    DIRECT_LUNS_MAX = 32,
    DIRECT_CLOSED_FLAGS = 3,
    DIRECT_BOUNDS = 16,
};

// --- devices; these need CAP_SYS_ADMIN -----------------------------------------------------------

enum { DIRECT_READ_ONLY = 1, DIRECT_STARTED = 2, DIRECT_ATTACHED = 4 };

// Each command but DIRECT_ADD fails with ENODEV unless number and label match; DIRECT_FIND with
// label 0 needs only the number. All of them return the device's present state.
struct direct_device {
    __u64 label;
    __u64 sectors;
    __u32 number;
    __u32 flags;
};

#define DIRECT_ADD    _IOWR(DIRECT_IOCTL_TYPE, 0x00, struct direct_device)
#define DIRECT_FIND   _IOWR(DIRECT_IOCTL_TYPE, 0x01, struct direct_device)
#define DIRECT_START  _IOWR(DIRECT_IOCTL_TYPE, 0x02, struct direct_device) // creates /dev/lunfsN
#define DIRECT_RESIZE _IOWR(DIRECT_IOCTL_TYPE, 0x03, struct direct_device)
// Fails all requests that no session has fetched, now and later.
#define DIRECT_REMOVE _IOWR(DIRECT_IOCTL_TYPE, 0x04, struct direct_device)

// How often the device is open: by programs, mounts and other devices. ENODEV: there is none.
struct direct_use {
    __u32 number, open_count;
};

#define DIRECT_COUNT_USERS _IOWR(DIRECT_IOCTL_TYPE, 0x05, struct direct_use)

// --- a session: one descriptor that serves one device --------------------------------------------
//
// Closing it removes all routes, waits for their transfers, and queues the fetched requests again.
// Without a session, requests wait. The descriptor is readable while DIRECT_FETCH has news.

enum { DIRECT_SESSION_COMMANDS = 0x10 }; // the first of 32 numbers

// A transfer starts only while CLOCK_BOOTTIME is below the __u64 at `lease_address`, and the bytes
// at all `closed_addresses` are 0. The same must hold when a read ends. All lie in one page.
struct direct_attachment {
    __u32 number, unused;
    __u64 now_ns; // by the caller's CLOCK_BOOTTIME, which must not be ahead of the kernel's
    __u64 lease_address;
    __u64 closed_addresses[DIRECT_CLOSED_FLAGS];
    __u64 bounds_ns[DIRECT_BOUNDS]; // of the buckets of struct direct_count, ascending
};

enum { DIRECT_READ, DIRECT_WRITE, DIRECT_FLUSH, DIRECT_DISCARD, DIRECT_ZERO };
enum {
    DIRECT_NO_UNMAP = 1,
    DIRECT_NO_ROUTE = 2,
    // A write from a cache or a file system, which would lose it after an error.
    DIRECT_CACHED = 4,
    DIRECT_OTHER_WRITER = 8,   // see struct direct_settings
    DIRECT_ROUTE_FOLLOWS = 16, // with DIRECT_NO_ROUTE: one begins within the next MiB
    DIRECT_UNLOCKED = 32,      // see DIRECT_CHECK_READERS
};

// It may stand for several adjacent requests of the device.
struct direct_request {
    __u64 sector;
    __u32 sectors;
    __u16 tag;
    __u8 operation, flags;
};

enum {
    DIRECT_ACTIVE = 1,  // a transfer has ended since the last DIRECT_COLLECT; reported once
    DIRECT_DRAINED = 2, // after DIRECT_RECALL, none is in flight; reported until DIRECT_RELEASE
    DIRECT_PASSED = 4,  // the transfers from before DIRECT_BARRIER have ended; reported once
    DIRECT_SENT = 8,    // DIRECT_REAP has results
};

struct direct_news {
    __u32 events, count;
    struct direct_request requests[DIRECT_BATCH_MAX];
};

struct direct_answer {
    __u64 address; // for DIRECT_COPY: the request's data goes there, or comes from there
    __u32 tag;
    __s32 error; // for DIRECT_ANSWER: 0 or -errno
};

enum { DIRECT_WRITABLE_UNFORCED = 2 }; // by all writes but forced ones

struct direct_route {
    __u64 sector, sectors, lun_sector;
    __s32 descriptor;  // of the LUN. The module keeps that open file until DIRECT_RELEASE
    __u32 is_writable; // 0, 1 or DIRECT_WRITABLE_UNFORCED
};

// They replace what was there. Stops at the first route after the first that exists already.
struct direct_routes {
    __u32 count, unused;
    struct direct_route each[DIRECT_BATCH_MAX];
};

struct direct_range {
    __u64 sector, sectors;
};

// Of the transfers that have succeeded.
struct direct_count {
    __u64 bytes, sum_ns;
    __u64 buckets[DIRECT_BOUNDS + 1];
    __u64 last_ns; // CLOCK_BOOTTIME at the end of the last one
};

// What has ended on one LUN since the last call. ENOENT: `index` is beyond the LUNs in use.
struct direct_counts {
    __u32 index;
    __s32 descriptor;          // as the first route to the LUN named it
    struct direct_count of[2]; // DIRECT_READ and DIRECT_WRITE
};

enum { DIRECT_SAME_WRITER = -1 };

// A session begins with zeroes, but keeps the writer of the one before.
struct direct_settings {
    // The kernel sends a forced write along a writable route. It sends a flush to the LUNs itself
    // if the session has answered one since its last change and the last recall.
    __u32 sends_flushes;
    // Unless it is 0: uncached changes by other processes take no route, and get
    // DIRECT_OTHER_WRITER.
    __s32 writer_pid;
};

// A part of a fetched read or write, to be transferred without a copy.
struct direct_send {
    __u64 cookie, lun_sector;
    __u32 tag, first_sector, sectors; // within the request
    __s32 descriptor;                 // of the LUN
};

struct direct_results {
    __u32 count, unused;
    struct {
        __u64 cookie;
        __s64 error;
    } each[DIRECT_BATCH_MAX];
};

// What the kernel has answered without a route since the last call.
struct direct_other_counts {
    struct direct_count flushes, hole_reads, hole_discards;
};

// --- first writes --------------------------------------------------------------------------------
//
// An offer is a route for one write of each block. The kernel adds a note to a ring in the
// session's memory before it acknowledges that write, and the disk is then not settled. Only whole
// blocks take an offer, and only uncached writes that are not forced, on a LUN without a volatile
// cache.

enum {
    DIRECT_BLOCK_BYTES = 4096,
    DIRECT_WINDOW_BLOCKS = 256, // an offer lies in one aligned MiB of the disk
    DIRECT_OFFERS_MAX = 16,
    DIRECT_NOTES_MAX = 4095,
    DIRECT_NOTES_DUE = 3072, // when the ring has so many, one write goes to the session
};

// `lun_sector` and `place` are those that block 0 of the window would have, modulo 2^64.
struct direct_offer {
    __u64 window, lun_sector;
    __u64 place; // any number. A note has it too, raised by its distance from block 0
    __u64 blocks[DIRECT_WINDOW_BLOCKS / 64];
    __s32 descriptor; // of the LUN, as for a route
    __u32 unused;
};

struct direct_note {
    __u64 block, place, block_count, unused;
};

// It begins at a page. Note number N is `each[N % DIRECT_NOTES_MAX]`.
struct direct_notes {
    __u64 added_count; // raised by the kernel when a note is complete
    __u64 ended_count; // raised by the session
    __u64 unused[2];
    struct direct_note each[DIRECT_NOTES_MAX];
};

// They replace what their windows had. The ring stays the first one's until all are withdrawn.
struct direct_offers {
    __u64 notes_address;
    __u32 count, unused;
    struct direct_offer each[DIRECT_OFFERS_MAX];
};

// --- commands of a session -----------------------------------------------------------------------

// EBUSY: the device has a session.
#define DIRECT_ATTACH         _IOW(DIRECT_IOCTL_TYPE, 0x10, struct direct_attachment)
#define DIRECT_FETCH          _IOR(DIRECT_IOCTL_TYPE, 0x11, struct direct_news)
#define DIRECT_COPY           _IOW(DIRECT_IOCTL_TYPE, 0x12, struct direct_answer)
#define DIRECT_ANSWER         _IOW(DIRECT_IOCTL_TYPE, 0x13, struct direct_answer)
// ENOTBLK: a LUN is no block device. EBUSY: the routes are recalled.
#define DIRECT_ROUTE          _IOW(DIRECT_IOCTL_TYPE, 0x14, struct direct_routes)
// Both remove routes without waiting for their transfers, and cannot fail.
#define DIRECT_FORGET         _IOW(DIRECT_IOCTL_TYPE, 0x15, struct direct_range)
#define DIRECT_RECALL         _IO(DIRECT_IOCTL_TYPE, 0x16)
#define DIRECT_COLLECT        _IOWR(DIRECT_IOCTL_TYPE, 0x17, struct direct_counts)
// After DIRECT_DRAINED: closes the LUNs, drops their counts, and allows new routes.
#define DIRECT_RELEASE        _IO(DIRECT_IOCTL_TYPE, 0x18)
// Asks for DIRECT_PASSED, unless DIRECT_RELEASE comes first. Routes stay, and new transfers start.
// EBUSY: the last one is not reported yet.
#define DIRECT_BARRIER        _IO(DIRECT_IOCTL_TYPE, 0x19)
#define DIRECT_CONFIGURE      _IOW(DIRECT_IOCTL_TYPE, 0x1a, struct direct_settings)
// It needs no route, and checks no lease. The request cannot be answered until its result is
// reaped. EINVAL: the data is not aligned as the LUN needs it.
#define DIRECT_SEND           _IOW(DIRECT_IOCTL_TYPE, 0x1b, struct direct_send)
#define DIRECT_REAP           _IOR(DIRECT_IOCTL_TYPE, 0x1c, struct direct_results)
#define DIRECT_COLLECT_OTHERS _IOR(DIRECT_IOCTL_TYPE, 0x1d, struct direct_other_counts)
// The range reads as zeroes. If `is_writable`, discards and zeroes that may unmap end at once
// there. The LUN's members are ignored. A recall removes holes too, but DIRECT_FORGET does not.
#define DIRECT_ADD_HOLE       _IOW(DIRECT_IOCTL_TYPE, 0x1e, struct direct_route)
#define DIRECT_FORGET_HOLES   _IO(DIRECT_IOCTL_TYPE, 0x1f)
#define DIRECT_OFFER          _IOW(DIRECT_IOCTL_TYPE, 0x20, struct direct_offers)
// Returns 1 if a first write is still in flight there, and otherwise 0.
#define DIRECT_WITHDRAW       _IOW(DIRECT_IOCTL_TYPE, 0x21, struct direct_range)
// No note is added after it: the writes in flight go to the session. A recall does the same.
#define DIRECT_WITHDRAW_ALL   _IO(DIRECT_IOCTL_TYPE, 0x22)
// While this is 1, only unlocked reads take a route or a hole, and only they get DIRECT_UNLOCKED.
// Their sender is a process, and no device node that it has open for writing has a POSIX or OFD
// lock. A session begins with 0. ENOTTY: the module of 0.4.0.
#define DIRECT_CHECK_READERS  _IOW(DIRECT_IOCTL_TYPE, 0x23, __u32)
