// SPDX-License-Identifier: Apache-2.0
// Carries reports between the hosts of a volume, in the corosync group "lunfs-UUID-shares".
//
// The group is apart from those of membership, so releases without I/O control never see a report
// and no report is queued before a recovery message on their connections. Calls to corosync can
// block, so a thread makes them. It reconnects by itself; reports are dropped meanwhile.
//
// All functions are for one thread, and none waits for corosync.
#pragma once

#include <stdint.h>

struct share_channel;
struct share_control;
struct share_report;

// NULL if the thread cannot be started.
struct share_channel *share_channel_open(const uint8_t volume_id[16], uint32_t node_id);
void share_channel_close(struct share_channel *channel);

// Replaces a report that has not been sent yet.
void share_channel_send(struct share_channel *channel, const struct share_report *report);
// Passes the reports that have arrived since the last call to share_control_hear.
void share_channel_receive(struct share_channel *channel, struct share_control *control,
                           uint64_t now_ns);
