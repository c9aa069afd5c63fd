# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# An emulated host with the direct path, whose clock counts instructions: source this file.

# files_of_timed_commands [MORE_PROGRAMS...]
files_of_timed_commands() {
    local programs
    mapfile -t programs < <(type -P lunfs lunfsd "$BUILD/tests/aged_guest" nsenter timeout sh kill rm "$@")
    printf '%s\n' /bin /sbin /lib /lib64 /etc/{ld.so.cache,passwd,group,nsswitch.conf} "${programs[@]}"
    ldd "${programs[@]}" | grep -o '/[^ :]*' | sort -u
}

# Both nodes run on one vCPU. By default each would stop the other for whole ticks of 4 ms, which no second host does.
share_cpu_evenly() {
    local settings=/sys/kernel/debug/sched
    mount -t debugfs none /sys/kernel/debug
    echo HRTICK > "$settings/features"
    echo 1000000 > "$settings/latency_ns"
    echo 200000 | tee "$settings/min_granularity_ns" > "$settings/wakeup_granularity_ns"
}

# The clock races while the host waits for a file from outside. A file or link that is touched moves into its memory.
prepare_emulated_host() {
    local files
    mapfile -t files < "$1"
    modprobe --dirname "$MODULE_TREE" -a configfs fuse loop veth bridge crc32c_generic dm_thin_pool
    modprobe --dirname "$MODULE_TREE" null_blk nr_devices=0
    insmod "${MODULE_TREE%/*}/direct/lunfs_direct.ko"
    mount -t configfs none /sys/kernel/config
    share_cpu_evenly
    touch --no-dereference "${files[@]}"
    touch "${files[@]}"
}

# in_emulated_host COMMAND...: the command calls prepare_emulated_host.
in_emulated_host() {
    "$REPOSITORY/tests/vm/build-module" "$BUILD/machine" >&2
    MACHINE_MIB=6144 MACHINE_OPTIONS="-icount shift=0,sleep=off" "$REPOSITORY/tests/vm/in-machine" "$BUILD/machine" \
        env COROSYNC_TOKEN_MS=30000 "$@"
}
