# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# What `short` and `fence` leave out of the promises of the direct path. It needs GUESTS="h1.direct h2.direct".

drill "the worker of h1 is killed" worker_is_killed h1
drill "the daemon of h2 restarts" daemon_restarts h2
drill "I/O of all hosts fails for ${OUTAGE:=300} s" lun_stalls failing "$OUTAGE" "${HOSTS[@]}"
drill "h2 loses power" host_loses_power h2
