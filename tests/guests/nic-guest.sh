# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# A guest of Debian's kernel with the drivers of both NIC models, busybox and ethtool: source this file.
. "$REPOSITORY/tests/vm/modules.sh"

# nic_guest_build FOLDER: leaves FOLDER/initramfs for the kernel of the emulated hosts.
nic_guest_build() {
    local root=$1/root ethtool
    ethtool=$(command -v ethtool)
    mkdir -p "$root"/{bin,dev,modules,proc,sys}
    put_modules "$BUILD/machine/kernel/modules" "$root/modules" virtio_pci virtio_net e1000 8021q
    mknod "$root/dev/console" c 5 1
    cp "$(command -v busybox)" "$ethtool" "$root/bin"
    ldd "$ethtool" | grep -o '/[^ ]*' | xargs cp --parents --dereference --target-directory "$root"
    cp "$REPOSITORY/tests/guests/nic-guest-init" "$root/init"
    cp "$REPOSITORY/tests/hosts/serve" "$root"
    (cd "$root" && find . | cpio --quiet --create --format=newc) > "$1/initramfs"
}
