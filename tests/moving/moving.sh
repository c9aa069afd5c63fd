# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Three nodes that take machines from each other, and a payload that works hard: source this file inside contain.
# shellcheck disable=SC2016 # scripts for a node's shell
. "$REPOSITORY/tests/cluster/prologue.sh"
. "$REPOSITORY/tests/payload/payload.sh"
. "$REPOSITORY/tests/moving/halting.sh"
PATH=$BUILD/tests/halting:$PATH

on() { node_exec "$@"; }

# listen_on NODE
listen_on() {
    node_spawn "$1" "$RUN_DIR/$1/log/listen" lunvm listen
    disown "$SPAWNED_PID"
    wait_until 30 "$1 to listen" listens "$1"
}

listens() {
    [ -n "$(node_exec "$1" ss -H --listening --tcp sport = 7712)" ]
}

moving_start() {
    local node
    LUN_MIB=${LUN_MIB:-512} lunfs_start_all n1 n2 n3
    for node in n1 n2 n3; do listen_on "$node"; done
}

# start_working NODE: the machine boots, and keeps 4 MiB of memory and its disks busy.
start_working() {
    node_exec "$1" lunvm start "$vm"
    payload_ask "$1" scan
    payload_ask "$1" "pages 1024"
    payload_ask "$1" "records 1"
    payload_advances "$1" records 130
}

# runner_seen_by NODE: where it runs; nothing if it does not.
runner_seen_by() {
    machine_state "$1" | sed -n 's/^running on //p'
}

# works_on NODE: it runs there, and has found all of its pages and blocks as it left them.
works_on() {
    wait_until 60 "the machine to run on $1" machine_is "$1" "running on $1"
    payload_advances "$1" records 65
}

# disk_is_whole NODE: as n3 reads it from the LUN.
disk_is_whole() {
    payload_ask "$1" "records 0"
    payload_verify_disk "$(node_path n3)/${vm##*/}/disk0.raw" "$(payload_figure "$1" records)"
    payload_ask "$1" "records 1"
}

# fill_volume NODE: with files full-*.
fill_volume() {
    node_exec "$1" sh -c 'for size in 64M 4M 256K 16K; do
        while fallocate -l $size "$1/full-$((i += 1))" 2> /dev/null; do :; done; done' sh "$MOUNT"
}

# mount_again NODE: its daemon has died, and keepers have files open.
mount_again() {
    node_exec "$1" umount --lazy "$MOUNT"
    wait_until 20 "lunfsd of $1 to end" lunfs_is_gone "$1"
    lunfs_mount "$1"
}
