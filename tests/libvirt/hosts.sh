# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Debian's libvirt on the nodes of cluster.sh: source this file after tests/cluster/prologue.sh.
#
# A host is a node with a root of its own (host-init), in which libvirtd runs and the volume is /vm. libvirt keeps the
# settings of its package, except that the hosts accept each other's TCP connections without authentication: their
# network exists only inside the test. LIBVIRT_ROOTS is where the roots are kept between runs.
# shellcheck disable=SC2016

. "$REPOSITORY/tests/lib/manual.sh"

LIBVIRT_ROOTS=${LIBVIRT_ROOTS:-$BUILD/libvirt}

# host_exec NODE COMMAND...
host_exec() {
    node_exec "$1" nsenter --target "$(< "$RUN_DIR/$1/host/pid")" --mount -- \
        env -i PATH=/usr/sbin:/usr/bin LC_ALL=C.UTF-8 "${@:2}"
}

# host_write NODE FILE: appends stdin to a file of the host.
host_write() {
    host_exec "$1" sh -c 'cat >> "$1"' sh "$2"
}

# on NODE VIRSH_ARGUMENT...
on() {
    host_exec "$1" timeout 300 virsh --quiet --connect qemu:///system "${@:2}"
}

_host_has_settled() { [ -s "$1/pid" ] || ! kill -0 "$2"; }

# host_start NODE SUITE: the root, without libvirtd yet.
host_start() {
    local node=$1 folder=$RUN_DIR/$1/host other
    mkdir -p "$folder"
    node_spawn "$node" "$RUN_DIR/$node/log/host-init" unshare --mount --propagation private \
        "$REPOSITORY/tests/libvirt/host-init" "$LIBVIRT_ROOTS/$2/tree" "$folder" "$MOUNT"
    disown "$SPAWNED_PID"
    wait_until 60 "the root of $node" _host_has_settled "$folder" "$SPAWNED_PID"
    [ -s "$folder/pid" ] || fail "no root for $node: $(< "$RUN_DIR/$node/log/host-init")"
    for other in "${!NODE_ADDRESS[@]}"; do
        echo "${NODE_ADDRESS[$other]} $other"
    done | host_write "$node" /etc/hosts
    host_write "$node" /etc/libvirt/libvirtd.conf << END
host_uuid = "$(< /proc/sys/kernel/random/uuid)"
listen_tls = 0
listen_tcp = 1
auth_tcp = "none"
log_outputs = "3:file:/var/log/libvirt/libvirtd.log"
END
    host_exec "$node" virtlogd --daemon
}

# libvirtd_start NODE: each node gets another boot time, as real hosts have. libvirt stamps the owners that it records
# in an image's xattrs with it, and discards records with another stamp.
libvirtd_start() {
    host_exec "$1" unshare --time --boottime "$((NODE_ID[$1] * 1000))" --fork libvirtd --daemon --listen
    wait_until 120 "libvirtd of $1" on "$1" version
}

# libvirtd_stop NODE: its guests keep running.
libvirtd_stop() {
    host_exec "$1" pkill -x libvirtd
    wait_until 60 "libvirtd of $1 to end" not host_exec "$1" pgrep -x -r S,R,D libvirtd
}

# host_stop NODE: lets go of the volume.
host_stop() {
    libvirtd_stop "$1"
    host_exec "$1" pkill -x virtlogd
    node_exec "$1" kill "$(< "$RUN_DIR/$1/host/pid")"
}

# hosts_start SUITE: nodes n1 and n2 with a new volume, as hosts of that Debian release.
hosts_start() {
    # shellcheck disable=SC2034 # for guests.sh
    HOST_SUITE=$1
    "$REPOSITORY/tests/libvirt/build-root" "$1" "$LIBVIRT_ROOTS/$1"
    lunfs_start_all n1 n2
    host_start n1 "$1"
    host_start n2 "$1"
}

hosts_stop() {
    local node
    for node in n1 n2; do
        if node_is_up "$node"; then host_stop "$node"; fi
    done
    lunfs_stop_all
}

manual_block() { manual_page_block libvirt "$1"; }

# manual_run NODE NAME: runs that block's commands on a host.
manual_run() {
    local commands
    commands=$(manual_block "$2")
    host_exec "$1" timeout 300 bash -e -x -c "$commands"
}
