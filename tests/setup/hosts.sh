# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Hosts without systemd for the tests of `lunfs cluster`: source this file inside contain.
# shellcheck disable=SC2016 # scripts for a node's shell
. "$REPOSITORY/tests/cluster/prologue.sh"
. "$REPOSITORY/tests/setup/stock.sh"

CONF=/etc/corosync/corosync.conf

# boot NODE: as Debian leaves a host, with an /etc of its own.
boot() {
    node_boot "$1"
    stock_corosync_conf | node_exec "$1" sh -ec '
        mkdir /run/upper /run/work
        mount -t overlay -o lowerdir=/etc,upperdir=/run/upper,workdir=/run/work lunfs-test /etc
        rm -rf /etc/corosync/* /etc/lunfs
        mount -t tmpfs lunfs-test /var/lib/pacemaker
        mkdir /var/lib/pacemaker/cib
        printf "# no newline at the end" > /etc/fstab
        cat > "$1"' sh "$CONF"
}

# begin NODE...: such hosts, and a blank LUN.
begin() {
    local node
    rm -f "$LUN"
    truncate -s 1G "$LUN"
    cluster_define main "$@"
    trap 'cluster_stop main' EXIT
    for node in "$@"; do boot "$node"; done
}

host() { echo "$1=${NODE_ADDRESS[$1]}"; }
nodes() { for node in "$@"; do echo "--node=$(host "$node")"; done; }
cluster() { node_exec "$1" lunfs cluster "${@:2}"; }
init() { cluster "$1" init "$LUN" "$MOUNT" -o lease=20 "${@:2}"; }
is_mounted() { node_exec "$1" grep -qF " ${MOUNT// /\\040} fuse.lunfs " /proc/mounts; }

corosync_run() {
    node_exec "$1" corosync 2> /dev/null
    wait_until 30 "corosync of $1 to answer" node_exec "$1" corosync-cmapctl -g totem.cluster_name
}

# Names and contents of all that was written to the node's /etc.
etc_state() { node_exec "$1" sh -c 'cd /run/upper && find . -type f -exec sha256sum {} + | sort'; }

# refuses NODE PATTERN COMMAND...: it fails, says that, and leaves the node's /etc as it was.
refuses() {
    local before said
    before=$(etc_state "$1")
    said=$("${@:3}" 2>&1) && fail "${*:3}: succeeded"
    grep -qE -- "$2" <<< "$said" || fail "'$said' does not match '$2'"
    expect_equal "/etc of $1" "$(etc_state "$1")" "$before"
}

all_share() {
    local node
    for node in "$@"; do
        wait_until 60 "the mount on $node" is_mounted "$node"
        node_exec "$node" timeout 60 sh -c 'echo "$1" >> "$2"' sh "$node" "$MOUNT/shared-$#"
    done
    expect_equal "the shared file" "$(node_exec "$1" xargs -a "$MOUNT/shared-$#")" "$*"
}

SELECTED=$*
run() { [[ " ${SELECTED:-$2} " != *" $2 "* ]] || test_case "cluster setup: $1" "$2"; }
