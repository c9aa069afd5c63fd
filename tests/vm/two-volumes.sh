# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# One host with the volumes $old and $new, and a second site $site behind a stand-in for ssh: source this file inside contain.
. "$REPOSITORY/tests/cluster/prologue.sh"
trap - EXIT
PATH=$RUN_DIR/bin:$BUILD:$PATH
cd "$RUN_DIR" || exit 1
mount -t tmpfs -o mode=755 run /run
mkdir bin
printf '#!/bin/sh\nexec lunfs replicate receive\n' > bin/ssh
chmod +x bin/ssh

mount_volume() { mount.lunfs "$1.lun" "$1" -o "local,log=$RUN_DIR/log"; }
unmount_volume() {
    umount "$1"
    wait_until 30 "its daemon to end" not pgrep -f "lunfsd.* $1.lun"
}
make_volume() {
    mkdir "$1"
    truncate --size 512M "$1.lun"
    mkfs.lunfs -q -N 2 -J 8M "$1.lun"
    mount_volume "$1"
}
old=$RUN_DIR/old new=$RUN_DIR/new site=$RUN_DIR/site
for volume in "$old" "$new" "$site"; do make_volume "$volume"; done
mkdir "$old/vms" "$old/images" "$new/images"

create() { lunvm create "$old/vms/$1" --memory 64M --disk 8M "${@:2}" > /dev/null; }
id_of() { lunvm show "$1" --json | jq -er .id; }
put() { printf '%-16s' "$2" | dd of="$1" conv=notrunc,fsync status=none; } # file, word
word() { head -c 16 "$1" | tr -d ' \0'; }
refuses() { { not "${@:2}"; } 2>&1 | grep -F "$1"; } # text, command
disks_of() { lunvm disk list "$1" --json | jq -r "${2:-.[].file}"; }
# The first word of each disk, in their order.
words_of() { disks_of "$1" | while read -r file; do word "$file" && echo; done | xargs; }
