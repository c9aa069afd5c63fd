# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# What a guest must find unchanged, and what it must notice, on the engine $ENGINE: source this file after payload.sh.
# The caller defines `on`, and has a bridge br0 on n1. n2 is another node, or the same one.

lunvm_on() { on "$1" lunvm "${@:2}"; }
power_off() { lunvm_on n1 stop "$vm" --force; }

# new_vm NAME OPTION...: sets $vm.
new_vm() {
    vm=$MOUNT/$1
    lunvm_on n1 create "$vm" --engine "$ENGINE" --firmware "$PAYLOAD" --memory 64M --pages 4k "${@:2}"
}

# --- the generation ID -----------------------------------------------------------------------------

SEEN=$RUN_DIR/generations

# The guest's ID is the recorded one.
generation() {
    local id
    id=$(payload_ask n1 generation)
    expect_equal "the record" "$(on n1 jq -r .id "$vm/generation.json")" "$id"
    echo "$id"
}

is_same() { expect_equal "the ID after $1" "$(generation)" "$(tail -n 1 "$SEEN")"; }

is_new() {
    local id
    id=$(generation)
    [[ $id =~ ^[0-9a-f]{32}$ ]] || fail "the guest has the ID '$id'"
    ! grep -qsx "$id" "$SEEN" || fail "after $1 the guest has an earlier ID"
    echo "$id" >> "$SEEN"
}

boots_as() { lunvm_on n1 start "$vm" && "$@" && power_off; }

keeps_its_generation() {
    new_vm kept --disk 1M
    on n1 lunfs snapshot create "$vm" unused
    lunvm_on n1 start "$vm"
    is_new "the first start"
    lunvm_on n1 snapshot create "$vm" with-memory --memory
    lunvm_on n1 save "$vm"
    lunvm_on n1 restore "$vm"
    lunvm_on n1 reset "$vm"
    is_same "a snapshot, a restore of the saved VM, and a reset"
    power_off
    on n1 mkdir "$MOUNT/aside"
    lunvm_on n1 move-storage "$vm" "$MOUNT/aside"
    on n1 rm -f "$vm/disk0.raw"
    lunvm_on n1 move-storage "$vm" "$vm"
    lunvm_on n1 rename "$vm" "$MOUNT/renamed"
    vm=$MOUNT/renamed
    lunvm_on n1 set "$vm" --append quiet
    boots_as is_same "a storage migration, a new name and a new setting"
}

gets_a_new_generation() {
    vm=$MOUNT/renamed
    on n1 lunfs snapshot revert "$vm" unused
    boots_as is_new "lunfs's revert to a snapshot without a record"
    lunvm_on n1 snapshot create "$vm" disks
    on n1 lunfs snapshot revert "$vm" disks
    boots_as is_new "lunfs's revert"
    lunvm_on n1 snapshot revert "$vm" with-memory
    lunvm_on n1 reset "$vm"
    is_new "a revert with memory"
    power_off
    lunvm_on n1 backup "$vm" disks --output "$RUN_DIR/backup"
    lunvm_on n1 clone "$vm" "$MOUNT/clone"
    lunvm_on n1 restore "$MOUNT/restored" "$RUN_DIR/backup"
    vm=$MOUNT/clone boots_as is_new "a clone"
    vm=$MOUNT/restored boots_as is_new "the restore of a backup"
}

# --- slots -----------------------------------------------------------------------------------------

# The disks and NICs as the guest finds them: SLOT=KIND ...
slots() {
    payload_ask n1 "functions 1" | tr ' ' '\n' | sed -nE 's/^[01]:([0-9]+)\.0=(10421af4|10011af4)$/\1=disk/p
        s/^[01]:([0-9]+)\.0=(10411af4|10001af4)$/\1=virtio/p; s/^[01]:([0-9]+)\.0=100e8086$/\1=e1000/p' | xargs
}
has_slots() { expect_equal "the slots" "$(slots)" "$1"; }
recorded_slots() { on n1 jq -c '[.disk_slots, (.cards | map(.slot))]' "$vm/vm.json"; }

WAN=bridge=br0,mac=02:00:00:00:00:0a LAN=bridge=br0,mac=02:00:00:00:00:0b,model=e1000

