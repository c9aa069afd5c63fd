// SPDX-License-Identifier: Apache-2.0
// I/O shares of a node's exports: runs the controller (fs/export/shares/share_control.h) on the
// core, with a timer and a channel to the other hosts. Both exist only while the volume's I/O
// control is on and this node has exports.
#pragma once

#include "base/runtime/environment.h"
#include "fs/export/shares/share_control.h"

struct export;
struct export_status;
struct exports;
struct share_channel;

// Zeroed: off.
struct export_shares {
    struct environment_timer timer;
    uint32_t threshold_ms; // 0: off
    bool is_running;
    uint64_t measured_ns;
    struct share_channel *channel; // NULL: there are no other hosts to talk to
    struct share_control control;
};

// After an export was created or has ended.
void export_shares_update(struct exports *exports);
void export_shares_status(const struct export *export, struct export_status *status);
