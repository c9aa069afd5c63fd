# SPDX-License-Identifier: Apache-2.0
# For promtool test rules. Each alert has one case in which it fires, and one in which it must not.
rule_files: [../../fs/system/prometheus/alerts.yml]
evaluation_interval: 1m
tests:
  - name: LunfsVolumeDown fires
    interval: 1m
    input_series:
      - {series: 'lunfs_up{instance="h1",volume="/vm"}', values: "0x60"}
    alert_rule_test:
      - eval_time: 20m
        alertname: LunfsVolumeDown
        exp_alerts:
          - exp_labels: {instance: h1, volume: /vm, severity: critical}
            exp_annotations:
              summary: "/vm is not served on h1"
              description: "The volume is not mounted, or its daemon does not answer. Run lunfs doctor on the host."
  - name: LunfsVolumeDown is quiet
    interval: 1m
    input_series:
      - {series: 'lunfs_up{instance="h1",volume="/vm"}', values: "1x18 0 1x40"}
    alert_rule_test:
      - {eval_time: 19m, alertname: LunfsVolumeDown, exp_alerts: []}
      - {eval_time: 20m, alertname: LunfsVolumeDown, exp_alerts: []}

  - name: LunfsMetricsMissing fires
    interval: 1m
    input_series:
      - {series: 'up{instance="h1"}', values: "1x5 0x60"}
      - {series: 'lunfs_up{instance="h1",volume="/vm"}', values: "1x5"}
    alert_rule_test:
      - eval_time: 20m
        alertname: LunfsMetricsMissing
        exp_alerts:
          - exp_labels: {instance: h1, severity: critical}
            exp_annotations:
              summary: "h1 no longer delivers metrics"
              description: "The host or its metrics service is down. Run lunfs nodes on another host."
  - name: LunfsMetricsMissing is quiet
    interval: 1m
    input_series:
      - {series: 'up{instance="h1"}', values: "1x60"}
      - {series: 'lunfs_up{instance="h1",volume="/vm"}', values: "1x60"}
      - {series: 'up{instance="other"}', values: "0x60"}
    alert_rule_test:
      - {eval_time: 19m, alertname: LunfsMetricsMissing, exp_alerts: []}
      - {eval_time: 20m, alertname: LunfsMetricsMissing, exp_alerts: []}

  - name: LunfsNoQuorum fires
    interval: 1m
    input_series:
      - {series: 'lunfs_quorate{instance="h1",volume="/vm"}', values: "0x60"}
    alert_rule_test:
      - eval_time: 20m
        alertname: LunfsNoQuorum
        exp_alerts:
          - exp_labels: {instance: h1, volume: /vm, severity: critical}
            exp_annotations:
              summary: "h1 is no active member for /vm"
              description: "It has no quorum, or is waiting to join. lunfs nodes shows what it waits for."
  - name: LunfsNoQuorum is quiet
    interval: 1m
    input_series:
      - {series: 'lunfs_quorate{instance="h1",volume="/vm"}', values: "1x60"}
    alert_rule_test:
      - {eval_time: 19m, alertname: LunfsNoQuorum, exp_alerts: []}
      - {eval_time: 20m, alertname: LunfsNoQuorum, exp_alerts: []}

  - name: LunfsSuspended fires
    interval: 1m
    input_series:
      - {series: 'lunfs_suspended{instance="h1",volume="/vm"}', values: "1x60"}
    alert_rule_test:
      - eval_time: 20m
        alertname: LunfsSuspended
        exp_alerts:
          - exp_labels: {instance: h1, volume: /vm, severity: critical}
            exp_annotations:
              summary: "I/O to /vm is suspended on h1"
              description: "The LUN does not respond, or the node waits for a recovery. Check lunfs nodes and the paths."
  - name: LunfsSuspended is quiet
    interval: 1m
    input_series:
      - {series: 'lunfs_suspended{instance="h1",volume="/vm"}', values: "0x60"}
    alert_rule_test:
      - {eval_time: 19m, alertname: LunfsSuspended, exp_alerts: []}
      - {eval_time: 20m, alertname: LunfsSuspended, exp_alerts: []}

  - name: LunfsWasSuspended fires
    interval: 1m
    input_series:
      - {series: 'lunfs_suspensions_total{instance="h1",volume="/vm"}', values: "0x14 1x60"}
    alert_rule_test:
      - eval_time: 20m
        alertname: LunfsWasSuspended
        exp_alerts:
          - exp_labels: {instance: h1, volume: /vm, severity: warning}
            exp_annotations:
              summary: "I/O to /vm was suspended on h1"
              description: "VMs waited for their disks. lunfs events shows when and why."
  - name: LunfsWasSuspended is quiet
    interval: 1m
    input_series:
      - {series: 'lunfs_suspensions_total{instance="h1",volume="/vm"}', values: "3x14 0x60"}
    alert_rule_test:
      - {eval_time: 19m, alertname: LunfsWasSuspended, exp_alerts: []}
      - {eval_time: 20m, alertname: LunfsWasSuspended, exp_alerts: []}

  - name: LunfsHeartbeatLate fires
    interval: 1m
    input_series:
      - {series: 'lunfs_heartbeat_age_seconds{instance="h1",volume="/vm",node="n2"}', values: "8x60"}
    alert_rule_test:
      - eval_time: 20m
        alertname: LunfsHeartbeatLate
        exp_alerts:
          - exp_labels: {volume: /vm, node: n2, severity: warning}
            exp_annotations:
              summary: "The heartbeat of n2 on /vm is late"
              description: "The LUN is slow or unreachable for that node, or for the node that reads its heartbeat. Check their paths."
  - name: LunfsHeartbeatLate is quiet
    interval: 1m
    input_series:
      - {series: 'lunfs_heartbeat_age_seconds{instance="h1",volume="/vm",node="n2"}', values: "1x60"}
    alert_rule_test:
      - {eval_time: 19m, alertname: LunfsHeartbeatLate, exp_alerts: []}
      - {eval_time: 20m, alertname: LunfsHeartbeatLate, exp_alerts: []}

  - name: LunfsNodeFenced fires
    interval: 1m
    input_series:
      - {series: 'lunfs_node_state{instance="h1",volume="/vm",node="n2",state="fenced"}', values: "1x60"}
    alert_rule_test:
      - eval_time: 20m
        alertname: LunfsNodeFenced
        exp_alerts:
          - exp_labels: {volume: /vm, node: n2, severity: warning}
            exp_annotations:
              summary: "n2 has been fenced from /vm"
              description: "It has failed and has not returned. lunfs nodes shows the time and the reason."
  - name: LunfsNodeFenced is quiet
    interval: 1m
    input_series:
      - {series: 'lunfs_node_state{instance="h1",volume="/vm",node="n2",state="running"}', values: "1x60"}
    alert_rule_test:
      - {eval_time: 19m, alertname: LunfsNodeFenced, exp_alerts: []}
      - {eval_time: 20m, alertname: LunfsNodeFenced, exp_alerts: []}

  - name: LunfsNodeRecovered fires
    interval: 1m
    input_series:
      - {series: 'lunfs_recoveries_total{instance="h1",volume="/vm"}', values: "0x14 1x60"}
    alert_rule_test:
      - eval_time: 20m
        alertname: LunfsNodeRecovered
        exp_alerts:
          - exp_labels: {volume: /vm, severity: warning}
            exp_annotations:
              summary: "A node of /vm has failed, and its journal was replayed"
              description: "lunfs events shows which node, and how it was fenced."
  - name: LunfsNodeRecovered is quiet
    interval: 1m
    input_series:
      - {series: 'lunfs_recoveries_total{instance="h1",volume="/vm"}', values: "2x60"}
    alert_rule_test:
      - {eval_time: 19m, alertname: LunfsNodeRecovered, exp_alerts: []}
      - {eval_time: 20m, alertname: LunfsNodeRecovered, exp_alerts: []}

  - name: LunfsRecoveryStuck fires
    interval: 1m
    input_series:
      - {series: 'lunfs_node_state{instance="h1",volume="/vm",node="n2",state="fencing"}', values: "1x60"}
    alert_rule_test:
      - eval_time: 20m
        alertname: LunfsRecoveryStuck
        exp_alerts:
          - exp_labels: {volume: /vm, node: n2, severity: critical}
            exp_annotations:
              summary: "The recovery of n2 on /vm does not finish"
              description: "Its files stay locked. lunfs nodes shows what the cluster waits for."
  - name: LunfsRecoveryStuck is quiet
    interval: 1m
    input_series:
      - {series: 'lunfs_node_state{instance="h1",volume="/vm",node="n2",state="fencing"}', values: "_x18 1x2"}
    alert_rule_test:
      - {eval_time: 19m, alertname: LunfsRecoveryStuck, exp_alerts: []}
      - {eval_time: 20m, alertname: LunfsRecoveryStuck, exp_alerts: []}

  - name: LunfsFencingWeak fires
    interval: 1m
    input_series:
      - {series: 'lunfs_fencing_warnings{instance="h1",volume="/vm"}', values: "1x60"}
    alert_rule_test:
      - eval_time: 20m
        alertname: LunfsFencingWeak
        exp_alerts:
          - exp_labels: {instance: h1, volume: /vm, severity: critical}
            exp_annotations:
              summary: "h1 may be unable to fence a failed host of /vm"
              description: "lunfs nodes on that host gives the reason and the remedy."
  - name: LunfsFencingWeak is quiet
    interval: 1m
    input_series:
      - {series: 'lunfs_fencing_warnings{instance="h1",volume="/vm"}', values: "0x18 1 0x40"}
    alert_rule_test:
      - {eval_time: 19m, alertname: LunfsFencingWeak, exp_alerts: []}
      - {eval_time: 20m, alertname: LunfsFencingWeak, exp_alerts: []}

  - name: LunfsNeedsFsck fires
    interval: 1m
    input_series:
      - {series: 'lunfs_needs_fsck{instance="h1",volume="/vm"}', values: "1x60"}
    alert_rule_test:
      - eval_time: 20m
        alertname: LunfsNeedsFsck
        exp_alerts:
          - exp_labels: {volume: /vm, severity: critical}
            exp_annotations:
              summary: "/vm has damaged metadata"
              description: "Run lunfs scrub, and plan an unmount on all hosts for fsck.lunfs."
  - name: LunfsNeedsFsck is quiet
    interval: 1m
    input_series:
      - {series: 'lunfs_needs_fsck{instance="h1",volume="/vm"}', values: "0x60"}
    alert_rule_test:
      - {eval_time: 19m, alertname: LunfsNeedsFsck, exp_alerts: []}
      - {eval_time: 20m, alertname: LunfsNeedsFsck, exp_alerts: []}

  - name: LunfsSpaceLow fires
    interval: 1m
    input_series:
      - {series: 'lunfs_available_bytes{instance="h1",volume="/vm"}', values: "140x60"}
      - {series: 'lunfs_size_bytes{instance="h1",volume="/vm"}', values: "1000x400"}
    alert_rule_test:
      - eval_time: 20m
        alertname: LunfsSpaceLow
        exp_alerts:
          - exp_labels: {volume: /vm, severity: warning}
            exp_annotations:
              summary: "/vm has less than 15 % of free space"
              description: "Delete files or snapshots, or grow the volume."
  - name: LunfsSpaceLow is quiet
    interval: 1m
    input_series:
      - {series: 'lunfs_available_bytes{instance="h1",volume="/vm"}', values: "160x60"}
      - {series: 'lunfs_size_bytes{instance="h1",volume="/vm"}', values: "1000x400"}
    alert_rule_test:
      - {eval_time: 19m, alertname: LunfsSpaceLow, exp_alerts: []}
      - {eval_time: 20m, alertname: LunfsSpaceLow, exp_alerts: []}

  - name: LunfsSpaceCritical fires
    interval: 1m
    input_series:
      - {series: 'lunfs_available_bytes{instance="h1",volume="/vm"}', values: "40x60"}
      - {series: 'lunfs_size_bytes{instance="h1",volume="/vm"}', values: "1000x400"}
    alert_rule_test:
      - eval_time: 20m
        alertname: LunfsSpaceCritical
        exp_alerts:
          - exp_labels: {volume: /vm, severity: critical}
            exp_annotations:
              summary: "/vm has less than 5 % of free space"
              description: "VMs with thin disks wait when it is full. Delete files or snapshots, or grow the volume."
  - name: LunfsSpaceCritical is quiet
    interval: 1m
    input_series:
      - {series: 'lunfs_available_bytes{instance="h1",volume="/vm"}', values: "60x60"}
      - {series: 'lunfs_size_bytes{instance="h1",volume="/vm"}', values: "1000x400"}
    alert_rule_test:
      - {eval_time: 19m, alertname: LunfsSpaceCritical, exp_alerts: []}
      - {eval_time: 20m, alertname: LunfsSpaceCritical, exp_alerts: []}

  - name: LunfsSpaceFillingUp fires
    interval: 1m
    input_series:
      - {series: 'lunfs_available_bytes{instance="h1",volume="/vm"}', values: "390-5x60"}
      - {series: 'lunfs_size_bytes{instance="h1",volume="/vm"}', values: "1000x400"}
    alert_rule_test:
      - eval_time: 20m
        alertname: LunfsSpaceFillingUp
        exp_alerts:
          - exp_labels: {volume: /vm, severity: warning}
            exp_annotations:
              summary: "/vm will be full within four hours at this rate"
              description: "Find the files that grow with lunfs top or lunfs du."
  - name: LunfsSpaceFillingUp is quiet
    interval: 1m
    input_series:
      - {series: 'lunfs_available_bytes{instance="h1",volume="/vm"}', values: "390-0.1x60"}
      - {series: 'lunfs_size_bytes{instance="h1",volume="/vm"}', values: "1000x400"}
    alert_rule_test:
      - {eval_time: 19m, alertname: LunfsSpaceFillingUp, exp_alerts: []}
      - {eval_time: 20m, alertname: LunfsSpaceFillingUp, exp_alerts: []}

  - name: LunfsOvercommitted fires
    interval: 1m
    input_series:
      - {series: 'lunfs_vm_provisioned_bytes{instance="h1",volume="/vm"}', values: "2100x60"}
      - {series: 'lunfs_size_bytes{instance="h1",volume="/vm"}', values: "1000x60"}
    alert_rule_test:
      - eval_time: 20m
        alertname: LunfsOvercommitted
        exp_alerts:
          - exp_labels: {volume: /vm, severity: info}
            exp_annotations:
              summary: "The VMs on /vm can grow to more than twice its size"
              description: "Watch the free space, and be ready to grow the volume."
  - name: LunfsOvercommitted is quiet
    interval: 1m
    input_series:
      - {series: 'lunfs_vm_provisioned_bytes{instance="h1",volume="/vm"}', values: "1900x60"}
      - {series: 'lunfs_size_bytes{instance="h1",volume="/vm"}', values: "1000x60"}
    alert_rule_test:
      - {eval_time: 19m, alertname: LunfsOvercommitted, exp_alerts: []}
      - {eval_time: 20m, alertname: LunfsOvercommitted, exp_alerts: []}

  - name: LunfsLunSlow fires
    interval: 1m
    input_series:
      - {series: 'lunfs_lun_request_duration_seconds_bucket{instance="h1",volume="/vm",device="/dev/mapper/a",operation="read",le="0.1"}', values: "0+560x60"}
      - {series: 'lunfs_lun_request_duration_seconds_count{instance="h1",volume="/vm",device="/dev/mapper/a",operation="read"}', values: "0+600x60"}
    alert_rule_test:
      - eval_time: 20m
        alertname: LunfsLunSlow
        exp_alerts:
          - exp_labels: {instance: h1, volume: /vm, device: /dev/mapper/a, severity: warning}
            exp_annotations:
              summary: "/dev/mapper/a is slow on h1"
              description: "More than 5 % of its requests take over 100 ms. Check the array and the paths, and find busy disks with lunfs top."
  - name: LunfsLunSlow is quiet
    interval: 1m
    input_series:
      - {series: 'lunfs_lun_request_duration_seconds_bucket{instance="h1",volume="/vm",device="/dev/mapper/a",operation="read",le="0.1"}', values: "0+580x60"}
      - {series: 'lunfs_lun_request_duration_seconds_count{instance="h1",volume="/vm",device="/dev/mapper/a",operation="read"}', values: "0+600x60"}
    alert_rule_test:
      - {eval_time: 19m, alertname: LunfsLunSlow, exp_alerts: []}
      - {eval_time: 20m, alertname: LunfsLunSlow, exp_alerts: []}

  - name: LunfsLunErrors fires
    interval: 1m
    input_series:
      - {series: 'lunfs_lun_errors_total{instance="h1",volume="/vm",device="/dev/mapper/a"}', values: "0x14 1x60"}
    alert_rule_test:
      - eval_time: 20m
        alertname: LunfsLunErrors
        exp_alerts:
          - exp_labels: {instance: h1, volume: /vm, device: /dev/mapper/a, severity: warning}
            exp_annotations:
              summary: "/dev/mapper/a has failed requests on h1"
              description: "Check the kernel log, the paths and the array."
  - name: LunfsLunErrors is quiet
    interval: 1m
    input_series:
      - {series: 'lunfs_lun_errors_total{instance="h1",volume="/vm",device="/dev/mapper/a"}', values: "4x60"}
    alert_rule_test:
      - {eval_time: 19m, alertname: LunfsLunErrors, exp_alerts: []}
      - {eval_time: 20m, alertname: LunfsLunErrors, exp_alerts: []}

  - name: LunfsDiskErrors fires
    interval: 1m
    input_series:
      - {series: 'lunfs_disk_errors_total{instance="h1",volume="/vm",file="/vm/a.raw"}', values: "0x14 1x60"}
    alert_rule_test:
      - eval_time: 20m
        alertname: LunfsDiskErrors
        exp_alerts:
          - exp_labels: {instance: h1, volume: /vm, file: /vm/a.raw, severity: warning}
            exp_annotations:
              summary: "Requests to /vm/a.raw have failed on h1"
              description: "The guest has seen I/O errors. Check the log of lunfsd and the free space."
  - name: LunfsDiskErrors is quiet
    interval: 1m
    input_series:
      - {series: 'lunfs_disk_errors_total{instance="h1",volume="/vm",file="/vm/a.raw"}', values: "4x60"}
    alert_rule_test:
      - {eval_time: 19m, alertname: LunfsDiskErrors, exp_alerts: []}
      - {eval_time: 20m, alertname: LunfsDiskErrors, exp_alerts: []}

  - name: LunfsPathDown fires
    interval: 1m
    input_series:
      - {series: 'lunfs_lun_path_up{instance="h1",volume="/vm",device="/dev/mapper/a",path="sda"}', values: "1x60"}
      - {series: 'lunfs_lun_path_up{instance="h1",volume="/vm",device="/dev/mapper/a",path="sdb"}', values: "0x60"}
    alert_rule_test:
      - eval_time: 20m
        alertname: LunfsPathDown
        exp_alerts:
          - exp_labels: {instance: h1, volume: /vm, device: /dev/mapper/a, path: sdb, severity: warning}
            exp_annotations:
              summary: "Path sdb to /dev/mapper/a is down on h1"
              description: "Check the cable, the switch and the port of the array."
  - name: LunfsPathDown is quiet
    interval: 1m
    input_series:
      - {series: 'lunfs_lun_path_up{instance="h1",volume="/vm",device="/dev/mapper/a",path="sda"}', values: "1x60"}
      - {series: 'lunfs_lun_path_up{instance="h1",volume="/vm",device="/dev/mapper/a",path="sdb"}', values: "1x60"}
    alert_rule_test:
      - {eval_time: 19m, alertname: LunfsPathDown, exp_alerts: []}
      - {eval_time: 20m, alertname: LunfsPathDown, exp_alerts: []}

  - name: LunfsPathLost fires
    interval: 1m
    input_series:
      - {series: 'lunfs_lun_paths{instance="h1",volume="/vm",device="/dev/mapper/a"}', values: "2x10 1x60"}
    alert_rule_test:
      - eval_time: 20m
        alertname: LunfsPathLost
        exp_alerts:
          - exp_labels: {instance: h1, volume: /vm, device: /dev/mapper/a, severity: warning}
            exp_annotations:
              summary: "/dev/mapper/a has fewer paths than before on h1"
              description: "The kernel has removed a path that was down for long. Check multipath -ll or nvme list-subsys."
  - name: LunfsPathLost is quiet
    interval: 1m
    input_series:
      - {series: 'lunfs_lun_paths{instance="h1",volume="/vm",device="/dev/mapper/a"}', values: "1x10 2x60"}
    alert_rule_test:
      - {eval_time: 19m, alertname: LunfsPathLost, exp_alerts: []}
      - {eval_time: 20m, alertname: LunfsPathLost, exp_alerts: []}

  - name: LunfsLocksBlocked fires
    interval: 1m
    input_series:
      - {series: 'lunfs_lock_waiters{instance="h1",volume="/vm"}', values: "2x60"}
      - {series: 'lunfs_lock_wait_duration_seconds_count{instance="h1",volume="/vm"}', values: "9x60"}
    alert_rule_test:
      - eval_time: 20m
        alertname: LunfsLocksBlocked
        exp_alerts:
          - exp_labels: {instance: h1, volume: /vm, severity: warning}
            exp_annotations:
              summary: "Operations on /vm are stuck behind locks on h1"
              description: "lunfs locks --waiters shows who holds them."
  - name: LunfsLocksBlocked is quiet
    interval: 1m
    input_series:
      - {series: 'lunfs_lock_waiters{instance="h1",volume="/vm"}', values: "2x60"}
      - {series: 'lunfs_lock_wait_duration_seconds_count{instance="h1",volume="/vm"}', values: "0+600x60"}
    alert_rule_test:
      - {eval_time: 19m, alertname: LunfsLocksBlocked, exp_alerts: []}
      - {eval_time: 20m, alertname: LunfsLocksBlocked, exp_alerts: []}

  - name: LunfsJournalFull fires
    interval: 1m
    input_series:
      - {series: 'lunfs_journal_used_bytes{instance="h1",volume="/vm"}', values: "95x60"}
      - {series: 'lunfs_journal_size_bytes{instance="h1",volume="/vm"}', values: "100x60"}
    alert_rule_test:
      - eval_time: 20m
        alertname: LunfsJournalFull
        exp_alerts:
          - exp_labels: {instance: h1, volume: /vm, severity: warning}
            exp_annotations:
              summary: "The journal of h1 on /vm stays full"
              description: "Metadata changes faster than the LUN stores it. Check the latency of the LUN."
  - name: LunfsJournalFull is quiet
    interval: 1m
    input_series:
      - {series: 'lunfs_journal_used_bytes{instance="h1",volume="/vm"}', values: "70x60"}
      - {series: 'lunfs_journal_size_bytes{instance="h1",volume="/vm"}', values: "100x60"}
    alert_rule_test:
      - {eval_time: 19m, alertname: LunfsJournalFull, exp_alerts: []}
      - {eval_time: 20m, alertname: LunfsJournalFull, exp_alerts: []}

  - name: LunvmVmDown fires
    interval: 1m
    input_series:
      - {series: 'lunvm_vm_down{instance="h1",vm="web",directory="/vm/vms/web",state="crashed"}', values: "1x60"}
    alert_rule_test:
      - eval_time: 20m
        alertname: LunvmVmDown
        exp_alerts:
          - exp_labels: {vm: web, directory: /vm/vms/web, severity: critical}
            exp_annotations:
              summary: "VM web has crashed or waits for its restart"
              description: "lunvm show gives the reason."
  - name: LunvmVmDown is quiet
    interval: 1m
    input_series:
      - {series: 'lunvm_vm_down{instance="h1",vm="web",directory="/vm/vms/web",state="crashed"}', values: "_x19 1"}
    alert_rule_test:
      - {eval_time: 19m, alertname: LunvmVmDown, exp_alerts: []}
      - {eval_time: 20m, alertname: LunvmVmDown, exp_alerts: []}

  - name: LunvmVmStuck fires
    interval: 1m
    input_series:
      - {series: 'lunvm_vm_state{instance="h1",vm="web",directory="/vm/vms/web",state="io_error"}', values: "1x60"}
    alert_rule_test:
      - eval_time: 20m
        alertname: LunvmVmStuck
        exp_alerts:
          - exp_labels: {vm: web, directory: /vm/vms/web, instance: h1, severity: critical}
            exp_annotations:
              summary: "VM web is stuck on h1"
              description: "A disk is unavailable or full, or its supervisor does not answer. Run lunvm show and lunfs doctor."
  - name: LunvmVmStuck is quiet
    interval: 1m
    input_series:
      - {series: 'lunvm_vm_state{instance="h1",vm="web",directory="/vm/vms/web",state="paused"}', values: "1x60"}
    alert_rule_test:
      - {eval_time: 19m, alertname: LunvmVmStuck, exp_alerts: []}
      - {eval_time: 20m, alertname: LunvmVmStuck, exp_alerts: []}

  - name: LunvmHaWarning fires
    interval: 1m
    input_series:
      - {series: 'lunvm_ha_warning{instance="h1",kind="no-host",vm="web",directory="/vm/vms/web"}', values: "1x60"}
    alert_rule_test:
      - eval_time: 20m
        alertname: LunvmHaWarning
        exp_alerts:
          - exp_labels: {kind: no-host, vm: web, directory: /vm/vms/web, severity: warning}
            exp_annotations:
              summary: "High availability warns of web: no-host"
              description: "A protected VM is off, or would not restart after a failure. lunvm ha status gives the reason."
  - name: LunvmHaWarning is quiet
    interval: 1m
    input_series:
      - {series: 'lunvm_ha_warning{instance="h1",kind="off",vm="web",directory="/vm/vms/web"}', values: "_x18 1 1"}
    alert_rule_test:
      - {eval_time: 20m, alertname: LunvmHaWarning, exp_alerts: []}

  - name: LunvmCondition fires
    interval: 1m
    input_series:
      - {series: 'lunvm_condition{instance="h1",kind="vm-backup-failed",level="warning",vm="db"}', values: "1x60"}
      - {series: 'lunvm_condition{instance="h2",kind="vm-backup-failed",level="warning",vm="db"}', values: "1x60"}
    alert_rule_test:
      - eval_time: 25m
        alertname: LunvmCondition
        exp_alerts:
          - exp_labels: {kind: vm-backup-failed, vm: db, severity: warning}
            exp_annotations:
              summary: "lunvm reports vm-backup-failed for db"
              description: "lunvm status gives the cause."
  - name: LunvmCondition is quiet
    interval: 1m
    input_series:
      - {series: 'lunvm_condition{instance="h1",kind="no-backup",level="note"}', values: "1x60"}
      - {series: 'lunvm_condition{instance="h1",kind="vm-down",level="error",vm="db"}', values: "1x60"}
    alert_rule_test:
      - {eval_time: 25m, alertname: LunvmCondition, exp_alerts: []}
  - name: LunvmNoStandby fires
    interval: 1m
    input_series:
      - {series: 'lunvm_ft_standby_ready{instance="h1",vm="db",directory="/vm/vms/db"}', values: "1x15 0x45"}
    alert_rule_test:
      - eval_time: 20m
        alertname: LunvmNoStandby
        exp_alerts:
          - exp_labels: {instance: h1, vm: db, directory: /vm/vms/db, severity: warning}
            exp_annotations:
              summary: "The fault-tolerant VM db has no standby"
              description: "It would lose its memory if h1 failed. lunvm ft status gives the reason."
  - name: LunvmNoStandby is quiet
    interval: 1m
    input_series:
      - {series: 'lunvm_ft_standby_ready{instance="h1",vm="db",directory="/vm/vms/db"}', values: "1x18 0 0"}
    alert_rule_test:
      - {eval_time: 20m, alertname: LunvmNoStandby, exp_alerts: []}

  - name: LunfsScheduleLate fires
    interval: 1m
    input_series:
      - {series: 'lunfs_schedule_age_seconds{instance="h1",directory="/vm/a",schedule="hourly"}', values: "7400+60x60"}
      - {series: 'lunfs_schedule_interval_seconds{instance="h1",directory="/vm/a",schedule="hourly"}', values: "3600x60"}
    alert_rule_test:
      - eval_time: 20m
        alertname: LunfsScheduleLate
        exp_alerts:
          - exp_labels: {directory: /vm/a, schedule: hourly, severity: warning}
            exp_annotations:
              summary: "The schedule hourly of /vm/a takes no snapshots"
              description: "lunfs schedule list shows the last error."
  - name: LunfsScheduleLate is quiet
    interval: 1m
    input_series:
      - {series: 'lunfs_schedule_age_seconds{instance="h1",directory="/vm/a",schedule="hourly"}', values: "2400+60x60"}
      - {series: 'lunfs_schedule_interval_seconds{instance="h1",directory="/vm/a",schedule="hourly"}', values: "3600x60"}
      - {series: 'lunfs_schedule_failed{instance="h1",directory="/vm/a",schedule="hourly"}', values: "0x60"}
    alert_rule_test:
      - {eval_time: 20m, alertname: LunfsScheduleLate, exp_alerts: []}

  - name: LunvmVmRestarted fires
    interval: 1m
    input_series:
      - {series: 'lunvm_ha_restarts_total{instance="h1"}', values: "0x14 1x60"}
    alert_rule_test:
      - eval_time: 20m
        alertname: LunvmVmRestarted
        exp_alerts:
          - exp_labels: {instance: h1, severity: warning}
            exp_annotations:
              summary: "Pacemaker has restarted a failed VM on h1"
              description: "lunfs events --kind vm shows which."
  - name: LunvmVmRestarted is quiet
    interval: 1m
    input_series:
      - {series: 'lunvm_ha_restarts_total{instance="h1"}', values: "1x60"}
    alert_rule_test:
      - {eval_time: 19m, alertname: LunvmVmRestarted, exp_alerts: []}
      - {eval_time: 20m, alertname: LunvmVmRestarted, exp_alerts: []}

  - name: LunvmMigrationFailed fires
    interval: 1m
    input_series:
      - {series: 'lunvm_migrations_total{instance="h1",outcome="failed"}', values: "0x14 1x60"}
    alert_rule_test:
      - eval_time: 20m
        alertname: LunvmMigrationFailed
        exp_alerts:
          - exp_labels: {instance: h1, severity: warning}
            exp_annotations:
              summary: "A live migration from h1 has failed"
              description: "lunfs events --kind vm.migrate shows the reason."
  - name: LunvmMigrationFailed is quiet
    interval: 1m
    input_series:
      - {series: 'lunvm_migrations_total{instance="h1",outcome="failed"}', values: "0x60"}
      - {series: 'lunvm_migrations_total{instance="h1",outcome="completed"}', values: "0x14 1x60"}
    alert_rule_test:
      - {eval_time: 19m, alertname: LunvmMigrationFailed, exp_alerts: []}
      - {eval_time: 20m, alertname: LunvmMigrationFailed, exp_alerts: []}

  - name: LunfsReplicationLate fires
    interval: 1m
    input_series:
      - {series: 'lunfs_replication_age_seconds{instance="h1",directory="/vm/a",role="primary"}', values: "0+60x60"}
      - {series: 'lunfs_replication_interval_seconds{instance="h1",directory="/vm/a",role="primary"}', values: "300x60"}
    alert_rule_test:
      - {eval_time: 15m, alertname: LunfsReplicationLate, exp_alerts: []}
      - eval_time: 20m
        alertname: LunfsReplicationLate
        exp_alerts:
          - exp_labels: {directory: /vm/a, role: primary, severity: warning}
            exp_annotations:
              summary: "The copy of /vm/a is older than two intervals"
              description: "lunfs replicate status at the source shows the last error."
  - name: LunfsReplicationLate is quiet
    interval: 1m
    input_series:
      - {series: 'lunfs_replication_age_seconds{instance="h1",directory="/vm/a",role="primary"}', values: "590x60"}
      - {series: 'lunfs_replication_age_seconds{instance="stale",directory="/vm/a",role="primary"}', values: "0+60x60"}
      - {series: 'lunfs_replication_interval_seconds{instance="h1",directory="/vm/a",role="primary"}', values: "300x60"}
    alert_rule_test:
      - {eval_time: 20m, alertname: LunfsReplicationLate, exp_alerts: []}
