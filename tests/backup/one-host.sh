# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# One host with a volume and an empty share, in $RUN_DIR. A job has the name of its one VM, and the place is $PLACE.
# Source this file after tests/cluster/prologue.sh.
trap - EXIT
PATH=$BUILD:$PATH
VMS=$RUN_DIR/volume/vms
PLACE=vault
cd "$RUN_DIR" || exit
mount -t tmpfs -o mode=755 run /run
mount -t tmpfs cache /var/cache
mkdir share
mount -t tmpfs -o size=400M lunfs-test share

make_volume() { # name
    mkdir "$1"
    truncate --size "${VOLUME_SIZE:-2G}" "$1.lun"
    mkfs.lunfs -q -N 4 -J 8M "$1.lun"
    mount.lunfs "$1.lun" "$1" -o "local,log=$RUN_DIR/$1.log" > /dev/null 2>&1
    mkdir "$1/vms"
}
make_volume volume

refuses() { { not "${@:2}"; } 2>&1 | grep -F -- "$1"; } # text, command
create() { lunvm create "$VMS/$1" --memory 64M "${@:2}" > /dev/null; }
add_job() { lunvm backup-job add "$1" --place "$PLACE" --vm "$1" "${@:2}" 2> /dev/null; }
run() { lunvm backup-job run "$@"; }
backups() { lunvm catalog show "$PLACE" "$1" --json | jq -rc "$2"; }
kinds() { backups "$1" 'map(if .problem then "x" elif .full then "F" else "i" end) | join("")'; }
scribble() { # VM/FILE, offset in MiB, length
    head -c "${3:-64K}" /dev/urandom | dd of="$VMS/$1" bs=1M seek="$2" conv=notrunc,fsync status=none
}
spoil() { printf rotten | dd of="$1" bs=1 seek="$2" conv=notrunc status=none; }
restore() { # VM, index of the backup, options; the result is the VM "back"
    [ ! -d "$VMS/back" ] || lunvm delete "$VMS/back" > /dev/null
    lunvm catalog restore "$PLACE" "$(backups "$1" ".[$2].id")" "$VMS/back" --copy "${@:3}"
}
is_restored() { qemu-img compare -q -f raw -F raw "$VMS/$1" "$VMS/back/${1##*/}"; } # VM/FILE
newest_restores() { restore "$1" -1 && is_restored "$1/disk0.raw"; }
