# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Debian's Pacemaker on the nodes of tests/lib/cluster.sh, with ledger guests: source this file inside contain.
# shellcheck disable=SC2016 # scripts for a node's shell
. "$REPOSITORY/tests/cluster/prologue.sh"
. "$REPOSITORY/tests/payload/payload.sh"
. "$REPOSITORY/tests/ha/ledger.sh"
LEDGER=$TESTS/ledger LEDGER_ROM=$TESTS/ledger.rom
has_kvm || LEDGER_ENGINE=qemu
VMS=$MOUNT/vms

on() { node_exec "$@"; }
witness() { echo "$RUN_DIR/$1/log/ledger"; }

# What the nodes get on top of /usr/sbin and of Pacemaker's agents.
stage_agents() {
    install -D -t "$RUN_DIR/sbin" "$REPOSITORY/fs/system/pacemaker/fence_lunfs"
    ln -s "$BUILD/mount.lunfs" "$BUILD/lunfsd" "$RUN_DIR/sbin/"
    install -D -t "$RUN_DIR/ocf/lunfs" "$REPOSITORY/fs/system/pacemaker/volume" "$REPOSITORY/hypervisor/system/pacemaker/vm"
}

# Pacemaker can panic a host through sysrq-trigger, which all nodes share with the real one.
node_prepare() {
    node_exec "$1" sh -ec '
        [ ! -e /proc/sysrq-trigger ] || mount --bind /dev/null /proc/sysrq-trigger
        mount -t overlay -o "lowerdir=$1/sbin:/usr/sbin" agents /usr/sbin
        mount -t overlay -o "lowerdir=$1/ocf:/usr/lib/ocf/resource.d" agents /usr/lib/ocf/resource.d
        install -d -o hacluster -g haclient "$2/pacemaker" "$2/pacemaker/cib" "$2/pacemaker/cores" "$2/pacemaker/pengine"
        mount --bind "$2/pacemaker" /var/lib/pacemaker
        install -d -o hacluster -g haclient "$2/log/pacemaker"
        mount --bind "$2/log/pacemaker" /var/log/pacemaker
        chmod 1777 /dev/shm
        install -d -o hacluster -g haclient /run/crm' sh "$RUN_DIR" "$RUN_DIR/$1"
}

_daemon() { node_exec "$1" setsid --fork "${@:3}" >> "$RUN_DIR/$1/log/$2" 2>&1 < /dev/null; }

pacemaker_start() {
    _daemon "$1" pacemakerd env PCMK_logfile=/var/log/pacemaker/log PCMK_logfacility=none pacemakerd
}

pacemaker_stop() {
    node_exec "$1" pkill -TERM -x pacemakerd
    wait_until 90 "Pacemaker of $1 to stop" not node_exec "$1" pgrep -x -r S,R,D pacemakerd
}

listener_start() {
    _daemon "$1" listen lunvm listen
    wait_until 30 "$1 to listen" _listens "$1"
}
_listens() { [ -n "$(node_exec "$1" ss -H --listening --tcp sport = 7712)" ]; }

services_start() {
    node_prepare "$1"
    _daemon "$1" ledger "$LEDGER" follow
    listener_start "$1"
    pacemaker_start "$1"
}

# A host counts as online while it is still joining.
_is_online() { node_exec "$1" crm_mon --output-as=xml | matches "<node name=\"$2\" .* online=\"true\" .* pending=\"false\""; }
# pacemaker_await NODE [ASKED]: until it has joined.
pacemaker_await() { wait_until 120 "Pacemaker of $1 to join" _is_online "${2:-$1}" "$1" 2> /dev/null; }

# The first election waits for dc-deadtime, 20 s by default.
_hurry() { node_exec "$1" crm_attribute --name dc-deadtime --update 2s 2> /dev/null; }

# ha_cluster_start NODE...: the volume, listeners and Pacemaker; high availability is not enabled yet.
ha_cluster_start() {
    HOSTS=("$@")
    stage_agents
    LUN_MIB=${LUN_MIB:-512} lunfs_start_all "$@"
    ha_services_start
}

ha_services_start() {
    local node
    for node in "${HOSTS[@]}"; do services_start "$node"; done
    wait_until 60 "Pacemaker's configuration" _hurry n1
    for node in "${HOSTS[@]}"; do pacemaker_await "$node" n1; done
}

# host_return NODE: after node_kill.
host_return() {
    node_start "$1"
    lunfs_mount "$1"
    services_start "$1"
    pacemaker_await "$1"
}

_has_volumes() {
    on "$1" cibadmin --query --xpath "//node_state[@uname='$1']//nvpair[starts-with(@name, 'lunfs-volume-') and @value='1']" &> /dev/null
}

