# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Kubernetes on the nodes of cluster.sh: source this file inside contain, after tests/cluster/prologue.sh. It needs `fetch`.
#
#     switch, $KUBE_API: control plane, kubectl ═══ each node: corosync, lunfs at $MOUNT, containerd, kubelet
#
#     kube_define n1 n2
#     kube_add_image "$BUILD/lunfs-csi.tar"
#     kube_start
#     kubectl ...
#     kube_stop
#
# Nothing has a route outside, so no image can be pulled. There is no pod network: every pod needs hostNetwork.
. "$REPOSITORY/tests/lib/systemd.sh"
. "$REPOSITORY/tests/kubernetes/control-plane.sh"

# kubelet retries a mount after up to two minutes.
KUBE_WAIT_SECONDS=${KUBE_WAIT_SECONDS:-300}

_kube_read_tunables() {
    local path
    while read -r path _; do echo "$path=$(< "/proc/sys/$path")"; done < "$REPOSITORY/tests/kubernetes/tunables.list"
}

kube_host_is_unchanged() { expect_equal "the test host's kernel parameters" "$(_kube_read_tunables)" "$KUBE_TUNABLES"; }

# kube_define NODE...: not in a subshell.
kube_define() {
    KUBE_TUNABLES=$(_kube_read_tunables)
    cluster_define main "$@"
    NODE_CLUSTER[control]=main # so that its logs are kept
    mkdir -p "$KUBE/images"
    _kube_make_shell_image
}

# --- images: a node imports them when it starts ---------------------------------------------------------

kube_add_image() { cp "$1" "$KUBE/images/"; }

# kube_make_image NAME:TAG ROOT_FOLDER ENTRYPOINT...
kube_make_image() {
    local work
    work=$(mktemp -d "$KUBE/image.XXXXXX")
    tar -C "$2" -cf "$work/layer.tar" .
    jq -n --arg architecture "$(dpkg --print-architecture)" --arg layer "sha256:$(sha256sum < "$work/layer.tar" | cut -d ' ' -f 1)" \
        '{$architecture, os: "linux", config: {Entrypoint: $ARGS.positional}, rootfs: {type: "layers", diff_ids: [$layer]}}' \
        --args "${@:3}" > "$work/config.json"
    jq -n --arg name "$1" '[{Config: "config.json", RepoTags: [$name], Layers: ["layer.tar"]}]' > "$work/manifest.json"
    tar -C "$work" -cf "$KUBE/images/${work##*/}.tar" manifest.json config.json layer.tar
}

# localhost/shell:1 has /busybox. A pod that mounts its node's /usr can run all of Debian's programs.
_kube_make_shell_image() {
    install -D "$(command -v busybox)" "$KUBE/shell/busybox"
    ln -s usr/{bin,sbin,lib,lib64} "$KUBE/shell/"
    kube_make_image localhost/shell:1 "$KUBE/shell" /busybox sleep inf
}

# --- nodes -----------------------------------------------------------------------------------------------

# kube_wait ARGUMENT...: of kubectl wait.
kube_wait() { kubectl wait --timeout "${KUBE_WAIT_SECONDS}s" "$@"; }

kube_native_node_start() {
    local cgroup
    node_boot "$1"
    rm -f "$RUN_DIR/$1/log/corosync"
    corosync_start "$1"
    wait_until "$KUBE_WAIT_SECONDS" "$1 to be quorate" grep -q "is within the primary component" "$RUN_DIR/$1/log/corosync"
    lunfs_mount "$1"
    cgroup=$(mktemp -d "$(_cgroup_root)/lunfs-kubelet.XXXXXX")
    echo "$cgroup" >> "$RUN_DIR/cgroups"
    node_spawn "$1" "$RUN_DIR/$1/log/kubelet" env -i "PATH=$PATH" "BUILD=$BUILD" \
        "$REPOSITORY/tests/kubernetes/node-init" "$KUBE" "$1" "${NODE_ADDRESS[$1]}" "$cgroup"
    disown "$SPAWNED_PID"
}

# emulated.sh replaces these two.
kube_node_start() { kube_native_node_start "$1"; }
kube_node_exec() { node_exec "$@"; }

kube_node_is_ready() {
    kube_wait --for create "node/$1"
    kube_wait --for condition=Ready "node/$1"
    kube_host_is_unchanged
}

# A new volume of LUN_MIB with quotas, mounted on all nodes, which are ready for pods.
kube_start() {
    local node starter starters=()
    lun_make "${LUN_MIB:-2048}"
    lunfs_format -L test
    kube_control_plane_start
    for node in ${CLUSTER_NODES[main]}; do
        kube_node_start "$node" &
        starters+=($!)
    done
    for starter in "${starters[@]}"; do wait "$starter"; done
    kube_node_exec "$node" lunfs quota on "$MOUNT"
    for node in ${CLUSTER_NODES[main]}; do kube_node_is_ready "$node"; done
    kube_wait --for create serviceaccount/default
}

# After the pods with claims have been deleted. A mount that was left behind keeps its daemon, and fails this.
kube_stop() {
    local node
    for node in ${CLUSTER_NODES[main]}; do
        node_is_up "$node" || continue
        kube_node_exec "$node" umount "$MOUNT"
        wait_until "$KUBE_WAIT_SECONDS" "lunfsd of $node to end" not kube_node_exec "$node" pgrep -r S,R,D ^lunfsd
    done
    lunfs_fsck
    cluster_stop main
    kube_host_is_unchanged
}

# --- partitions ------------------------------------------------------------------------------------------

# kube_api_cut NODE, kube_api_heal NODE: Kubernetes loses the node, and corosync keeps it.
kube_api_cut() { _switch_exec main ip rule add to "${NODE_ADDRESS[$1]}" ipproto tcp sport 443 blackhole; }
kube_api_heal() { _switch_exec main ip rule del to "${NODE_ADDRESS[$1]}" ipproto tcp sport 443 blackhole; }

# kube_peers_cut NODE, kube_peers_heal NODE: corosync loses the node, and Kubernetes keeps it.
kube_peers_cut() {
    partition_make main "$1"
    _switch_exec main ip route add "${NODE_ADDRESS[$1]}" dev br1
}
kube_peers_heal() {
    partition_heal main
    _switch_exec main ip route del "${NODE_ADDRESS[$1]}" dev br1
}
