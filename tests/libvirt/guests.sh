# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Emulated guests under libvirt: source this file after hosts.sh. A guest is boot_sector.S, or Linux with
# tests/vm/guest_init.c. Its serial output on each host goes to a log of that host.

# emulator_workaround_xml MIB: without KVM, QEMU 7.2 loses some of the guest's own writes in a migration if the size of
# its RAM is a multiple of 256 KiB (cpu_physical_memory_sync_dirty_bitmap). libvirt allows only whole MiB.
emulator_workaround_xml() {
    local size=$(($1 * 1024 + 8))k
    [ "$HOST_SUITE" = bookworm ] || return 0
    echo "<commandline xmlns='http://libvirt.org/schemas/domain/qemu/1.0'>"
    printf "<arg value='%s'/>\n" -object "memory-backend-memfd,id=ram,size=$size,share=on" \
        -machine memory-backend=ram -m "$size"
    echo "</commandline>"
}

# domain_xml NAME VCPUS MORE_XML [OS_XML]
domain_xml() {
    cat << END
<domain type='qemu'>
  <name>$1</name>
  <uuid>$(md5sum <<< "$1" | cut -c 1-32)</uuid>
  <memory unit='MiB'>${GUEST_MIB:-32}</memory>
  <vcpu>$2</vcpu>
  <os><type arch='x86_64' machine='pc'>hvm</type>${4:-}</os>
  <features><acpi/></features>
  <devices>
    <serial type='file'><source path='/var/log/libvirt/$1.serial' append='on'/></serial>
    <controller type='usb' model='none'/>
    <memballoon model='none'/>
  </devices>
  $3
  $(emulator_workaround_xml "${GUEST_MIB:-32}")
</domain>
END
}

# domain_define NODE DOMAIN_XML_ARGUMENT...
domain_define() {
    domain_xml "${@:2}" | on "$1" define /dev/stdin
}

# boot_disk_make FILE: a raw disk with the small guest.
boot_disk_make() {
    dd if="$BUILD/tests/boot_sector.bin" of="$1" status=none
    truncate --size 16M "$1"
}

# guest_lines NODE DOMAIN
guest_lines() {
    tr -d '\r' 2> /dev/null < "$RUN_DIR/$1/log/libvirt/$2.serial" || true
}

# guest_last NODE DOMAIN ACK|HIGHEST: the number in the last such line; 0 if there is none. A migration can split a line
# between two hosts, so a hexadecimal number counts only if it is complete.
guest_last() {
    local number
    number=$(guest_lines "$1" "$2" | sed -n -E "s/.*GUEST $3 (0x[0-9a-f]{8}|[1-9][0-9]*)\$/\\1/p" | tail -n 1)
    echo "$((${number:-0}))"
}

# guest_highest DOMAIN: the highest record that was acknowledged on either host.
guest_highest() {
    { guest_last n1 "$1" ACK && guest_last n2 "$1" ACK; } | sort -n | tail -n 1
}

guest_has_failed() {
    { guest_lines n1 "$1" && guest_lines n2 "$1"; } | grep -aE 'GUEST FAILED|I/O error'
}

_guest_has_passed() {
    [ "$(guest_last "$1" "$2" ACK)" -gt "$3" ] || guest_has_failed "$2"
}

# guest_advances NODE DOMAIN: until it has written 128 more records there. The small guest has then verified them all.
guest_advances() {
    wait_until "${GUEST_WAIT_S:-300}" "records of $2 on $1" _guest_has_passed "$1" "$2" $(($(guest_highest "$2") + 128))
    ! guest_has_failed "$2" || fail "the guest $2 has found an error"
}

# guest_restarts NODE DOMAIN [SECONDS]: starts a domain that is off, trying for that long. It must find each record that
# was acknowledged before.
guest_restarts() {
    local acknowledged
    acknowledged=$(guest_highest "$2")
    if [ $# -gt 2 ]; then wait_until "$3" "the start of $2" on "$1" start "$2"; else on "$1" start "$2"; fi
    guest_advances "$1" "$2"
    [ "$(guest_last "$1" "$2" HIGHEST)" -ge "$acknowledged" ] ||
        fail "$2 finds $(guest_last "$1" "$2" HIGHEST) records, but $acknowledged were acknowledged"
}

# guest_migrates FROM TO DOMAIN [VIRSH_OPTION...]
guest_migrates() {
    on "$1" migrate --live "${@:4}" "$3" "qemu+tcp://$2/system"
    guest_advances "$2" "$3"
    ! domain_is_running "$1" "$3" || fail "$3 still runs on $1"
}

# guest_survives_daemon NODE DOMAIN: an orderly restart, then a crash.
guest_survives_daemon() {
    local worker
    worker=$(lunfs_worker "$1")
    host_exec "$1" lunfs restart /vm
    [ "$(lunfs_worker "$1")" != "$worker" ] || fail "the daemon was not restarted"
    guest_advances "$1" "$2"
    lunfs_kill_worker "$1"
    guest_advances "$1" "$2"
}

# guest_fails_over FROM TO DOMAIN: the guest's host loses power.
guest_fails_over() {
    node_kill "$1"
    guest_restarts "$2" "$3" 120
}

domain_is_running() {
    [ "$(on "$1" domstate "$2" 2> /dev/null)" = running ]
}

# expect_refusal TEXT COMMAND...: the command fails, and its output contains the text.
expect_refusal() {
    local output
    ! output=$("${@:2}" 2>&1) || fail "'${*:2}' has succeeded"
    [[ $output == *"$1"* ]] || fail "'${*:2}' does not say '$1', but: $output"
}

# step NAME FUNCTION...: a test case that the following ones depend on.
step() {
    test_case "$@"
    [ "$TEST_STATUS" -eq 0 ] || exit 1
}
