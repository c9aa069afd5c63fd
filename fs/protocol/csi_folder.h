// SPDX-License-Identifier: Apache-2.0
// Where lunfs-csi keeps the claims of Kubernetes, in the top folder of a volume. It is hidden so
// that no search for VMs finds what a pod has written.
#pragma once

#define CSI_FOLDER ".lunfs-csi"

// In it, with a directory for each.
#define CSI_CLAIMS    "claims"
#define CSI_SNAPSHOTS "snapshots"
// The content of such a directory is one of these.
#define CSI_DISK      "disk"
#define CSI_DATA      "data"

// Beside each claim's or snapshot's content.
#define CSI_RECORD "record.json"
// Of NAMESPACE/NAME, as Kubernetes limits them, and terminated.
enum { CSI_LABEL_BYTES = 63 + 1 + 253 + 1 };

// The projects of its directory claims. Administrators choose small numbers.
enum { CSI_PROJECT_FIRST = 1 << 30, CSI_PROJECT_COUNT = 1 << 30 };
