# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Root file systems of busybox and one script: source this file.

# root_begin FOLDER INIT
root_begin() {
    mkdir -p "$1"/{bin,dev,proc,sys,run}
    mknod "$1/dev/console" c 5 1
    cp "$(command -v busybox)" "$1/bin/busybox"
    cp "$2" "$1/init"
}

# root_pack FOLDER INITRAMFS
root_pack() {
    (cd "$1" && find . | cpio --quiet --create --format=newc) > "$2"
    rm -rf "$1"
}
