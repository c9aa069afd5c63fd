# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash disable=SC2016 # scripts for other shells
# A scenario of tests/hosts/run for one host of 4 GiB without swap: how many Linux guests of 512 MiB it runs, without
# `lunvm balance` and with it, up to 10. Each needs 128 MiB for data, and fills the rest with its cache.

# For one more to touch all of its memory.
has_room() { on n1 awk '/^MemAvailable:/ { exit $2 < 540 * 1024 }' /proc/meminfo; }
count() { on n1 sh -c 'ls /run/lunvm/*/control 2> /dev/null | wc -l'; }

# fill WHAT PATIENCE_S
fill() {
    local number
    while number=$(($(count) + 1)) && [ "$number" -le 10 ] && (wait_until "$2" "room" has_room) &> /dev/null; do
        guest_create n1 "$number" --memory 512M
        guest_start n1 "$number"
        in_guest "$number" 'dd if=/dev/zero of=/needed bs=1M count=128 status=none && truncate -s 400M /data/cached &&
            dd if=/data/cached of=/dev/null bs=1M status=none'
    done
    for number in $(seq "$(count)"); do in_guest "$number" 'test -s /needed && ! dmesg | grep "Out of memory"'; done
    on n1 grep -x "oom_kill 0" /proc/vmstat
    echo "| $1 | $(count) |"
}

step "as many as fit" fill "without" 1
on n1 sh -c 'lunvm balance --pool 2900M > /dev/console 2>&1 &'
step "with balloons" fill "with lunvm balance" 180
