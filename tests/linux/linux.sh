# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# A small Linux for tests in which the guest's behavior matters: source this file inside contain.
# It has a login as root on the screen and on the serial port, takes an address by DHCP, runs QEMU's guest agent, and shuts down
# at the power button. A boot costs about 5 s of CPU time under emulation; the ROMs of tests/ha/guest cost almost none.
#
#   linux_prepare                     builds it if need be, and hides /dev/kvm; call it before the nodes start
#   linux_create NODE NAME [OPTION...]   a VM on QEMU that boots the kernel directly. The caller defines `on`
#   $LINUX/linux.raw                  the same system as a disk for a BIOS, on which /root is kept
#
# With LINUX_JOB=ledger, linux_create makes a ledger guest (tests/ha/guest/writer.h), whose serial port has no login.
# It runs the guest agent only with LINUX_JOB="ledger agent=yes".
. "$REPOSITORY/tests/linux/hide-kvm.sh"
. "$REPOSITORY/tests/linux/quick-boot.sh"

LINUX=$BUILD/linux

linux_prepare() {
    "$REPOSITORY/tests/linux/build" "$LINUX"
    linux_hide_kvm
}

linux_create() {
    on "$1" lunvm create "$2" --engine qemu --memory 128M --kernel "$LINUX/vmlinuz" --initrd "$LINUX/initramfs" \
        --append "console=ttyS0 $QUICK_BOOT job=${LINUX_JOB:-login}" "${@:3}"
}
