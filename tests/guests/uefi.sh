# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Guests that boot with OVMF: source this file. They need the KVM of an emulated host; a KVM that
# interprets guest code takes too long to unpack the firmware.

UEFI_LOADERS=/usr/lib/debian-installer/images/$(cut -d . -f 1 /etc/debian_version)/amd64/text/debian-installer/amd64

# uefi_in_machine COMMAND...: runs it in an emulated host that can run OVMF (tests/vm/in-machine).
# The command loads kvm_amd itself. Give Linux 512 MiB, because its EFI stub cannot allocate in 256.
#
# OVMF writes CR8 at the end of every interrupt, and QEMU aborts if a nested guest does so while the
# next one is pending. A clock that counts 1 ns for each instruction makes that rare, as long as
# nothing else in the host is busy. After such an abort the command runs again, in a new host.
# That clock skips idle time, so a timeout in the host says nothing about the real time.
uefi_in_machine() {
    local try errors status
    errors=$(mktemp -p "${RUN_DIR:-$BUILD}")
    for try in 1 2 3; do
        status=0
        MACHINE_NESTS=1 MACHINE_OPTIONS="-icount shift=0,sleep=off ${MACHINE_OPTIONS:-}" \
            "$REPOSITORY/tests/vm/in-machine" "$BUILD/machine" "$@" 2> "$errors" || status=$?
        grep -q "tcg_handle_interrupt: assertion failed" "$errors" || break
        echo "# try $try: QEMU has aborted at a write to CR8"
    done
    cat "$errors" >&2
    rm "$errors"
    return "$status"
}

# uefi_make_disk IMAGE SCRIPT [FILE...]: a FAT disk whose fallback loader is Debian's signed shim and
# GRUB, which runs SCRIPT at once. The files are in its root directory.
uefi_make_disk() {
    local image=$1 script=$2 grub=::debian-installer/amd64/grub
    shift 2
    rm -f "$image"
    truncate --size "$(($(du -cmL "$UEFI_LOADERS"/*.efi "$@" | awk 'END { print $1 }') + 16))M" "$image"
    mkfs.fat "$image" > /dev/null
    mmd -i "$image" ::EFI ::EFI/BOOT ::debian-installer "${grub%/*}" "$grub"
    mcopy -i "$image" "$UEFI_LOADERS/bootnetx64.efi" ::EFI/BOOT/BOOTX64.EFI
    mcopy -i "$image" "$UEFI_LOADERS/grubx64.efi" ::EFI/BOOT/
    mcopy -i "$image" - "$grub/grub.cfg" <<< "$script"
    [ $# -eq 0 ] || mcopy -i "$image" "$@" ::
}
