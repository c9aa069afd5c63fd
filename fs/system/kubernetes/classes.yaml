# SPDX-License-Identifier: Apache-2.0
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: lunfs}
provisioner: csi.lunfs
allowVolumeExpansion: true
volumeBindingMode: WaitForFirstConsumer
---
# Its ReadWriteMany block claims have one writer at a time, which may migrate.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: lunfs-vm}
provisioner: csi.lunfs
parameters: {migratable: "true"}
allowVolumeExpansion: true
volumeBindingMode: Immediate # so that an image is imported before its VM first starts
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata: {name: lunfs}
driver: csi.lunfs
deletionPolicy: Delete
---
# KubeVirt's importer deletes a profile that precedes its class. The file system is for a VM's TPM
# and UEFI state, which KubeVirt copies in a migration.
apiVersion: cdi.kubevirt.io/v1beta1
kind: StorageProfile
metadata: {name: lunfs-vm}
spec:
  claimPropertySets:
    - {accessModes: [ReadWriteMany], volumeMode: Block}
    - {accessModes: [ReadWriteOnce], volumeMode: Block}
    - {accessModes: [ReadWriteOnce], volumeMode: Filesystem}
  cloneStrategy: csi-clone
  snapshotClass: lunfs
