// SPDX-License-Identifier: Apache-2.0
// The calls that the driver has, and those in which it describes itself.
#pragma once

#include "fs/csi/rpc/call.h"

#define CSI_PROBE      "/csi.v1.Identity/Probe"
#define CSI_NODE_INFO  "/csi.v1.Node/NodeGetInfo"
#define CSI_FREE_STUCK "/lunfs.Driver/FreeStuck"

extern const struct csi_method csi_methods[];
