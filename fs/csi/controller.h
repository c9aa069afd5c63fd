// SPDX-License-Identifier: Apache-2.0
// The controller service. It can run on any host that has the volume, also on several at once.
#pragma once

#include "fs/csi/rpc/call.h"

bool csi_controller_create(const struct csi_call *call);
bool csi_controller_delete(const struct csi_call *call);
bool csi_controller_grow(const struct csi_call *call);
bool csi_controller_create_snapshot(const struct csi_call *call);
bool csi_controller_delete_snapshot(const struct csi_call *call);

// Of queries.c, which changes nothing.
bool csi_controller_validate(const struct csi_call *call);
bool csi_controller_capacity(const struct csi_call *call);
bool csi_controller_list(const struct csi_call *call);
bool csi_controller_list_snapshots(const struct csi_call *call);
