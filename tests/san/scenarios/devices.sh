# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# The LUN as a device on real hosts: what LABEL= chose, what other tools may do, and how long the
# first mount takes. Times are printed, not asserted, because the hosts are emulated.

_says() { # PATTERN COMMAND...: fails on h1 with that message
    local said
    said=$(on h1 "${@:2}") && fail "${*:2}: succeeded"
    echo "$said"
    grep -qE "$1" <<< "$said" || fail "${*:2}: does not say '$1'"
}

_mount_time() {
    on h1 systemctl show --property=InactiveExitTimestampMonotonic,ActiveEnterTimestampMonotonic vm.mount |
        awk -F= '{ at[$1] = $2 } END { printf "the mount took %.1f s\n",
            (at["ActiveEnterTimestampMonotonic"] - at["InactiveExitTimestampMonotonic"]) / 1e6 }'
    on h1 journalctl --boot --output=short-monotonic --no-hostname --unit=vm.mount | tail -n 30
}

lun_is_chosen_and_held() {
    local source
    _mount_time
    source=$(on h1 findmnt --noheadings --output SOURCE "$VOLUME")
    expect_equal "the device" "$(on h1 realpath "$source")" "$(on h1 realpath "${LUN_DEVICE[$TRANSPORT]}")"
    _says busy wipefs --all "$source"
    on h1 udevadm info --query=property "$source" | grep -x ID_FS_TYPE=lunfs
}

clean_volume_mounts_again() {
    local host path
    load_stop
    for host in "${HOSTS[@]}"; do on "$host" systemctl stop load-probe vm.mount; done
    if [ "$TRANSPORT" = iscsi ]; then
        path=$(on h1 lsblk --inverse --list --noheadings --output PATH "${LUN_DEVICE[iscsi]}" | tail -n 1)
        _says 'path of the multipath map' mount -t lunfs "$path" "$VOLUME"
    fi
    on h1 mount -t lunfs LABEL=vms "$VOLUME"
    on h1 umount.fuse.lunfs "$VOLUME"
    for host in "${HOSTS[@]}"; do on "$host" systemctl start vm.mount; done
    _mount_time
    all_write
}

all_hosts_lose_power() {
    local host
    for host in "${HOSTS[@]}"; do host_power_off "$host"; done
    each host_power_on "${HOSTS[@]}"
    _mount_time
    all_write
}

step "LABEL= has chosen the multipath device, which is held exclusively" lun_is_chosen_and_held
step "a clean volume mounts again, and a single path is refused" clean_volume_mounts_again
step "all hosts lose power and mount again" all_hosts_lose_power
