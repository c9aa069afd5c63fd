# SPDX-License-Identifier: Apache-2.0
# For the sidecars. The driver itself never calls the API server.
apiVersion: v1
kind: ServiceAccount
metadata: {name: lunfs-csi-controller, namespace: lunfs-csi}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: lunfs-csi-controller}
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get, list, watch]}
  - {apiGroups: [""], resources: [events], verbs: [create, update, patch]}
  - {apiGroups: [""], resources: [persistentvolumes], verbs: [get, list, watch, create, patch, delete]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get, list, watch, update]}
  - {apiGroups: [""], resources: [persistentvolumeclaims/status], verbs: [patch]}
  - {apiGroups: [storage.k8s.io], resources: [storageclasses, csinodes, volumeattributesclasses], verbs: [get, list, watch]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshots, volumesnapshotclasses], verbs: [get, list, watch]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshotcontents], verbs: [get, list, watch, update, patch]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshotcontents/status], verbs: [update, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: lunfs-csi-controller}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: lunfs-csi-controller}
subjects: [{kind: ServiceAccount, name: lunfs-csi-controller, namespace: lunfs-csi}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: lunfs-csi-controller, namespace: lunfs-csi}
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, create, update]}
  - {apiGroups: [storage.k8s.io], resources: [csistoragecapacities], verbs: [get, list, watch, create, update, patch, delete]}
  # To find the deployment, which owns the capacity objects.
  - {apiGroups: [""], resources: [pods], verbs: [get]}
  - {apiGroups: [apps], resources: [replicasets], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: lunfs-csi-controller, namespace: lunfs-csi}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: lunfs-csi-controller}
subjects: [{kind: ServiceAccount, name: lunfs-csi-controller, namespace: lunfs-csi}]
