// SPDX-License-Identifier: Apache-2.0
// JSON objects for all members of one of corosync's process groups. Every member gets them in the
// same order, the sender too. corosync encrypts them with the key that it runs with, whatever the
// key's file has by now. Pacemaker lets the group haclient use corosync, so a message is also
// signed with the key's file, which only root can read. While that changes, the former one counts
// too.
//
//   │ HMAC-SHA256 by the key │ by the former key │ JSON │        each of the node ID and the JSON
#pragma once

#include <corosync/cpg.h>
#include <stdbool.h>
#include <stdint.h>

struct json_object;

// Zeroed: closed. It must not move while it is open.
struct group_channel {
    cpg_handle_t handle;
    uint32_t own_id;
    bool has_joined;
    unsigned earlier_members; // when this one joined
    struct json_object *received;
};

// Returns once this process is a member. False if corosync does not run or does not answer.
bool group_channel_open(struct group_channel *channel, const char *group, uint64_t timeout_ms);
void group_channel_close(struct group_channel *channel);
bool group_channel_send(struct group_channel *channel, struct json_object *message,
                        uint64_t timeout_ms);
// Sets `*message` to the next one, which is the caller's and has the sender's node ID as "from", or
// to NULL at the deadline (setup_deadline). False if corosync has ended.
bool group_channel_receive(struct group_channel *channel, uint64_t deadline,
                           struct json_object **message);
// Whether a process on that node is a member; on this node, another one.
bool group_channel_has_member(const struct group_channel *channel, const char *group,
                              uint32_t node_id);
