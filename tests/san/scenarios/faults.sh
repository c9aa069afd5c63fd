# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Every fault once.

last=${HOSTS[-1]}
drill "the active path of h1 is silent" path_is_lost silent a h1
drill "the active path of every host is down" path_is_lost down a "${HOSTS[@]}"
drill "a path is added to h1" path_is_added h1
drill "all paths of h1 are silent for 20 s" lun_stalls held 20 h1
drill "all paths of all hosts are silent for 60 s" lun_stalls held 60 "${HOSTS[@]}"
drill "a controller fail-over takes 30 s" controller_fails_over 30
drill "the back end takes 15 s a write" backend_is_slow 15 45
drill "the thin pool is full for 20 s" pool_runs_full 20
drill "the array restarts" array_restart
drill "corosync restarts on h1" corosync_restarts h1
drill "the cluster network is away for 30 s" switch_reboots 30
if [ "$HOST_COUNT" -ge 3 ]; then
    drill "$last loses power" host_loses_power "$last"
    drill "h1 is frozen, fenced and woken" host_is_frozen h1
fi
