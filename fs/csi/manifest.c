// SPDX-License-Identifier: Apache-2.0
#include "fs/csi/manifest.h"

#include <inttypes.h>
#include <stdio.h>

enum { MEBIBYTE = 1 << 20 };

static const char *quantity(uint64_t bytes)
{
    return bytes % MEBIBYTE == 0 ? csi_text("%" PRIu64 "Mi", bytes / MEBIBYTE)
                                 : csi_text("%" PRIu64, bytes);
}

// Each names the other, so that no other claim gets the volume, and the claim no new and empty one.
// Names are quoted, because `no` and `1e3` are valid ones.
void csi_manifest_print(const struct csi_claim *claim, const char *class)
{
    const struct csi_record *record = &claim->record;
    enum csi_kind kind = record->kind;
    const Pair *label = csi_volume_label(claim->volume);
    const char *size = quantity(record->size_bytes);
    const char *identity =
        csi_text("{namespace: \"%s\", name: \"%s\"}", record->namespace, record->name);
    const char *common = csi_text(
        "  storageClassName: \"%s\"\n"
        "  accessModes: [%s]\n"
        "  volumeMode: %s\n",
        class
            ?: kind == CSI_MIGRATABLE ? "lunfs-vm"
                                      : "lunfs",
        kind == CSI_MIGRATABLE || kind == CSI_DIRECTORY ? "ReadWriteMany" : "ReadWriteOnce",
        kind == CSI_MIGRATABLE || kind == CSI_BLOCK ? "Block" : "Filesystem");
    printf("---\n"
           "apiVersion: v1\n"
           "kind: PersistentVolume\n"
           "metadata:\n"
           "  name: %s\n"
           "  annotations: {pv.kubernetes.io/provisioned-by: " CSI_DRIVER_NAME "}\n"
           "spec:\n"
           "%s"
           "  capacity: {storage: %s}\n"
           "  claimRef: %s\n"
           "  persistentVolumeReclaimPolicy: Delete\n"
           "  csi: {driver: " CSI_DRIVER_NAME ", volumeHandle: \"%s\", fsType: \"%s\"}\n"
           "  nodeAffinity:\n"
           "    required:\n"
           "      nodeSelectorTerms:\n"
           "        - matchExpressions: [{key: %s, operator: In, values: [\"%s\"]}]\n",
           claim->key, common, size, identity, claim->id,
           csi_kind_is_formatted(kind) ? csi_kind_name(kind) : "", label->key, label->value);
    printf("---\n"
           "apiVersion: v1\n"
           "kind: PersistentVolumeClaim\n"
           "metadata: %s\n"
           "spec:\n"
           "%s"
           "  resources: {requests: {storage: %s}}\n"
           "  volumeName: %s\n",
           identity, common, size, claim->key);
}
