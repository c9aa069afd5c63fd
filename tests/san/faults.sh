# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# The faults of the SAN harness. A path is a host and a portal: a or b, which every host logs in to, or c, which
# path_add adds. These functions only cause the fault; drills.sh says what must hold.

# --- paths ---------------------------------------------------------------------------------------------

# path_silent HOST PORTAL: packets are dropped in both directions, and neither end is told.
path_silent() { _net ip link set "$2-$1" nomaster; }

# path_down HOST PORTAL: the connection is reset, and new ones are refused.
path_down() {
    array refuse "10.79.${PORTAL[$2]}.${1#h}"
    touch "$RUN_DIR/$1/refused-$2"
}

# path_back HOST PORTAL: ends either.
path_back() {
    if [ -e "$RUN_DIR/$1/refused-$2" ]; then
        array admit "10.79.${PORTAL[$2]}.${1#h}"
        rm "$RUN_DIR/$1/refused-$2"
    fi
    _net ip link set "$2-$1" master "fabric-$2"
}

# path_add HOST: the host logs in to portal c.
path_add() {
    on "$1" san-connect add "${PORTAL[c]}"
    touch "$RUN_DIR/$1/has-c"
}

# paths silent|down|back HOST...: all their paths.
paths() {
    local host portal
    for host in "${@:2}"; do
        for portal in a b c; do "path_$1" "$host" "$portal"; done
    done
}

# The number of paths that the host has logged in to, and of those that its multipath layer can use.
paths_configured() { if [ -e "$RUN_DIR/$1/has-c" ]; then echo 3; else echo 2; fi; }
paths_usable() {
    if [ "$TRANSPORT" = iscsi ]; then
        on "$1" multipathd show paths raw format '%t %T' | grep -c '^active ready' || true
    else
        on "$1" sh -c 'cat /sys/class/nvme/nvme*/state' | grep -c '^live' || true
    fi
}

_has_paths() { [ "$(paths_usable "$1")" -eq "$2" ]; }

# paths_await HOST [COUNT]: until so many are usable, or all.
paths_await() {
    local count=${2:-$(paths_configured "$1")}
    await 180 "$1 to have $count usable paths" _has_paths "$1" "$count"
}

# lun_fail HOST, lun_restore HOST: the host's I/O to the LUN fails at once, as it does when the last path's timeouts have
# run out and nothing queues. The initiator is told so directly, because its timeouts would hide a short outage.
# shellcheck disable=SC2016 # for the host's shell
lun_fail() {
    if [ "$TRANSPORT" = iscsi ]; then
        on "$1" sh -c 'multipathd disablequeueing maps && for state in /sys/block/sd*/device/state; do echo offline > $state; done' > /dev/null
    else
        paths down "$1"
        on "$1" sh -c 'for timeout in /sys/class/nvme/nvme*/fast_io_fail_tmo; do echo 0 > $timeout; done'
    fi
}

# shellcheck disable=SC2016
lun_restore() {
    if [ "$TRANSPORT" = iscsi ]; then
        on "$1" sh -c 'for state in /sys/block/sd*/device/state; do echo running > $state; done; multipathd restorequeueing maps' > /dev/null
    else
        paths back "$1"
        paths_await "$1"
        on "$1" sh -c 'for timeout in /sys/class/nvme/nvme*/fast_io_fail_tmo; do echo $1 > $timeout; done' sh "$([ "$NO_PATH" = queue ] && echo -1 || echo 5)"
    fi
}

# --- the array -----------------------------------------------------------------------------------------

# controller_fail SECONDS: controller A dies, and B takes so long to take the LUN over.
controller_fail() {
    _net ip link set a-array nomaster
    _net ip link set c-array nomaster
    array controller B change
    sleep "$1"
    array controller A non-optimized
    array controller B optimized
}

# Controller A returns and gets the LUN back.
controller_back() {
    _net ip link set a-array master fabric-a
    _net ip link set c-array master fabric-c
    array controller A optimized
    array controller B non-optimized
}

# backend_slow SECONDS: each write takes so long; 0 ends it.
backend_slow() { array delay $(($1 * 1000)); }

pool_fill() { array pool_fill; }
pool_grow() { array pool_grow; }

# The array loses its power, and with it whatever it had not flushed.
array_restart() {
    vm_kill array
    array_boot
    array_await
}

# --- hosts ---------------------------------------------------------------------------------------------

host_power_off() { vm_kill "$1"; }

host_power_on() {
    # An NVMe path that was added by hand is gone after a boot.
    [ "$TRANSPORT" = iscsi ] || rm -f "$RUN_DIR/$1/has-c"
    host_boot "$1"
    host_await "$1"
}

# With reservations the host's clocks stop too, so it wakes with a lease that looks valid. A lease alone is no protection
# against that, so without reservations its clocks keep running.
host_freeze() {
    if [ "$RESERVATIONS" = yes ]; then vm_monitor "$1" stop; else kill -STOP "$(vm_pid "$1")"; fi
}

host_wake() {
    if [ "$RESERVATIONS" = yes ]; then vm_monitor "$1" cont; else kill -CONT "$(vm_pid "$1")"; fi
}
