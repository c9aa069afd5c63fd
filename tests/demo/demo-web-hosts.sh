# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# The hosts of demo-web: the network of their VMs, their logs, and their power switches. Source this file after tests/web/cluster.sh.
#
# Each host's br0 has a cable to the bridge "guests" of the switch, where a DHCP server listens. That network, 10.78.0.0/24,
# has no way out.
# shellcheck disable=SC2016 # scripts for another shell

web_node_prepare() {
    _switch_exec main sh -ec '
        ip link show guests > /dev/null 2>&1 || ip link add name guests address 02:00:00:00:00:fe up type bridge forward_delay 0
        ip link delete "guests-$1" 2> /dev/null || true # that of its last boot may linger
        ip link add name "guests-$1" master guests up type veth peer name eth1 netns "$2"' sh "$1" "$(node_pid "$1")"
    on "$1" sh -ec '
        ip link add name br0 up type bridge forward_delay 0
        ip link set eth1 master br0 up
        ip address add "10.78.0.$1/24" dev br0
        ip route replace default via 10.78.0.254' sh "${NODE_ID[$1]}" # so that `--net auto` takes br0
    _demo_journal_start "$1"
}

# The host's own journald, which gets what the daemons write to their files.
_demo_journal_start() {
    local source
    printf '%s\n' '[Journal]' Storage=volatile ReadKMsg=no Audit= ForwardToWall=no > /etc/systemd/journald.conf
    printf '%032d\n' 1 > /etc/machine-id
    on "$1" mkdir -p /run/systemd
    _web_daemon "$1" journald /lib/systemd/systemd-journald
    wait_until 30 "journald of $1" on "$1" test -S /run/systemd/journal/stdout
    for source in lunfs:lunfsd corosync:corosync listen:lunvm web:lunvm-web; do
        touch "$RUN_DIR/$1/log/${source%:*}"
        _web_daemon "$1" journald systemd-cat --identifier "${source#*:}" tail -n 50 -F "$RUN_DIR/$1/log/${source%:*}"
    done
}

demo_dhcp_start() {
    _switch_exec main ip address add 10.78.0.254/24 dev guests
    : > "$RUN_DIR/leases"
    printf '%s\n' "interface guests" "start 10.78.0.100" "end 10.78.0.199" "option subnet 255.255.255.0" \
        "lease_file $RUN_DIR/leases" "pidfile $RUN_DIR/udhcpd.pid" > "$RUN_DIR/udhcpd.conf"
    _switch_exec main setsid --fork busybox udhcpd -f -a 100 "$RUN_DIR/udhcpd.conf" > "$RUN_DIR/dhcp" 2>&1 < /dev/null
}

_demo_refuse() {
    echo "demo-web: $*" >&2
    exit 1
}

_demo_check_host() { [[ ${1:-} == n[123] ]] || _demo_refuse "invalid host '${1:-}': give n1, n2 or n3"; }

_demo_count_hosts() {
    local node
    for node in "${HOSTS[@]}"; do ! node_is_up "$node" || echo "$node"; done | wc -l
}

power_off() {
    _demo_check_host "$@"
    node_is_up "$1" || _demo_refuse "$1 is already off"
    [ "$(_demo_count_hosts)" -eq 3 ] || _demo_refuse "another host is off, and one host alone has no quorum; use power_on first"
    node_kill "$1"
    echo "$1 is off. The other hosts now fence it and restart its VMs."
    [ "$1" != n1 ] || echo "Its web console is gone too; continue at $(web_url n2)"
}

# In a session of its own, because the host outlives the caller's terminal.
power_on() {
    _demo_check_host "$@"
    ! node_is_up "$1" || _demo_refuse "$1 is already on"
    setsid --wait bash -ec '. "$0/functions"; web_host_return "$1"; web_start "$1"' "$RUN_DIR" "$1" \
        >> "$RUN_DIR/log" 2>&1 < /dev/null || _demo_refuse "$1 has not booted: $(tail -n 5 "$RUN_DIR/log")"
    echo "$1 is back. Its VMs stay where they are until you migrate them."
}
