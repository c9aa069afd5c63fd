// SPDX-License-Identifier: Apache-2.0
// The node service. Staging exports a claim's disk and mounts its file system; publishing binds
// that, the device or the claim's directory to a pod's path.
#pragma once

#include "fs/csi/rpc/call.h"

bool csi_node_stage(const struct csi_call *call);
bool csi_node_unstage(const struct csi_call *call);
bool csi_node_publish(const struct csi_call *call);
bool csi_node_unpublish(const struct csi_call *call);
bool csi_node_grow(const struct csi_call *call);
bool csi_node_stats(const struct csi_call *call);
// Takes the claim's lock on this host until the process ends. False if a call has it.
bool csi_node_try_lock(const char *id);
// No call of CSI: the driver makes it every few seconds, for the claims of full volumes (rule 162).
bool csi_node_free_stuck(const struct csi_call *call);
