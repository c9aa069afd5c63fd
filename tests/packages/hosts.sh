# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Fresh Debian hosts with systemd, a network of their own and a blank LUN: source this file inside contain.
# They are containers, so they have neither KVM nor the kernel module. The packages are installed once, on a template
# of which each host is a copy.
#
#   hosts_prepare RELEASE DEBS [PACKAGE...]   boots the template, with that repository in /root/deb; on_host reaches it
#   hosts_start HOST...                       h1, h2, ...: hN has 10.77.9.N on eth0, and the LUN as /dev/mapper/mpatha
#   on HOST SCRIPT                            in root's home
#   host_cut HOST, host_start HOST            a power failure, and a boot
#   on_switch COMMAND...                      at 10.77.9.254, the hosts' gateway, which leads nowhere
. "$REPOSITORY/tests/packages/root.sh"
. "$REPOSITORY/tests/lib/loops.sh"

TEMPLATE=$ROOT
NETWORK=10.77.9

hosts_prepare() {
    root_create "$1"
    cp -r "$2" "$ROOT/root/deb"
    quietly root_run "apt-get update; $APT install --download-only --with-source /root/deb/Packages lunvm-cluster ${*:3}"
    root_keep_downloads
    root_boot
}

on() { SYSTEMD_PID=$(< "$RUN_DIR/$1.pid") on_host "cd /root; $2"; }
on_switch() { nsenter --net="$RUN_DIR/switch" -- "$@"; }

# host_attach HOST FILE NAME: as /dev/mapper/NAME. Each host has a loop device, and sees no other.
host_attach() {
    local device
    device=$(device_make "$2" --direct-io=on)
    mkdir -p "$RUN_DIR/$1/dev/mapper"
    cp -a "$device" "$RUN_DIR/$1/dev/"
    ln -s "$device" "$RUN_DIR/$1/dev/mapper/$3"
}

# systemd ignores the devices in fstab where /sys is read-only.
_host_wrap_generator() {
    install -D /dev/stdin "$ROOT/etc/systemd/system-generators/systemd-fstab-generator" << 'END'
#!/bin/sh
exec unshare --mount sh -ec 'mount -t tmpfs none /sys; exec /lib/systemd/system-generators/systemd-fstab-generator "$@"' sh "$@"
END
}

# Before the boot, because corosync needs its address.
_host_configure() {
    local number
    echo "$1" > "$ROOT/etc/hostname"
    tr -d - < /proc/sys/kernel/random/uuid > "$ROOT/etc/machine-id"
    echo "127.0.0.1 localhost" > "$ROOT/etc/hosts"
    for number in 1 2 3 4; do echo "$NETWORK.$number h$number"; done >> "$ROOT/etc/hosts"
    echo "nameserver $NETWORK.254" > "$ROOT/etc/resolv.conf"
    touch "$ROOT.net"
    unshare --net="$ROOT.net" true
    on_switch ip link add name "$1" up master lan type veth peer eth0 netns "$ROOT.net"
    nsenter --net="$ROOT.net" ip -batch - <<< "link set eth0 up
        address add $NETWORK.${1#h}/24 dev eth0
        route add default via $NETWORK.254"
}

host_start() {
    local ROOT=$RUN_DIR/$1
    if [ ! -d "$ROOT" ]; then
        root_mount "$TEMPLATE.upper:$CACHE/tree"
        _host_configure "$1"
        _host_wrap_generator
        host_attach "$1" "$RUN_DIR/lun" mpatha
    fi
    ROOT_NETWORK=$ROOT.net root_boot
    echo "$SYSTEMD_PID" > "$ROOT.pid"
}

host_cut() {
    local SYSTEMD_PID
    SYSTEMD_PID=$(< "$RUN_DIR/$1.pid")
    kill -KILL "$SYSTEMD_PID"
    wait_until 60 "$1 to end" systemd_is_down
}

hosts_start() {
    local host
    on_host 'systemctl --no-block poweroff' || true # it may be ended before it returns
    wait_until 120 "the template to power off" systemd_is_down
    umount --recursive "$TEMPLATE"
    truncate --size 1T "$RUN_DIR/lun"
    touch "$RUN_DIR/switch"
    unshare --net="$RUN_DIR/switch" ip -batch - <<< "link add lan up type bridge
        address add $NETWORK.254/24 dev lan"
    for host; do host_start "$host"; done
}
