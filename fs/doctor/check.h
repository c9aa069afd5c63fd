// SPDX-License-Identifier: Apache-2.0
// One check of `lunfs doctor`. Each runs in a process of its own with a deadline (task.h), so it
// may block. It reports through check_finding() and check_remedy(); if it reports nothing, it
// passed.
#pragma once

#include "fs/doctor/facts.h"

// In rising order. Only warnings and errors count as problems.
enum check_level { CHECK_OK, CHECK_NOTE, CHECK_SKIPPED, CHECK_WARNING, CHECK_ERROR };

enum check_flag {
    // What it applies to. Without any of these it runs once, with `volume` NULL.
    FOR_VOLUME = 1 << 0,      // each volume, mounted or not
    FOR_MOUNT = 1 << 1,       // each mounted volume
    FOR_MOUNT_POINT = 1 << 2, // each mount point, bind mounts included
    IF_CLUSTERED = 1 << 3,    // not to local mounts, or to a host that has only those
    // What it needs. If that is missing, the check is reported as skipped, with the reason.
    NEEDS_INFO = 1 << 4,     // the volume's `info` and `device`
    NEEDS_NODES = 1 << 5,    // the volume's `nodes`
    NEEDS_DEVICE = 1 << 6,   // the volume's `device`
    NEEDS_COROSYNC = 1 << 7, // a running corosync
    WALKS_FILES = 1 << 8,    // unless it was asked for by name, check_allows_walk must agree
};

struct check {
    const char *name; // AREA.WHAT; part of the interface, so it never changes
    const char *summary;
    unsigned flags;
    void (*run)(const struct host_facts *host, const struct volume_facts *volume);
};

// What is wrong; for CHECK_SKIPPED, why that is not known; for CHECK_OK, what was seen. A phrase
// without a final period.
void check_finding(enum check_level level, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
// What to do about the findings since the last remedy: complete sentences.
void check_remedy(const char *format, ...) __attribute__((format(printf, 1, 2)));
// Reports that the check was skipped for lack of privileges.
void check_denied(void);

// False after a note: the volume has many files, and is not short of space.
bool check_allows_walk(const struct volume_facts *volume, const char *name);

struct device_stack;
// Reads the stack of a volume's LUN. False if it has no device, or after reporting a skipped check.
bool check_read_stack(const char *device, struct device_stack *stack);

// Each table ends with an empty entry.
extern const struct check daemon_checks[];
extern const struct check paths_checks[];
extern const struct check timeouts_checks[];
extern const struct check fencing_checks[];
extern const struct check corosync_checks[];
extern const struct check ports_checks[];
extern const struct check clocks_checks[];
extern const struct check versions_checks[];
extern const struct check libvirt_checks[];
extern const struct check space_checks[];
extern const struct check exports_checks[];
extern const struct check module_checks[];
extern const struct check boot_checks[];
extern const struct check logins_checks[];
