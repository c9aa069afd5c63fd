# SPDX-License-Identifier: Apache-2.0
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [node.yaml, controller.yaml, permissions.yaml, classes.yaml]
images:
  - {name: lunfs-csi, newName: localhost/lunfs-csi, newTag: 0.4.0}
