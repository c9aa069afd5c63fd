// SPDX-License-Identifier: Apache-2.0
// The options of `mount -o` and of lunfsd: one table for parsing, checking and the manual page's
// list. Pure apart from the strings that it copies.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/block/reservation.h"

struct text;

enum mount_atime { MOUNT_RELATIME, MOUNT_NOATIME, MOUNT_STRICTATIME };
enum mount_log { MOUNT_LOG_AUTO, MOUNT_LOG_STDERR, MOUNT_LOG_SYSLOG, MOUNT_LOG_FILE };

// discard: by default async where the LUN is a block device that takes discards.
enum mount_discard { MOUNT_DISCARD_DEFAULT, MOUNT_DISCARD_ASYNC, MOUNT_DISCARD_OFF };

struct mount_options {
    bool is_local;        // local: one host, no corosync
    bool is_read_only;    // ro
    bool no_recovery;     // norecovery: only with ro; no journal replay, no cluster
    bool allow_unbounded; // lease-unsafe: mount though the LUN's timeouts outlast the lease
    bool no_rejoin;       // norejoin: the mount ends with its first incarnation
    bool debug;
    bool is_direct;  // direct: the kernel keeps no data
    bool keep_names; // keep-names: the kernel may keep names and attributes while we hold their
                     // locks
    enum mount_atime atime;
    enum mount_discard discard;
    enum mount_log log;
    enum reservation_use reservations; // reservations: of the LUN, in a cluster
    uint16_t port;                     // of the lock traffic
    bool has_port;                     // port= was given: no other port is tried
    uint32_t network_grace_ms;         // for a node that left corosync and still beats; 0: none
    bool has_network_grace;            // it was given, and holds for two_node too
    uint32_t lease_ms;         // how long a node may write after its last acknowledged heartbeat
    uint32_t beat_ms;          // how often it beats
    uint32_t stall_timeout_ms; // how long I/O waits for a stalled LUN; 0: without limit
    uint32_t stall_grace_ms;   // how long this node waits for another one whose LUN is stalled
    uint32_t lanes;            // data threads; 0: by the number of CPUs
    uint64_t cache_bytes;      // of metadata kept in memory; 0: by the size of memory
    unsigned long mount_flags; // MS_* of the generic options, MS_RDONLY among them
    char log_path[256];        // MOUNT_LOG_FILE: lines are appended
    char fence[256];           // command that fences a node; empty: by lease alone
    char watchdog[256];        // device; empty: none
};

enum {
    MOUNT_CACHE_BYTES_MIN = 8 << 20,
    MOUNT_PORT_DEFAULT = 7713,
    MOUNT_PORT_DEFAULT_LAST = 7776,
    MOUNT_NETWORK_GRACE_MS_DEFAULT = 30000,
    // Both nodes keep quorum, so the period runs during a switch's reboot and has to outlast it.
    MOUNT_NETWORK_GRACE_MS_TWO_NODE = 300000,
    MOUNT_BEAT_MS_DEFAULT = 1000,
    MOUNT_LEASE_MS_DEFAULT = 5000,
    MOUNT_STALL_TIMEOUT_MS_DEFAULT = 600000,
    MOUNT_STALL_GRACE_MS_DEFAULT = 90000,
};

void mount_options_init(struct mount_options *options);

// Takes one `-o` argument, "a,b=c,..."; a later option overrides an earlier one. False with a
// sentence in `why` that names the option.
bool mount_options_parse(struct mount_options *options, const char *list, struct text *why);
// Adds a line for each option of another file system that mount_options_parse accepts but ignores.
void mount_options_warnings(const char *list, struct text *lines);
// What options say together: ranges, and pairs that exclude or need each other.
bool mount_options_verify(const struct mount_options *options, struct text *why);

// Takes the list of a remount. The kernel's flags are those of the list alone, as for mount(2); how
// times of access are kept changes if it is named; all else may be named only as it is. False, with
// a sentence in `why` and `options` undefined, if not.
bool mount_options_change(struct mount_options *options, const char *list, struct text *why);
// Whether the list is that of a remount.
bool mount_options_is_remount(const char *list);

// MS_* for mount(2).
unsigned long mount_options_kernel_flags(const struct mount_options *options);
// The options as a list that parses to the same.
void mount_options_to_text(const struct mount_options *options, struct text *text);
