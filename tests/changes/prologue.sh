# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Two volumes on one host, $VOLUME and $SECOND, of which the first has the VMs: source this file inside contain.
. "$REPOSITORY/tests/cluster/prologue.sh"
trap - EXIT
PATH=$BUILD:$PATH
cd "$RUN_DIR" || exit
mount -t tmpfs -o mode=755 run /run
export VOLUME=$RUN_DIR/volume SECOND=$RUN_DIR/second

# volume_make DIRECTORY
volume_make() {
    mkdir "$1"
    local lun=$RUN_DIR/luns/${1##*/}
    truncate --size "${VOLUME_SIZE:-256M}" "$lun"
    mkfs.lunfs -q -N 1 "$lun"
    mount.lunfs "$lun" "$1" -o "local,log=$RUN_DIR/log"
}

mkdir luns
mount -t tmpfs luns luns
volume_make "$VOLUME"
volume_make "$SECOND"
mkdir "$VOLUME/vms"
cd "$VOLUME" || exit
