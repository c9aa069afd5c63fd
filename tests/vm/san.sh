# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# A SAN in one machine of in-machine: the kernel's iSCSI target with two LUNs, and a session to it from
# each node under an initiator's name of its own. To the LUNs they are different hosts, and to
# lunfs each has disks of its own. Source this file after lunfs.sh.
#
# (The kernel's loopback target would do without TCP, but hangs in PREEMPT AND ABORT: it waits for
# the work that it is called from.)

SAN_TARGET=/sys/kernel/config/target
SAN_LUN=$SAN_TARGET/core/rd_mcp_0/lun
SAN_SECOND=$SAN_TARGET/core/rd_mcp_1/second
SAN_NAME=iqn.2026-12.test.lunfs

_san_lun() { # backstore, MIB
    mkdir -p "$1"
    if [[ $1 == */iblock_* ]]; then
        echo "udev_path=$SAN_BACK_END" > "$1/control"
    else
        echo "rd_pages=$(($2 * 256))" > "$1/control"
    fi
    echo 1 > "$1/enable"
    echo "$SAN_NAME:${1##*/}" > "$1/wwn/vpd_unit_serial"
}

# The disk of session number $1 (they have SCSI hosts in their order) with LUN $2; nothing until it is there.
_san_disk() {
    local host
    host=$(printf '%s\n' /sys/class/iscsi_host/host* | sort -V | sed -n "$(($1 + 1))s/.*host//p")
    ls "/sys/class/scsi_device/$host:0:0:$2/device/block" 2> /dev/null
}

_san_has_disks() {
    [ -b "/dev/$(_san_disk "$1" 0)" ] && [ -b "/dev/$(_san_disk "$1" 1)" ]
}

# san_start MIB SECOND_MIB NODE...: the LUNs' sizes; each node has a disk of either.
# SAN_BACK_END: a block device for the first LUN, in place of memory.
san_start() {
    local mib=$1 second_mib=$2 module node number=0 portals disk
    shift 2
    for module in crc32c_generic target_core_mod iscsi_target_mod iscsi_tcp sd_mod; do
        modprobe --dirname "$MODULE_TREE" "$module"
    done
    if [ -n "${SAN_BACK_END:-}" ]; then
        modprobe --dirname "$MODULE_TREE" target_core_iblock
        SAN_LUN=$SAN_TARGET/core/iblock_0/lun
    fi
    mountpoint -q /sys/kernel/config || mount -t configfs configfs /sys/kernel/config
    ip link set lo up
    mkdir -p "$SAN_TARGET/iscsi"
    _san_lun "$SAN_LUN" "$mib"
    _san_lun "$SAN_SECOND" "$second_mib"
    for node in "$@"; do
        portals=$SAN_TARGET/iscsi/$SAN_NAME:$node/tpgt_1
        mkdir -p "$portals/lun/lun_0" "$portals/lun/lun_1" "$portals/np/127.0.0.1:3260"
        ln -s "$SAN_LUN" "$portals/lun/lun_0/port"
        ln -s "$SAN_SECOND" "$portals/lun/lun_1/port"
        echo 0 > "$portals/attrib/authentication"
        echo 1 > "$portals/attrib/generate_node_acls"
        echo 1 > "$portals/attrib/cache_dynamic_acls"
        echo 0 > "$portals/attrib/demo_mode_write_protect"
        echo 1 > "$portals/enable"
        iscsistart -i "$SAN_NAME:host-$node" -t "$SAN_NAME:$node" -g 1 -a 127.0.0.1 -p 3260
        wait_until 20 "the disks of $node" _san_has_disks "$number"
        SAN_DISKS[$node]=/dev/$(_san_disk "$number" 0)
        SAN_SECOND_DISKS[$node]=/dev/$(_san_disk "$number" 1)
        number=$((number + 1))
        # One try of an I/O, which the offline tools wait for: 5 s, not 150.
        for disk in "${SAN_DISKS[$node]}" "${SAN_SECOND_DISKS[$node]}"; do
            echo 4 > "/sys/block/${disk#/dev/}/device/timeout"
        done
        echo 1 > "/sys/class/iscsi_session/session$number/recovery_tmo"
    done
}
declare -A SAN_DISKS=() SAN_SECOND_DISKS=()

# san_hide_others NODE: a host has its own disks and no others'; it runs.
san_hide_others() {
    local other
    for other in "${!SAN_SECOND_DISKS[@]}"; do
        [ "$other" = "$1" ] || node_exec "$1" mount --bind /dev/null "${SAN_SECOND_DISKS[$other]}"
    done
}

# For lunfs.sh: the LUN as the node sees it.
lun_path() {
    echo "${SAN_DISKS[$1]}"
}

# san_keys [BACKSTORE]: what is registered, a key a line.
san_keys() {
    sed -n 's/.* Key: \(0x[0-9a-f]*\) .*/\1/p' "${1:-$SAN_LUN}/pr/res_pr_registered_i_pts"
}

san_is_reserved() {
    grep -q '^SPC-3 Reservation:' "$SAN_LUN/pr/res_holder"
}

# san_accepts_write NODE [DISK]: whether the LUN takes a write of this host (to its last block).
san_accepts_write() {
    local disk=${2:-${SAN_DISKS[$1]}}
    dd if=/dev/zero of="$disk" bs=4096 count=1 oflag=direct conv=notrunc \
        seek=$(($(blockdev --getsize64 "$disk") / 4096 - 1))
}