devices_keep_their_slots() {
    new_vm slots --disk 1M --disk 1M --net "$WAN" --net "$LAN"
    lunvm_on n1 detach "$vm" --disk disk0.raw --net 02:00:00:00:00:0a
    lunvm_on n1 start "$vm"
    has_slots "9=disk 25=e1000"
    lunvm_on n1 attach "$vm" --disk 1M --net bridge=br0,slot=30
    refuses "cannot both be in slot 25" lunvm_on n1 attach "$vm" --net bridge=br0,slot=25
    lunvm_on n1 save "$vm"
    lunvm_on n1 restore "$vm"
    lunvm_on n1 reset "$vm"
    has_slots "8=disk 9=disk 25=e1000 30=virtio"
    [[ $(payload_ask n1 order) == *scsi@9/*scsi@8/* ]] || fail "the first disk does not boot first"
    power_off
}

nics_return_to_their_slots() {
    vm=$MOUNT/slots
    lunvm_on n1 detach "$vm" --net 02:00:00:00:00:0b
    lunvm_on n1 attach "$vm" --net "$LAN"
    lunvm_on n1 attach "$vm" --net "$WAN"
    expect_equal "the slots" "$(recorded_slots)" '[{"disk1.raw":9,"disk2.raw":8},[30,25,24]]'
    on n1 jq 'del(.disk_slots, .cards[].slot)' "$vm/vm.json" > "$RUN_DIR/plain.json"
    lunvm_on n1 define "$vm" "$RUN_DIR/plain.json"
    lunvm_on n1 clone "$vm" "$MOUNT/slots-clone"
    vm=$MOUNT/slots-clone
    expect_equal "after define and clone" "$(recorded_slots)" '[{"disk1.raw":9,"disk2.raw":8},[30,25,24]]'
    lunvm_on n1 detach "$vm" --disk vda
    expect_equal "without vda" "$(recorded_slots)" '[{"disk1.raw":9},[30,25,24]]'
    lunvm_on n1 set "$vm" --hardware 2 2>&1 | grep "move to other PCI slots"
    refuses "needs hardware level 3" lunvm_on n1 attach "$vm" --net bridge=br0,slot=31
    lunvm_on n1 detach "$vm" --net "$(on n1 jq -r '.cards[0].mac' "$vm/vm.json")" 2>&1 | grep "move to other PCI slots"
    lunvm_on n1 set "$vm" --hardware 3
    expect_equal "after raising the level" "$(recorded_slots)" '[{"disk1.raw":8},[24,25]]'
}

# QEMU's device needs a reset before it works again.
needs_to_be_a_bus_master() {
    new_vm master --disk 1M
    lunvm_on n1 start "$vm"
    local said
    said=$(payload_ask n1 unmastered)
    [[ $said == "silent answered" || ($ENGINE == qemu && $said == silent*) ]] || fail "the disk was: $said"
    power_off
}

# An agent that has its port open gets 5 s. The best of three, because the host may be busy.
does_not_wait_for_no_agent() {
    local try began
    new_vm lonely --disk 1M
    lunvm_on n1 start "$vm"
    for try in 1 2 3 none; do
        [ $try != none ] || fail "each snapshot has waited for an agent"
        began=$(clock_ms)
        lunvm_on n1 snapshot create "$vm" "try$try" | grep "crash-consistent.*agent does not respond"
        [ $(($(clock_ms) - began)) -ge 5000 ] || break
    done
    power_off
}

identity_cases() {
    test_case "$ENGINE: a snapshot does not wait 5 s for the agent of a closed port" does_not_wait_for_no_agent
    test_case "$ENGINE: the generation ID outlasts all but a rollback" keeps_its_generation
    test_case "$ENGINE: a revert, a clone and a restored backup get a new generation ID" gets_a_new_generation
    test_case "$ENGINE: disks and NICs keep their slots and their boot order" devices_keep_their_slots
    test_case "$ENGINE: a NIC returns to its slot; define, clone and other levels" nics_return_to_their_slots
    test_case "$ENGINE: a virtio disk that is no bus master writes nothing" needs_to_be_a_bus_master
}
