# SPDX-License-Identifier: Apache-2.0
# Alert rules for lunfs and lunvm: see docs/reference/metrics.md.
# Every node reports facts of the whole volume, so alerts on those drop the instance. They keep the
# job: give each cluster its own.
groups:
  - name: lunfs
    rules:
      - alert: LunfsVolumeDown
        expr: lunfs_up == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.volume }} is not served on {{ $labels.instance }}"
          description: "The volume is not mounted, or its daemon does not answer. Run lunfs doctor on the host."

      - alert: LunfsMetricsMissing
        expr: up == 0 and on (job, instance) max_over_time(lunfs_up[1d])
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} no longer delivers metrics"
          description: "The host or its metrics service is down. Run lunfs nodes on another host."

      - alert: LunfsNoQuorum
        expr: lunfs_quorate == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is no active member for {{ $labels.volume }}"
          description: "It has no quorum, or is waiting to join. lunfs nodes shows what it waits for."

      - alert: LunfsSuspended
        expr: lunfs_suspended == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "I/O to {{ $labels.volume }} is suspended on {{ $labels.instance }}"
          description: "The LUN does not respond, or the node waits for a recovery. Check lunfs nodes and the paths."

      - alert: LunfsWasSuspended
        expr: increase(lunfs_suspensions_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "I/O to {{ $labels.volume }} was suspended on {{ $labels.instance }}"
          description: "VMs waited for their disks. lunfs events shows when and why."

      - alert: LunfsHeartbeatLate
        expr: max by (job, volume, node) (lunfs_heartbeat_age_seconds) > 5
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The heartbeat of {{ $labels.node }} on {{ $labels.volume }} is late"
          description: "The LUN is slow or unreachable for that node, or for the node that reads its heartbeat. Check their paths."

      - alert: LunfsNodeFenced
        expr: max by (job, volume, node) (lunfs_node_state{state="fenced"})
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} has been fenced from {{ $labels.volume }}"
          description: "It has failed and has not returned. lunfs nodes shows the time and the reason."

      - alert: LunfsNodeRecovered
        expr: sum by (job, volume) (increase(lunfs_recoveries_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "A node of {{ $labels.volume }} has failed, and its journal was replayed"
          description: "lunfs events shows which node, and how it was fenced."

      - alert: LunfsRecoveryStuck
        expr: max by (job, volume, node) (lunfs_node_state{state=~"fencing|recovering"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The recovery of {{ $labels.node }} on {{ $labels.volume }} does not finish"
          description: "Its files stay locked. lunfs nodes shows what the cluster waits for."

      - alert: LunfsFencingWeak
        expr: lunfs_fencing_warnings > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} may be unable to fence a failed host of {{ $labels.volume }}"
          description: "lunfs nodes on that host gives the reason and the remedy."

      - alert: LunfsNeedsFsck
        expr: max by (job, volume) (lunfs_needs_fsck) == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.volume }} has damaged metadata"
          description: "Run lunfs scrub, and plan an unmount on all hosts for fsck.lunfs."

      - alert: LunfsSpaceLow
        expr: min by (job, volume) (lunfs_available_bytes / lunfs_size_bytes) < 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.volume }} has less than 15 % of free space"
          description: "Delete files or snapshots, or grow the volume."

      - alert: LunfsSpaceCritical
        expr: min by (job, volume) (lunfs_available_bytes / lunfs_size_bytes) < 0.05
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.volume }} has less than 5 % of free space"
          description: "VMs with thin disks wait when it is full. Delete files or snapshots, or grow the volume."

      - alert: LunfsSpaceFillingUp
        expr: >-
          max by (job, volume) (predict_linear(lunfs_available_bytes[1h], 4 * 3600) < 0
          and lunfs_available_bytes / lunfs_size_bytes < 0.4)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.volume }} will be full within four hours at this rate"
          description: "Find the files that grow with lunfs top or lunfs du."

      - alert: LunfsOvercommitted
        expr: max by (job, volume) (lunfs_vm_provisioned_bytes / lunfs_size_bytes) > 2
        for: 15m
        labels: {severity: info}
        annotations:
          summary: "The VMs on {{ $labels.volume }} can grow to more than twice its size"
          description: "Watch the free space, and be ready to grow the volume."

      - alert: LunfsLunSlow
        expr: >-
          sum without (operation, le) (rate(lunfs_lun_request_duration_seconds_bucket{le="0.1"}[5m]))
          / sum without (operation) (rate(lunfs_lun_request_duration_seconds_count[5m])) < 0.95
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.device }} is slow on {{ $labels.instance }}"
          description: "More than 5 % of its requests take over 100 ms. Check the array and the paths, and find busy disks with lunfs top."

      - alert: LunfsLunErrors
        expr: increase(lunfs_lun_errors_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.device }} has failed requests on {{ $labels.instance }}"
          description: "Check the kernel log, the paths and the array."

      - alert: LunfsDiskErrors
        expr: increase(lunfs_disk_errors_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Requests to {{ $labels.file }} have failed on {{ $labels.instance }}"
          description: "The guest has seen I/O errors. Check the log of lunfsd and the free space."

      - alert: LunfsPathDown
        expr: lunfs_lun_path_up == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Path {{ $labels.path }} to {{ $labels.device }} is down on {{ $labels.instance }}"
          description: "Check the cable, the switch and the port of the array."

      - alert: LunfsPathLost
        expr: lunfs_lun_paths < max_over_time(lunfs_lun_paths[1d])
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.device }} has fewer paths than before on {{ $labels.instance }}"
          description: "The kernel has removed a path that was down for long. Check multipath -ll or nvme list-subsys."

      - alert: LunfsLocksBlocked
        expr: lunfs_lock_waiters > 0 and rate(lunfs_lock_wait_duration_seconds_count[5m]) < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Operations on {{ $labels.volume }} are stuck behind locks on {{ $labels.instance }}"
          description: "lunfs locks --waiters shows who holds them."

      - alert: LunfsJournalFull
        expr: lunfs_journal_used_bytes / lunfs_journal_size_bytes > 0.9
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The journal of {{ $labels.instance }} on {{ $labels.volume }} stays full"
          description: "Metadata changes faster than the LUN stores it. Check the latency of the LUN."

  - name: lunfs-replication
    rules:
      # A copy is between one and two intervals old just before the next one arrives. Both sites
      # report the age, so this also fires at the target when the source is down.
      - alert: LunfsReplicationLate
        expr: >-
          min by (job, directory, role) (lunfs_replication_age_seconds)
          > 2 * max by (job, directory, role) (lunfs_replication_interval_seconds) + 120
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The copy of {{ $labels.directory }} is older than two intervals"
          description: "lunfs replicate status at the source shows the last error."

      - alert: LunfsScheduleLate
        expr: >-
          min by (job, directory, schedule) (lunfs_schedule_age_seconds)
          > 2 * max by (job, directory, schedule) (lunfs_schedule_interval_seconds) + 120
          or max by (job, directory, schedule) (lunfs_schedule_failed) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The schedule {{ $labels.schedule }} of {{ $labels.directory }} takes no snapshots"
          description: "lunfs schedule list shows the last error."

  - name: lunvm
    rules:
      - alert: LunvmVmDown
        expr: max by (job, vm, directory) (lunvm_vm_down)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "VM {{ $labels.vm }} has crashed or waits for its restart"
          description: "lunvm show gives the reason."

      - alert: LunvmVmStuck
        expr: max without (state) (lunvm_vm_state{state=~"io_error|unknown"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "VM {{ $labels.vm }} is stuck on {{ $labels.instance }}"
          description: "A disk is unavailable or full, or its supervisor does not answer. Run lunvm show and lunfs doctor."

      - alert: LunvmHaWarning
        expr: max by (job, kind, vm, directory) (lunvm_ha_warning)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "High availability warns of {{ or $labels.vm \"the cluster\" }}: {{ $labels.kind }}"
          description: "A protected VM is off, or would not restart after a failure. lunvm ha status gives the reason."

      - alert: LunvmNoStandby
        expr: lunvm_ft_standby_ready == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The fault-tolerant VM {{ $labels.vm }} has no standby"
          description: "It would lose its memory if {{ $labels.instance }} failed. lunvm ft status gives the reason."

      - alert: LunvmCondition
        expr: max by (job, kind, vm) (lunvm_condition{level!="note", kind=~".*backup.*|job-.*|alerts-.*|store-.*|unchecked"})
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: "lunvm reports {{ $labels.kind }} for {{ or $labels.vm \"the cluster\" }}"
          description: "lunvm status gives the cause."

      - alert: LunvmVmRestarted
        expr: increase(lunvm_ha_restarts_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Pacemaker has restarted a failed VM on {{ $labels.instance }}"
          description: "lunfs events --kind vm shows which."

      - alert: LunvmMigrationFailed
        expr: sum without (outcome) (increase(lunvm_migrations_total{outcome="failed"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "A live migration from {{ $labels.instance }} has failed"
          description: "lunfs events --kind vm.migrate shows the reason."
