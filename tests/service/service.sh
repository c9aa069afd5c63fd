# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Two nodes with a VM "web", a place "vault" and a second site that cannot be reached, for the tests
# of the hosts' service. Source this file inside tests/lib/contain.
. "$REPOSITORY/tests/cluster/prologue.sh"
. "$REPOSITORY/tests/payload/payload.sh"

PATH=$BUILD:$PATH
VMS=$MOUNT/vms

on() { node_exec "$@"; }
create() { on n1 lunvm create "$1" --firmware "$PAYLOAD" --memory 64M --disk 1M "${@:2}" > /dev/null; }
replicate() { on n1 lunfs replicate add "$1" nowhere:/vm/copy --ssh-config "$RUN_DIR/ssh_config"; }
abilities() { on n1 lunvm hosts --no-vms --json | jq -r --arg host "$1" '.[] | select(.name == $host) | .abilities // [] | join(" ")'; }
has_ability() { abilities "$1" | matches -w "$2"; }
listens() { on "$1" grep -q ':1E20 0*:0000 0A' /proc/net/tcp; }

# service_start NODE [SUBCOMMAND]
service_start() {
    # shellcheck disable=SC2016 # for the node's shell
    on "$1" setsid --fork sh -c 'echo $$ > /run/service.pid && exec lunvm "$0"' "${2:-service}" >> "$RUN_DIR/$1/log/service" 2>&1 < /dev/null
}

service_stop() {
    local pid
    pid=$(on "$1" cat /run/service.pid)
    on "$1" kill "$pid"
    # Jobs have sessions of their own.
    wait_until 30 "the service and its workers to end" not on "$1" pgrep --session "$pid" --runstates D,R,S
}

# service_cluster_start [NODE]: lun_path_set works on that node.
service_cluster_start() {
    cd "$RUN_DIR" || return
    mkdir vault
    mount -t tmpfs -o size=16M lunfs-test vault
    mount -t tmpfs -o mode=0755 lunfs-test /var/lib # for the copy of the alerts' destinations
    mkdir /var/lib/corosync
    echo "ProxyCommand false" > ssh_config
    lun_make 512
    lunfs_format -L test
    cluster_start main n1 n2
    [ $# -eq 0 ] || lun_path_watch "$1"
    lunfs_mount n1
    lunfs_mount n2
    create web
    on n1 lunvm place add vault --backup "$RUN_DIR/vault"
}
