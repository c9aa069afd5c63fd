# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Two clusters, a and b, each with its own LUN, and a router between them that can be slowed and
# cut. Every node runs sshd, and root reaches every other node by its name. Source this file after
# tests/cluster/prologue.sh.
#
#     a1, a2 ── switch a ── 10.77.1.254  router  10.77.2.254 ── switch b ── b1, b2
# shellcheck disable=SC2016

_router() {
    nsenter --target "$ROUTER_PID" --net -- "$@"
}

_router_start() {
    local site subnet=0
    _namespace_spawn --net --pid
    ROUTER_PID=$SPAWNED_PID
    for site in a b; do
        subnet=$((subnet + 1))
        _switch_exec "$site" ip link add wan type veth peer name "to-$site" netns "$ROUTER_PID"
        _switch_exec "$site" ip link set wan master br0 up
        _router ip address add "10.77.$subnet.254/24" dev "to-$site"
        _router ip link set "to-$site" up
    done
    wan_heal
}

_ssh_configure() {
    local node folder=$RUN_DIR/ssh
    mkdir -p "$folder"
    ssh-keygen -q -t ed25519 -N '' -f "$folder/host"
    ssh-keygen -q -t ed25519 -N '' -f "$folder/user"
    cp "$folder/user.pub" "$folder/authorized_keys"
    echo "* $(cat "$folder/host.pub")" > "$folder/known_hosts"
    printf '%s\n' "HostKey $folder/host" "AuthorizedKeysFile $folder/authorized_keys" \
        "StrictModes no" "UsePAM no" "PidFile none" \
        "SetEnv HOME=$folder PATH=$PATH" > "$folder/sshd_config" # not the host's login scripts
    for node in "${!NODE_ADDRESS[@]}"; do
        printf 'Host %s\n    HostName %s\n' "$node" "${NODE_ADDRESS[$node]}"
    done > "$folder/ssh_config"
    printf '%s\n' "Host *" "IdentityFile $folder/user" "IdentitiesOnly yes" \
        "UserKnownHostsFile $folder/known_hosts" "UpdateHostKeys no" \
        "KexAlgorithms curve25519-sha256" >> "$folder/ssh_config"
}

_site_node_serve() {
    local node=$1
    node_exec "$node" ip route add 10.77.0.0/16 via "${NODE_ADDRESS[$node]%.*}.254"
    node_exec "$node" mount --bind "$RUN_DIR/ssh/ssh_config" /etc/ssh/ssh_config
    node_exec "$node" mkdir -p /run/sshd
    node_exec "$node" /usr/sbin/sshd -f "$RUN_DIR/ssh/sshd_config" -E "$RUN_DIR/$node/log/sshd"
    wait_until 20 "sshd of $node" _sshd_listens "$node"
    LUN=$RUN_DIR/lun-${NODE_CLUSTER[$node]} lunfs_mount "$node"
}

_sshd_listens() {
    [ -n "$(node_exec "$1" ss -Hltn 'sport = :22')" ]
}

_site_mount_all() {
    local node
    for node in ${CLUSTER_NODES[$1]}; do
        corosync_wait "$node" "$(_cluster_ids "$1")"
        _site_node_serve "$node"
    done
}

# sites_start "a1 a2" "b1 b2": volumes of LUN_MIB, mounted at $MOUNT on the nodes of their site.
sites_start() {
    local site node first
    # shellcheck disable=SC2086
    cluster_define a $1
    # shellcheck disable=SC2086
    cluster_define b $2
    _router_start
    _ssh_configure
    for node in $1 $2; do
        node_boot "$node"
        corosync_start "$node"
    done
    for site in a b; do
        truncate --size "${LUN_MIB:-2048}M" "$RUN_DIR/lun-$site"
        LUN=$RUN_DIR/lun-$site lunfs_format -L "site-$site"
    done
    _site_mount_all a &
    first=$!
    _site_mount_all b
    wait "$first"
}

# site_node_restart NODE: after node_kill.
site_node_restart() {
    node_start "$1"
    _site_node_serve "$1"
}

# sites_stop: unmounts, checks both volumes, and ends the nodes.
sites_stop() {
    local site node
    for site in a b; do
        for node in ${CLUSTER_NODES[$site]}; do
            if node_is_up "$node"; then lunfs_umount "$node"; fi
        done
        LUN=$RUN_DIR/lun-$site lunfs_fsck
        cluster_stop "$site"
    done
}

# Packets vanish; neither side is told.
wan_cut() {
    _router sh -c 'echo 0 > /proc/sys/net/ipv4/ip_forward'
}
wan_heal() {
    _router sh -c 'echo 1 > /proc/sys/net/ipv4/ip_forward'
}

# wan_slow RATE: in the notation of tc, such as 8mbit.
wan_slow() {
    _router tc qdisc replace dev to-a root tbf rate "$1" burst 128k latency 200ms
    _router tc qdisc replace dev to-b root tbf rate "$1" burst 128k latency 200ms
}
wan_fast() {
    _router tc qdisc delete dev to-a root
    _router tc qdisc delete dev to-b root
}

# wan_bytes SITE: how much the router has delivered to the site.
wan_bytes() {
    _router ip -json -statistics link show "to-$1" | jq '.[0].stats64.tx.bytes'
}
