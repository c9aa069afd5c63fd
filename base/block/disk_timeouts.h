// SPDX-License-Identifier: Apache-2.0
// How long an I/O may be on its way through one disk at the bottom of a stack (device_stack.h).
// Read from sysfs: SCSI command timeout, iSCSI replacement_timeout, FC dev_loss_tmo and
// fast_io_fail_tmo, NVMe io_timeout and ctrl_loss_tmo, and the kernel's retries. The bound assumes
// that a target does not carry out a command after the host's error handling has ended it.
#pragma once

struct text;

// Collects the time limits of all layers of one stack.
struct timeout_tally {
    const char *sys;     // the root of sysfs
    struct text *limits; // gets a phrase for each: "iSCSI recovery 120 s"
    bool is_bounded;
    long command_s, transport_s; // the longest so far
};

enum { TIMEOUT_FOR_EVER = -1, TIMEOUT_FOR_EVER_S = 86400 }; // multipathd writes 2^31 - 1

// These return the seconds that they add to an I/O.

// A layer that gives up after `seconds`, or never.
long timeout_tally_add(struct timeout_tally *tally, const char *what, long seconds);
// The same of a layer that carries out commands.
long timeout_tally_add_command(struct timeout_tally *tally, const char *what, long seconds);
// A device whose timeouts cannot be read. It is not bounded, and the result is an estimate.
long timeout_tally_add_unknown(struct timeout_tally *tally);
// The disk at `directory`.
long timeout_tally_add_disk(struct timeout_tally *tally, const char *directory);
