# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# For claims that need the module: n1 and n2 are emulated hosts of tests/hosts, with Debian's kernel. The control plane and n3
# stay native. Source this file instead of prologue.sh and scenario.sh.
# shellcheck disable=SC2016 # scripts for another shell
KUBE_WAIT_SECONDS=900 KUBE_GRACE_SECONDS=90 HOST_MIB=2048
. "$REPOSITORY/tests/hosts/hosts.sh"
. "$REPOSITORY/tests/kubernetes/scenario.sh"

COROSYNC_TOKEN_MS=10000
MOUNT_OPTIONS=lease=60s,beat=5s,lanes=1

"$REPOSITORY/tests/vm/build-module" "$BUILD/machine"
mkdir -p "$RUN_DIR/installed/usr" # the hosts run the programs of $BUILD

kube_node_exec() {
    if [ "$1" = n3 ]; then node_exec "$@"; else on "$1" env "PATH=$PATH" "${@:2}"; fi
}

kube_node_start() {
    if [ "$1" = n3 ]; then kube_native_node_start "$1"; else _emulated_node_start "$1"; fi
}

# The host has one slow processor, of which corosync and lunfs must get their share. The timer slack saves most wake-ups of Go's runtime.
_emulated_node_start() {
    _host_boot "$1"
    wait_until "$KUBE_WAIT_SECONDS" "$1 to be quorate" grep -q "is within the primary component" "$RUN_DIR/$1/log/console"
    on "$1" sh -ec 'modprobe --dirname "$MODULE_TREE" --all loop crc32c_generic ext4 xfs;
        insmod "$BUILD/machine/direct/lunfs_direct.ko"; mount -t cgroup2 cgroup2 /sys/fs/cgroup; mkdir /sys/fs/cgroup/kubelet'
    kube_node_exec "$1" sh -c 'mount.lunfs /dev/sda "$1" -o "log=stderr,$2" > /dev/console 2>&1' sh "$MOUNT" "$MOUNT_OPTIONS"
    on "$1" bash -c "$(report_to "kubelet-$1")"'; echo 30000000 > /proc/self/timerslack_ns; GOGC=400 nice -n 10 "$@" &' bash \
        "$REPOSITORY/tests/kubernetes/node-init" "$KUBE" "$1" "${NODE_ADDRESS[$1]}" /sys/fs/cgroup/kubelet
}
