# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# shellcheck disable=SC2016 # scripts for another shell
# Guest 1 of hosts.sh as a fault-tolerant VM, and its counter (counter/counter.c): source this file in a scenario.
. "$REPOSITORY/tests/hosts/counter/client.sh"

# --- the counter -----------------------------------------------------------------------------------------

counter_start() {
    in_guest 1 'nc -l -p 7100 -e counter /data > /dev/null 2>&1 & until netstat -ltn | grep -q :7100; do usleep 100000; done'
    client_start 10.77.1.101 _switch_exec main
    client_advances 300
}

# counter_verify HOST: ends the client and the guest, and checks the guest's disk as that host reads it.
counter_verify() {
    local disk=$VOLUME/guest1/disk0.raw
    client_stop
    in_guest 1 '! dmesg | grep -E "BUG|Oops|I/O error|EXT4-fs error"'
    wait_until 120 "the guest to close its file system" in_guest 1 'mount -o remount,ro /data'
    machine "$1" stop 1 --force
    on "$1" e2fsck -fn "$disk" | tail -n 20
    on "$1" sh -c 'for log in synced direct; do debugfs -R "cat /$log" "$1" 2> /dev/null | uniq; done' sh "$disk" |
        logs_have_all_answers
    echo "the logs have all $(client_count) answers"
}

# --- the standby -----------------------------------------------------------------------------------------

# Pages of zeroes are not sent, which halves the time that emulated hosts need for a new standby.
guest_clears_free_memory() {
    in_guest 1 'mkdir -p /zeroes && mount -t ramfs none /zeroes &&
        dd if=/dev/zero of=/zeroes/file bs=1M count=$(awk "/^MemFree/ { print int(\$2 / 1024) - 8 }" /proc/meminfo) status=none &&
        umount /zeroes'
}

# guest_start_with_rings HOST: a VM that is large and fault tolerant when it starts has KVM's dirty rings in the place of bitmaps.
# Its spare memory is never used, so the hosts' pools can pretend to have it.
guest_start_with_rings() {
    local host
    for host in "${HOSTS[@]}"; do on "$host" sh -c 'mkdir -p /run/lunvm && printf "\0\0\0\0\0\1\0\0" > /run/lunvm/pool'; done
    machine "$1" set 1 --memory-max 8G
    machine "$1" "ft enable" 1
    machine "$1" start 1
    machine "$1" "ft disable" 1
    wait_until 300 "the guest to answer" in_guest 1 true
    on "$1" sh -c 'grep -qs " 00040000 .*kvm-vcpu" $(pgrep -x lunvm | sed "s|.*|/proc/&/maps|")' || fail "no ring is mapped"
}

ft_status() { machine "$1" "ft status" 1 --json; }

# shellcheck disable=SC2034 # for scenarios
_read_pair() {
    local pair
    pair=$(ft_status "$1" | jq -er 'select(.state == "ready") | "\(.host) \(.standby)"') && read -r PRIMARY STANDBY <<< "$pair"
}

# await_standby HOST: asks that host until the VM has a standby, and sets PRIMARY and STANDBY.
await_standby() { wait_until 600 "a standby" _read_pair "$1" || fail "$(ft_status "$1")"; }

# Only the connections to the standby's listener are cut. Corosync and the lock traffic pass.
link_rule() { on "$PRIMARY" ip rule "$1" to "${NODE_ADDRESS[$STANDBY]}" ipproto tcp dport 7712 blackhole; }

_log_count() { on "$PRIMARY" sh -c 'cat /run/lunvm/guest1-*/log' | grep -c "$1" || true; }
_has_logged_more() { [ "$(_log_count "$1")" -gt "$2" ]; }

# The link returns as soon as the primary has continued alone.
standby_catches_up() {
    local losses catch_ups
    losses=$(_log_count "runs without a standby") catch_ups=$(_log_count "on $STANDBY catches up")
    link_rule add
    wait_until 120 "the primary to continue alone" _has_logged_more "runs without a standby" "$losses"
    link_rule delete
    await_standby "$PRIMARY"
    expect "the standby has caught up" _has_logged_more "on $STANDBY catches up" "$catch_ups"
    echo "it has got $(ft_status "$PRIMARY" | jq '.copied_bytes / 1048576 | round') MiB"
}

runs_on() { [ "$(machine "$1" show 1 --json | jq -r '"\(.state) \(.node)"')" = "running $1" ]; }

has_no_supervisor() { on "$1" sh -c 'set -- /run/lunvm/guest1-*; [ ! -e "$1" ] || flock -n "$1" true'; }

# --- times, in milliseconds of a host's wall clock -------------------------------------------------------

# clock_offset_ms HOST: its clock less clock_ms.
clock_offset_ms() {
    on "$1" bash -c 'echo "${EPOCHREALTIME/.}"' | { read -r now_us && echo $((now_us / 1000 - $(clock_ms))); }
}

# event_ms HOST KIND SINCE_MS: when that host first recorded such an event after that time. Fails if it has not.
event_ms() {
    on "$1" sh -c 'lunfs events "$1" --kind "$2" --last 20 --json 2> /dev/null' sh "$VOLUME" "$2" |
        jq -e --arg host "$1" --argjson since "$3" 'map(select(.node == $host and .time_ms >= $since))[0].time_ms // empty'
}

# _last_ms PATTERN: the time of the last such line of the log on standard input.
_last_ms() { grep -aE "$1" | tail -n 1 | grep -oE '[0-9-]{10}T[0-9:.+]+' | date --file - +%s%3N; }

# fence_to_guest_ms HOST DEAD_HOST: from the end of the recovery until the vCPUs ran, by the logs of lunfsd and the VM there.
fence_to_guest_ms() {
    local recovered_ms running_ms
    recovered_ms=$(_last_ms " $2 \(slot [0-9]+\) is recovered" < "$RUN_DIR/$1/log/console") &&
        running_ms=$(on "$1" sh -c 'cat /run/lunvm/guest1-*/log' | _last_ms "migration step: runs") &&
        echo $((running_ms - recovered_ms))
}
