# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# shellcheck disable=SC2016 # scripts for other shells
# Two Linux guests with private memory, on a host that merges equal pages.

merged_mib() { on n1 awk '{ print int($1 / 256) }' /sys/kernel/mm/ksm/pages_sharing; }
has_scanned() { on n1 awk '{ exit $1 < 3 }' /sys/kernel/mm/ksm/full_scans; }

are_merged() {
    local number
    for number in 1 2; do
        guest_create n1 "$number" --pages ksm
        guest_start n1 "$number"
        in_guest "$number" 'dd if=/dev/vda of=/same bs=1M count=16 status=none'
    done
    expect_equal "unasked" "$(merged_mib)" 0
    on n1 sh -c 'cd /sys/kernel/mm/ksm && echo 5000 > pages_to_scan && echo 1 > run'
    wait_until 300 "the host to have looked at all pages" has_scanned
    on n1 sh -c 'echo 0 > /sys/kernel/mm/ksm/run'
    echo "$(merged_mib) MiB are spared"
    [ "$(merged_mib)" -ge 16 ]
}

part_again() {
    local sum
    sum=$(in_guest 2 'md5sum /same')
    in_guest 1 'dd if=/dev/urandom of=/same bs=1M count=16 conv=notrunc status=none &&
        dd if=/same of=/data/same bs=1M oflag=direct status=none && dd if=/data/same bs=1M iflag=direct status=none | cmp - /same'
    expect_equal "the other's" "$(in_guest 2 'md5sum /same')" "$sum"
}

step "what two guests have alike is merged" are_merged
step "what one of them writes there is its own, and reaches its disk" part_again