# lun_return NODE: after lun_path_set. Pacemaker learns of it only at the volume's next monitor, and starts no VM there before.
lun_return() {
    lun_path_set "$1" pass
    wait_until 60 "$1 to rejoin" on "$1" lunfs health "$MOUNT" > /dev/null
    wait_until 60 "Pacemaker to see the volume on $1" _has_volumes "$1"
}

# vm_field ASKED NAME MEMBER: from `lunvm list`.
vm_field() { node_exec "$1" lunvm list --no-rates --json | jq -r --arg name "$2" ".[] | select(.name == \$name) | .$3"; }
vm_has() { [ "$(vm_field "$1" "$2" "$3")" = "$4" ]; }
# await_vm ASKED NAME MEMBER VALUE
await_vm() { wait_until "${PATIENCE:-60}" "the $3 of $2 to be $4" vm_has "$@"; }

# pacemaker_has ASKED NAME HOST: it believes that the VM runs there; an empty HOST is nowhere.
pacemaker_has() { [ "$(node_exec "$1" crm_resource --resource "vm-$2" --locate --quiet 2> /dev/null)" = "$3" ]; }

# settle ASKED: until Pacemaker has nothing left to do.
settle() { node_exec "$1" crm_resource --wait --timeout 90s; }

# no_failures ASKED
no_failures() { ! node_exec "$1" crm_mon --output-as=xml | grep '<failure ' || fail "Pacemaker has recorded a failure"; }

# press ASKED NAME KEY: on the guest's serial port. The console takes one client, so `ledger follow` sends it.
press() {
    node_exec "$(vm_field "$1" "$2" node)" sh -c 'ln -s "$2" "$(echo "/run/lunvm/$1"-*/console).key"' sh "$2" "$3"
}

# pool_set NODE MIB: the memory that the host has for VMs.
pool_set() {
    perl -e 'print pack "Q", shift() << 20' "$2" | node_exec "$1" sh -c 'mkdir -p /run/lunvm && cat > /run/lunvm/pool'
}

# verify_all ASKED NAME...
verify_all() {
    local name
    for name in "${@:2}"; do ledger_verify "$1" "$name" "$VMS/$name"; done
}

# step NAME FUNCTION: a test case that the following ones depend on.
step() {
    test_case "$@"
    [ "$TEST_STATUS" -eq 0 ] || exit 1
}

# ha_field NAME MEMBER: from `lunvm ha status` of n1.
ha_field() { on n1 lunvm ha status --json | jq -r --arg name "$1" ".vms[] | select(.name == \$name) | .$2"; }
ha_has() { [ "$(ha_field "$1" "$2")" = "$3" ]; }
ha_warns() { on n1 lunvm ha status | grep "^warning: $1"; }

# The supervisors of VMs that have arrived have the same command line.
listener_stop() {
    on "$1" kill "$(on "$1" ss -Hltp sport = 7712 | sed -n 's/.*pid=\([0-9]*\).*/\1/p')"
    wait_until 30 "the listener of $1 to end" not _listens "$1"
}

# has_booted COUNT NAME...: each still writes, after so many boots.
has_booted() {
    local name
    for name in "${@:2}"; do
        writes "$name"
        expect_equal "boots of $name" "$(boots_of "$name")" "$1"
    done
}

# gate_close NODE: each `lunfs export` there, and so each start of a VM, waits until gate_open.
gate_close() {
    local gate=$RUN_DIR/gate
    mkdir -p "$gate"
    cp --remove-destination "$BUILD/lunfs" "$gate/"
    printf '#!/bin/sh\ncase $* in export*) flock %s true ;; esac\nexec %s/lunfs "$@"\n' "$gate" "$gate" | install /dev/stdin "$gate/wrapper"
    on "$1" mount --bind "$gate/wrapper" "$BUILD/lunfs"
    exec {GATE}< "$gate"
    flock "$GATE"
}

# gate_open NODE
gate_open() {
    on "$1" umount --lazy "$BUILD/lunfs"
    flock --unlock "$GATE"
}

# lock_holder NODE PATH: the process that has locked the file. /proc/locks, and so lslocks, skips lines while other locks change.
lock_holder() {
    on "$1" test -e "$2" && on "$1" /usr/bin/python3 -c 'import fcntl, struct, sys
flock = struct.Struct("hhqqi4x")
kind, *_, holder = flock.unpack(fcntl.fcntl(open(sys.argv[1]), fcntl.F_GETLK, flock.pack(fcntl.F_WRLCK, 0, 0, 0, 0)))
sys.exit(1) if kind == fcntl.F_UNLCK else print(holder)' "$2"
}

# has_worker NODE [NAME]: an action of the agent for that VM, by default web, is at work.
has_worker() { lock_holder "$1" "/run/lunvm/.notes/vm-${2:-web}.worker" > /dev/null; }
