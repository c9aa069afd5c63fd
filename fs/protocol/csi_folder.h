// SPDX-License-Identifier: Apache-2.0
// Where lunfs-csi keeps the claims of Kubernetes, in the top folder of a volume. It is hidden so
// that no search for VMs finds what a pod has written.
#pragma once

#define CSI_FOLDER ".lunfs-csi"
