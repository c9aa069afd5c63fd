# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Screens of real guests on the KVM of an emulated host: source this file on both sides of it. The
# screenshots stay in $BUILD/screenshots.

# take_font PROGRAM: a PC's font begins with an empty character and a face.
take_font() {
    perl -0777 -ne 'print $& if /\0{18}\x7e\x81\xa5\x81\x81\xbd\x99\x81\x81\x7e\0{4}.{2016}/s' "$1"
}

# screen_prepare FOLDER: before the host starts. Puts the fonts for look.c there: those of the VGA BIOS
# and of Linux, and the Unifont of GRUB and Debian's installer.
screen_prepare() {
    "$REPOSITORY/tests/vm/in-machine" "$BUILD/machine" # fetches the kernel
    take_font /usr/share/seabios/vgabios-stdvga.bin > "$1/vga.font"
    take_font "$BUILD/machine/kernel/vmlinux" > "$1/linux.font"
    perl -ne 'print map { chr hex } /0x(..)/g' /usr/share/grub/ascii.h > "$1/unifont.font"
    mkdir -p "$BUILD/screenshots"
    export MACHINE_OPTIONS="-virtfs local,path=$BUILD/screenshots,mount_tag=shots,security_model=none"
}

# screen_enter FOLDER PREFIX: in the host. Changes into a new volume; screenshots begin with PREFIX.
screen_enter() {
    local module lun
    SCREEN_FONTS=$1 SCREEN_SHOTS=/run/shots/$2
    export PATH=$BUILD:$PATH
    for module in kvm_amd fuse loop; do modprobe --dirname "$MODULE_TREE" "$module"; done
    echo always > /sys/kernel/mm/transparent_hugepage/shmem_enabled # nested page faults are slow
    mkdir /run/volume /run/shots
    mount -t 9p -o trans=virtio shots /run/shots
    rm -f "$SCREEN_SHOTS"-*.png
    truncate -s 512M /tmp/lun
    lun=$(losetup --find --show /tmp/lun)
    mkfs.lunfs -q "$lun"
    mount.lunfs "$lun" /run/volume -o local
    cd /run/volume || return
}

# screen_view: starts `lunvm view` for the VM "web".
screen_view() {
    : > /run/view
    lunvm view web >> /run/view 2>&1 &
    wait_until 120 "lunvm view to listen" grep -q "^From another computer" /run/view
}

# screen_shows PICTURE FONT TEXT [SECONDS]: waits for the text, and keeps the screenshot under that
# name. The pause between attempts leaves the host's only processor to the guest.
screen_shows() {
    local picture=$SCREEN_SHOTS-$1.png end=$((SECONDS + 600))
    until lunvm screenshot web "$picture" && "$BUILD/tests/look" "$picture" "$SCREEN_FONTS/$2.font" "$3"; do
        [ "$SECONDS" -lt "$end" ] || fail "the screen does not show '$3': see ${picture##*/}"
        sleep "${4:-1}"
    done
}

# screen_viewer ORDER...: of vnc_client.c.
screen_viewer() {
    printf '%s\n' "$@" | "$BUILD/tests/vnc_client" /run/lunvm/web.vnc > /dev/null
}

# screen_case NAME FUNCTION: each continues with the guest of the one before.
screen_case() {
    test_case "$@"
    [ "$TEST_STATUS" -eq 0 ] || exit 1
}
