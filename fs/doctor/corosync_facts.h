// SPDX-License-Identifier: Apache-2.0
// The state of this host's corosync, read from its configuration and statistics maps.
#pragma once

// The function of a task, because corosync's libraries block while it hangs. Prints these members
// (json_lines.h), or none if it hangs:
//   state        "running", "stopped" or "denied"; the others only if it is running
//   node_id      of this host
//   quorate, two_node, has_qdevice, expected_votes, token_ms, consensus_ms
//   key_error    why lunfs cannot read the cluster key; "" if it can
//   nodes        [{node_id, name, joined, links: [{number, address, down, port}]}]
int corosync_facts_print(const void *unused);
