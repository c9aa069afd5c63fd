# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Running the test guest with QEMU, without KVM: source this file after wait.sh.
#
# A guest's serial output goes to a file; guest_init.c says what stands in it.

_guest_machine() {
    printf '%s\n' qemu-system-x86_64 -accel tcg,thread=multi -cpu max,-la57,-erms -smp 1 \
        -display none -nodefaults -no-reboot -serial "file:$3" \
        -kernel "$1/vmlinuz" -initrd "$1/initramfs" \
        -append "console=ttyS0 quiet panic=-1 cryptomgr.notests guest.records=$2"
}

# guest_command_exported FOLDER RECORDS SERIAL SOCKET: the same with the disk of an export; QEMU
# comes back to the socket when the other side is gone. The RAM's size is no multiple of 256 KiB:
# with one, QEMU 7.2 without KVM loses some of the guest's own writes in a migration.
guest_command_exported() {
    _guest_machine "$@"
    printf '%s\n' -object memory-backend-memfd,id=memory,size=262152K,share=on -m 262152K \
        -machine q35,memory-backend=memory -chardev "socket,id=disk,path=$4,reconnect=1" \
        -device vhost-user-blk-pci,chardev=disk,num-queues=1
}

# guest_command FOLDER RECORDS SERIAL: prints the QEMU command line, one argument a line, for the
# guest whose vmlinuz, initramfs and disk.raw lie in FOLDER. The disk is opened with O_DIRECT and
# under QEMU's own image lock, which keeps a second QEMU out wherever it runs.
guest_command() {
    _guest_machine "$@"
    printf '%s\n' -m 256 -machine q35 \
        -blockdev "driver=file,node-name=file0,filename=$1/disk.raw,locking=on,cache.direct=on" \
        -blockdev driver=raw,node-name=disk0,file=file0 \
        -device virtio-blk-pci,drive=disk0
}

# The last number that a guest printed with a word: guest_number SERIAL ACK|HIGHEST|DONE. 0: none.
guest_number() {
    local number
    number=$(tr -d '\r' < "$1" 2> /dev/null | sed -n "s/^.*GUEST $2 \([0-9][0-9]*\)\$/\1/p" | tail -n 1)
    echo "${number:-0}"
}

# guest_said SERIAL TEXT
guest_said() {
    grep -q "GUEST $2" "$1" 2> /dev/null
}

guest_acknowledged() {
    [ "$(guest_number "$1" ACK)" -ge "$2" ]
}

_GUEST_FAILURE='GUEST FAILED|Kernel panic'
_guest_has_settled() { "${@:2}" || grep -aqE "$_GUEST_FAILURE" "$1"; }

# guest_wait SERIAL SECONDS WHAT COMMAND...: as wait_until, but it ends as soon as the guest has failed, and says how.
guest_wait() {
    wait_until "$2" "$3" _guest_has_settled "$1" "${@:4}" || return
    "${@:4}" && return
    echo "waited in vain: $3: $(grep -a -m 1 -oE "($_GUEST_FAILURE).*" "$1" | tr -d '\r')" >&2
    return 1
}
