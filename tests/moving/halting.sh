# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# shellcheck disable=SC2016,SC2154 # scripts for a node's shell; $vm is the user's
# Nodes whose lunvm is that of halting.c. Who sources this has $vm, and `on NODE COMMAND...`.

has_no_machine() {
    on "$1" sh -c 'set -- /run/lunvm/"$1"-*; [ ! -e "$1" ] || flock -n "$1" true' sh "${vm##*/}"
}

# halt_at NODE STEP; halted NODE prints the process that stands there.
halt_at() {
    on "$1" sh -c 'rm -f /run/halt*; : > "/run/halt-$1"' sh "$2"
}

halted() {
    on "$1" sh -c 'pid=$(readlink /run/halted) && grep -q "^State:.T" "/proc/$pid/status" && echo "$pid"'
}
