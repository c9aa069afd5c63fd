# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# shellcheck disable=SC2016 # scripts for other shells
# Linked clones of a Linux guest that has booted, on one host. CLONES=...: 2 to 10; 10 without it.
last_clone=$((${CLONES:-10} + 1))

# The guest gives each new card the address that its MAC ends with.
is_saved() {
    guest_create n1 1
    guest_start n1 1
    in_guest 1 'head -c 20000000 /dev/urandom > /kept; md5sum < /kept > /data/sum;
        { until card=$(grep -s -l ^02:00:00:00:02: /sys/class/net/eth*/address); [ -n "$card" ]; do sleep 5; done;
          name=$(echo "$card" | cut -d / -f 5); ip address add "10.77.1.1$(cut -d : -f 6 "$card")/24" dev "$name";
          ip link set "$name" up; } > /dev/console 2>&1 &'
    machine n1 save 1 --downtime 1000
}

available_mib() { on n1 awk '/^MemAvailable:/ { print int($2 / 1024) }' /proc/meminfo; }

are_cloned() {
    local number first_mib
    for number in $(seq 2 "$last_clone"); do
        machine n1 clone 1 "$VOLUME/guest$number" --linked
        machine n1 restore "$number"
        machine n1 attach "$number" --net "$(printf 'tap%d,02:00:00:00:02:%02d' "$number" "$number")"
        wait_until 120 "clone $number to answer" in_guest "$number" "echo $number > /who && cp /who /data/ && sync"
        [ "$number" -gt 2 ] || first_mib=$(available_mib)
    done
    echo "$(((first_mib - $(available_mib)) / (last_clone - 2))) MiB for each but the first"
}

are_their_own() {
    local number
    for number in $(seq 2 "$last_clone"); do
        expect_equal "clone $number" "$(in_guest "$number" 'cat /who; dd if=/data/who bs=4k iflag=direct status=none' | xargs)" "$number $number"
    done
    in_guest "$last_clone" 'test -s /data/sum && md5sum < /kept | cmp - /data/sum && ! dmesg | grep -E "BUG|Oops|I/O error" &&
        fio --max-jobs=4 --name=verify --filename=/data/fio --size=16M --direct=1 --ioengine=libaio --iodepth=32 --rw=randwrite
            --bsrange=4k-1M --verify=crc32c --verify_fatal=1' | grep 'err= 0'
}

step "a guest is saved" is_saved
step "its clones continue, and get NICs" are_cloned
step "each has its own memory and disk; fio verifies through a bounce region" are_their_own
