# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# A guest with a virtio NIC and an e1000 on bridge=br0 migrates and comes back, while it echoes one
# endless TCP stream on each. Two hosts are enough.
# shellcheck disable=SC2016 # the guest expands its commands
. "$REPOSITORY/tests/guests/nic-guest.sh"

nic_addresses=(10.77.1.101 10.79.0.2) inner_mac=02:00:00:00:77:77

boots_with_both_models() {
    nic_guest_build "$RUN_DIR"
    _switch_exec main ip address add 10.79.0.1/24 dev br0
    machine n1 create 1 --kernel "$BUILD/machine/kernel/vmlinux" --initrd "$RUN_DIR/initramfs" --memory 160M \
        --append "console=ttyS0 quiet panic=-1 mitigations=off cryptomgr.notests address=${nic_addresses[0]}" \
        --net bridge=br0,queues=2,mac=02:00:00:00:00:01 --net bridge=br0,model=e1000,mac=02:00:00:00:00:02
    guest_start n1 1
    in_guest 1 "for path in /sys/bus/pci/drivers/e1000/*/net/*; do ip link set \${path##*/} name e1000; done;
        ip address add ${nic_addresses[1]}/24 dev e1000 && ip link set e1000 up"
    in_guest 1 "ip link add link \$(basename /sys/bus/virtio/drivers/virtio_net/*/net/*) name v7 type vlan id 7 &&
        ip link set v7 address $inner_mac && ip address add 10.7.0.2/24 dev v7 && ip link set v7 up"
    in_guest 1 'nc -ll -p 5000 -e cat > /dev/null 2>&1 &'
    wait_until 60 "the e1000 to answer" _call "${nic_addresses[1]}" true _switch_exec main
}

echoed_bytes() { stat --format %s "$RUN_DIR/echo-$1"; }
has_echoed() { [ "$(echoed_bytes "$1")" -ge "$2" ]; }

streams_advance() {
    local address
    for address in "${nic_addresses[@]}"; do
        wait_until 180 "the stream through $address" has_echoed "$address" $(($(echoed_bytes "$address") + (1 << 19)))
    done
}

switch_has_learnt() { grep -q "^$1 dev port-$2 " <(_switch_exec main bridge fdb show); }
has_no_taps() { ! on "$1" ip -brief link | matches '^lv'; }

# The guest never uses VLAN 7, so only its own announcement can tell the switch where that is.
hop() {
    local mac
    favour_mover "$1"
    machine "$2" migrate 1 "$2" --downtime 1000 --if-busy force
    for mac in 02:00:00:00:00:0{1,2} "$inner_mac"; do
        wait_until 60 "the switch to find $mac on $2" switch_has_learnt "$mac" "$2"
    done
    streams_advance
    wait_until 60 "the tap devices of $1 to disappear" has_no_taps "$1"
}

migrates_under_traffic() {
    local address
    for address in "${nic_addresses[@]}"; do
        : > "$RUN_DIR/echo-$address"
        seq inf | _switch_exec main socat - "TCP:$address:5000" > "$RUN_DIR/echo-$address" &
    done
    streams_advance
    hop n1 n2
    hop n2 n1
    for address in "${nic_addresses[@]}"; do
        echo "$address has echoed $(echoed_bytes "$address") bytes"
        cmp --bytes "$(echoed_bytes "$address")" "$RUN_DIR/echo-$address" <(seq inf)
    done
    in_guest 1 '! dmesg | grep -E "BUG|Oops|Unit Hang|timed out|Reset adapter"'
    expect_equal "TCP checksum errors" "$(in_guest 1 "awk '/^Tcp: [0-9]/ { print \$NF }' /proc/net/snmp")" 0
    machine n1 stop 1 --force
}

step "a guest has a virtio NIC and an e1000 on the host's bridge" boots_with_both_models
step "it migrates under traffic on both, and announces its VLAN" migrates_under_traffic
