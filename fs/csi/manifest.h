// SPDX-License-Identifier: Apache-2.0
// What tells Kubernetes of a claim that its provisioner has not made.
#pragma once

#include "fs/csi/store/claim.h"

// Prints a PersistentVolume and its PersistentVolumeClaim as YAML. The key, the record's names and
// `class` are names of Kubernetes. With `class` NULL, it is the supplied one for the claim's kind.
void csi_manifest_print(const struct csi_claim *claim, const char *class);
