# SPDX-License-Identifier: Apache-2.0
apiVersion: v1
kind: Namespace
metadata:
  name: lunfs-csi
  labels: {pod-security.kubernetes.io/enforce: privileged}
---
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: csi.lunfs}
spec:
  attachRequired: false # lunfs decides which node has a disk
  fsGroupPolicy: File
  storageCapacity: true
---
# The driver works in the host's mount namespace, so this pod holds no mount of a volume.
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: lunfs-csi-node, namespace: lunfs-csi}
spec:
  selector:
    matchLabels: {app: lunfs-csi-node}
  template:
    metadata:
      labels: {app: lunfs-csi-node}
    spec:
      nodeSelector: {csi.lunfs/member: "true"}
      tolerations: [{operator: Exists}]
      priorityClassName: system-node-critical
      automountServiceAccountToken: false
      hostPID: true
      hostNetwork: true
      containers:
        - name: driver
          image: lunfs-csi
          args: [node, "--name=$(NODE)", --mount-namespace=/proc/1/ns/mnt]
          env:
            - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
          securityContext: {privileged: true}
          resources: {requests: {cpu: 10m, memory: 32Mi}}
          volumeMounts:
            - {name: socket, mountPath: /var/lib/kubelet/plugins/csi.lunfs}
            - {name: registry, mountPath: /var/lib/kubelet/plugins_registry}
      volumes:
        - {name: socket, hostPath: {path: /var/lib/kubelet/plugins/csi.lunfs, type: DirectoryOrCreate}}
        - {name: registry, hostPath: {path: /var/lib/kubelet/plugins_registry, type: Directory}}
