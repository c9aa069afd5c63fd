# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# The kernel's NVMe/TCP target over slow.sh's back end, in a machine of in-machine: source this file.

TARGET=/sys/kernel/config/nvmet
SUBSYSTEM=$TARGET/subsystems/lun

# target_start Y|N: with or without native multipath. Without it each host has a disk of its own.
target_start() {
    local attribute
    modprobe --dirname "$MODULE_TREE" nvme-core "multipath=$1"
    modprobe --dirname "$MODULE_TREE" -a nvmet-tcp nvme-tcp
    mountpoint -q /sys/kernel/config || mount -t configfs configfs /sys/kernel/config
    mkdir "$SUBSYSTEM" "$SUBSYSTEM/namespaces/1" "$TARGET/ports/1"
    echo 1 > "$SUBSYSTEM/attr_allow_any_host"
    printf %s "$SLOW_DEVICE" > "$SUBSYSTEM/namespaces/1/device_path"
    echo 1 > "$SUBSYSTEM/namespaces/1/resv_enable"
    echo 1 > "$SUBSYSTEM/namespaces/1/enable"
    for attribute in trtype=tcp adrfam=ipv4 traddr=127.0.0.1 trsvcid=4420; do
        echo "${attribute#*=}" > "$TARGET/ports/1/addr_${attribute%=*}"
    done
    ln -s "$SUBSYSTEM" "$TARGET/ports/1/subsystems/lun"
}

target_stop() {
    echo 1 | tee /sys/class/nvme/nvme*/delete_controller > /dev/null
    rm "$TARGET/ports/1/subsystems/lun"
    rmdir "$TARGET/ports/1" "$SUBSYSTEM/namespaces/1" "$SUBSYSTEM"
    wait_until 30 "the modules to unload" modprobe --dirname "$MODULE_TREE" -r nvme-tcp nvmet-tcp nvme-core
}

# connect HOST_DIGIT [OPTIONS]
connect() {
    echo "transport=tcp,traddr=127.0.0.1,trsvcid=4420,nqn=lun,keep_alive_tmo=120,hostnqn=nqn.2026-12.test:$1,hostid=11111111-1111-4111-8111-11111111111$1${2:+,$2}" \
        > /dev/nvme-fabrics
}

has_disks() {
    [ "$(find /dev -name 'nvme*n[0-9]' | wc -l)" -eq "$1" ]
}
