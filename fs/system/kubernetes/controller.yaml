# SPDX-License-Identifier: Apache-2.0
apiVersion: apps/v1
kind: Deployment
metadata: {name: lunfs-csi-controller, namespace: lunfs-csi}
spec:
  replicas: 2
  strategy:
    rollingUpdate: {maxSurge: 0, maxUnavailable: 2} # there may be no other host for a new pod
  selector:
    matchLabels: {app: lunfs-csi-controller}
  template:
    metadata:
      labels: {app: lunfs-csi-controller}
    spec:
      nodeSelector: {csi.lunfs/member: "true"}
      tolerations: [{key: node-role.kubernetes.io/control-plane, effect: NoSchedule}]
      # The sidecars hold their leases under the host's name, so two on one host would both lead.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: lunfs-csi-controller}
      priorityClassName: system-cluster-critical
      serviceAccountName: lunfs-csi-controller
      hostPID: true
      hostNetwork: true
      containers:
        - name: driver
          image: lunfs-csi
          args: [controller, --socket=/csi/csi.sock, --mount-namespace=/proc/1/ns/mnt]
          securityContext: {privileged: true}
          resources: {requests: {cpu: 10m, memory: 32Mi}}
          volumeMounts: &socket [{name: socket, mountPath: /csi}]
        - name: provisioner
          image: registry.k8s.io/sig-storage/csi-provisioner:v6.0.0
          args:
            - --csi-address=/csi/csi.sock
            - --leader-election
            - --timeout=2m
            - --worker-threads=16
            - --immediate-topology=false # it would demand the volumes of a random node
            - --extra-create-metadata
            - --enable-capacity
            - --capacity-ownerref-level=2
          env:
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
          securityContext: &confined
            runAsUser: 0 # the socket is root's
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts: *socket
        - name: snapshotter
          image: registry.k8s.io/sig-storage/csi-snapshotter:v8.4.0
          args: [--csi-address=/csi/csi.sock, --leader-election, --timeout=2m, --extra-create-metadata]
          securityContext: *confined
          volumeMounts: *socket
        - name: resizer
          image: registry.k8s.io/sig-storage/csi-resizer:v2.0.0
          args: [--csi-address=/csi/csi.sock, --leader-election, --timeout=2m, --handle-volume-inuse-error=false]
          securityContext: *confined
          volumeMounts: *socket
      volumes:
        - {name: socket, emptyDir: {}}
