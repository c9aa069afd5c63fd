# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# The VMs of the SAN harness and their networks. All are in the network namespace of cluster.sh's switch, so its
# link_cut, partition_make and switch_off work on the hosts' cluster network.
#
#     bridge      subnet          interface   tap
#     commands    10.78.0.0/24    eth0        commands-VM
#     fabric-a    10.79.1.0/24    eth1        a-VM           likewise b (10.79.2, eth2) and c (10.79.3, eth3)
#     br0         10.77.1.0/24    eth4        port-HOST      corosync and lunfs
#
# Host hN ends in .N and the array in .100. State that changes is kept in files, because steps run in subshells.

TRANSPORT=${TRANSPORT:-iscsi}
RESERVATIONS=${RESERVATIONS:-yes}
# Without reservations a queue has no safe fence, and mount refuses it.
NO_PATH=${NO_PATH:-$([ "$RESERVATIONS" = yes ] && echo queue || echo fail)}
HOST_KERNEL=${HOST_KERNEL:-stable}
# nvmet has reservations from Linux 6.13 on.
ARRAY_KERNEL=${ARRAY_KERNEL:-$([ "$TRANSPORT" = nvme ] && echo backports || echo stable)}
HOST_COUNT=${HOST_COUNT:-3}
# yes: the LUN is blank, and the hosts have neither lunfs nor a cluster (getting-started).
BARE=${BARE:-no}

# For a script that sources this file and needs more in its hosts. It must then set IMAGES to a folder of its own.
MORE_PACKAGES=() MORE_MODULES=() MORE_HOST_OPTIONS=() HOST_INIT=/sbin/init

VOLUME=/vm
IMAGES=$BUILD/san
LOGS=$BUILD/test-logs/${SAN_LOGS:-${PART:-san}}
declare -A KERNEL=([stable]=$BUILD/machine/kernel [backports]=$BUILD/machine-trixie-backports/kernel)
declare -A PORTAL=([a]=1 [b]=2 [c]=3)
# shellcheck disable=SC2034 # for faults.sh and load.sh
declare -A LUN_DEVICE=([iscsi]=/dev/mapper/mpatha [nvme]=/dev/disk/by-id/nvme-uuid.6c756e66-7300-4000-8000-000000000001)

_setting_is() {
    [[ ${!1} =~ ^($2)$ ]] || { echo "invalid $1 '${!1}' (one of: ${2//|/, })" >&2 && exit 2; }
}
_setting_is TRANSPORT 'iscsi|nvme'
_setting_is RESERVATIONS 'yes|no'
_setting_is NO_PATH 'queue|fail'
_setting_is HOST_KERNEL 'stable|backports'
_setting_is ARRAY_KERNEL 'stable|backports'
_setting_is HOST_COUNT '1|2|3|4|5'
mapfile -t HOSTS < <(seq -f h%g "$HOST_COUNT")

_number() { if [ "$1" = array ]; then echo 100; else echo "${1#h}"; fi; }
_net() { _switch_exec main "$@"; }

# on VM COMMAND...: both of its outputs are our standard output. No argument may contain a newline.
on() {
    local vm=$1
    shift
    _call "10.78.0.$(_number "$vm")" "${*@Q}" _net
}

array() { on array array "$@"; }

# note TEXT: into the test's output and between the lines of every console.
note() {
    local vm
    echo "[$SECONDS s] $*"
    for vm in array "${HOSTS[@]}"; do echo "==== [$SECONDS s] $*" >> "$LOGS/$vm.console"; done
}

# each FUNCTION HOST...: for all of them at the same time. Fails if one fails.
each() {
    local host pid pids=()
    for host in "${@:2}"; do
        "$1" "$host" &
        pids+=($!)
    done
    for pid in "${pids[@]}"; do wait "$pid"; done
}

# --- images --------------------------------------------------------------------------------------------

_kernel_prepare() {
    local suite=()
    [ "$1" = stable ] || suite=(trixie-backports)
    "$REPOSITORY/tests/vm/fetch-kernel" "${KERNEL[$1]}" amd64 "${suite[@]}"
    "$REPOSITORY/tests/san/build-boot" "${KERNEL[$1]}" "$IMAGES/boot-$1" "${MORE_MODULES[@]}"
}

_archive() { (cd "$1" && find . | cpio --quiet --create --format=newc); }

# _lunfs_files TREE: lunfs as `make install` leaves it, and the libraries for it that the image lacks.
_lunfs_files() {
    local tree=$1 library
    make -s -C "$REPOSITORY" --old-file=all --old-file=console install "BUILD=$BUILD" "DESTDIR=$tree" \
        UNITDIR=/usr/lib/systemd/system UDEVDIR=/usr/lib/udev/rules.d
    find "$tree/usr/sbin" -type f ! -name fence_lunfs -exec strip --strip-debug {} +
    mkdir -p "$tree/usr/lib/x86_64-linux-gnu"
    for library in $(ldd "$tree"/usr/sbin/* 2> /dev/null | awk '$2 == "=>" { print $3 }' | sort -u); do
        grep -qxF "${library##*/}" "$IMAGES/root/libraries" || cp "$library" "$tree/usr/lib/x86_64-linux-gnu/"
    done
}

# What every VM gets: lunfs and our tools.
_common_files() {
    local tree=$RUN_DIR/common/overlay
    mkdir -p "$tree"/{usr/local/sbin,etc/san}
    [ "$BARE" = yes ] || _lunfs_files "$tree"
    cp "$REPOSITORY/tests/hosts/serve" "$tree/usr/local/sbin/"
    # Static, because guests have no libraries.
    gcc -static -O2 -s -D_GNU_SOURCE -o "$tree/usr/local/sbin/records" "$REPOSITORY/tests/san/records.c" -lz
    cat > "$tree/etc/san/settings" << END
TRANSPORT=$TRANSPORT RESERVATIONS=$RESERVATIONS NO_PATH=$NO_PATH BARE=$BARE HOSTS="${HOSTS[*]}"
TARGET=$([ "$TRANSPORT" = iscsi ] && echo iqn || echo nqn).2026-12.test.lunfs:array INITIATOR=iqn.2026-12.test.lunfs
END
}

# _interfaces VM: a line "BRIDGE TAP ADDRESS" for each, in the order of their names in the VM.
_interfaces() {
    local number portal
    number=$(_number "$1")
    echo "commands commands-$1 10.78.0.$number"
    for portal in a b c; do echo "fabric-$portal $portal-$1 10.79.${PORTAL[$portal]}.$number"; done
    [ "$1" = array ] || echo "br0 port-$1 ${NODE_ADDRESS[$1]}"
}

_cluster_files() {
    local tree=$1
    mkdir -p "$tree$VOLUME" "$tree/etc/corosync"
    _corosync_configure main > "$tree/etc/corosync/corosync.conf"
    # Starting takes corosync 10 s of emulated CPU time. At real-time priority it would stop a host that has one CPU.
    printf 'system {\n    sched_rr: no\n}\n' >> "$tree/etc/corosync/corosync.conf"
    install -m 0400 "$RUN_DIR/main.authkey" "$tree/etc/corosync/authkey"
    # On a busy machine an emulated boot takes longer than the 90 s that systemd waits for a device.
    echo "LABEL=vms $VOLUME lunfs _netdev,nofail,x-systemd.after=corosync.service,x-systemd.device-timeout=10min${MOUNT_OPTIONS:+,$MOUNT_OPTIONS} 0 0" > "$tree/etc/fstab"
}

_host_files() {
    local host=$1 tree=$RUN_DIR/$1/files/overlay unit id
    id=$(printf '00000000-0000-4000-8000-%012d' "${host#h}")
    cp -r "$REPOSITORY/tests/san/host/." "$tree"
    mkdir -p "$tree"/etc/{iscsi,nvme,systemd/system/multi-user.target.wants}
    echo "$host" > "$tree/etc/hostname"
    echo "${id//-/}" > "$tree/etc/machine-id"
    echo "InitiatorName=iqn.2026-12.test.lunfs:$host" > "$tree/etc/iscsi/initiatorname.iscsi"
    echo "$id" > "$tree/etc/nvme/hostid"
    echo "nqn.2014-08.org.nvmexpress:uuid:$id" > "$tree/etc/nvme/hostnqn"
    sed -i "s/no_path_retry queue/no_path_retry $NO_PATH/" "$tree/etc/multipath.conf"
    [ "$BARE" = yes ] || _cluster_files "$tree"
    for unit in san-network san-connect; do
        ln -s "../$unit.service" "$tree/etc/systemd/system/multi-user.target.wants/"
    done
    # These only cost emulated CPU time.
    for unit in getty.target timers.target ldconfig.service e2scrub_reap.service nvmf-autoconnect.service \
        systemd-{hwdb-update,journal-catalog-update,journal-flush,sysusers,logind,random-seed,update-utmp,update-utmp-runlevel,user-sessions}.service \
        modprobe@{configfs,dm_mod,drm,efi_pstore,fuse,loop}.service sys-kernel-{debug,tracing}.mount dev-{hugepages,mqueue}.mount; do
        ln -s /dev/null "$tree/etc/systemd/system/$unit"
    done
    [ -z "${HOST_FILES:-}" ] || cp -r "$HOST_FILES/." "$tree"
}

# _vm_define VM KERNEL: its root disk, initramfs and cables.
_vm_define() {
    local vm=$1 tree=$RUN_DIR/$1/files/overlay bridge tap address index=0
    mkdir -p "$tree/etc/san"
    if [ "$vm" = array ]; then cp -r "$REPOSITORY/tests/san/array/." "$tree"; else _host_files "$vm"; fi
    echo "link set lo up" > "$tree/etc/san/addresses"
    while read -r bridge tap address; do
        printf '%s\n' "tuntap add dev $tap mode tap" "link set $tap master $bridge up" | _net ip -batch -
        printf '%s\n' "address replace $address/24 dev eth$index" "link set eth$index up" >> "$tree/etc/san/addresses"
        index=$((index + 1))
    done < <(_interfaces "$vm")
    { cat "$IMAGES/boot-$2" && _archive "$RUN_DIR/common" && _archive "$RUN_DIR/$vm/files"; } > "$RUN_DIR/$vm/initramfs"
    ln -s "${KERNEL[$2]}/vmlinux" "$RUN_DIR/$vm/vmlinux"
    qemu-img create -q -f qcow2 -F raw -b "$IMAGES/root/root.raw" "$RUN_DIR/$vm/root.qcow2"
}

machines_define() {
    local bridge host root
    rm -rf "$LOGS"
    mkdir -p "$LOGS" "$IMAGES"
    "$REPOSITORY/tests/san/build-root" "$IMAGES/root" "${MORE_PACKAGES[@]}" &
    root=$!
    _kernel_prepare "$ARRAY_KERNEL"
    _kernel_prepare "$HOST_KERNEL"
    wait "$root"
    cluster_define main "${HOSTS[@]}"
    for bridge in commands fabric-{a,b,c}; do _net ip link add "$bridge" up type bridge forward_delay 0; done
    _net ip link set commands address 02:00:00:00:00:fe
    _net ip address add 10.78.0.254/24 dev commands
    _common_files
    guests_define
    _vm_define array "$ARRAY_KERNEL"
    truncate --size 64M "$RUN_DIR/array/pool-metadata"
    truncate --size 64G "$RUN_DIR/array/pool-data"
    for host in "${HOSTS[@]}"; do _vm_define "$host" "$HOST_KERNEL"; done
}

# --- power ---------------------------------------------------------------------------------------------

# _vm_boot VM MIB INIT QEMU_OPTION...
# One CPU and a byte to the second serial port twice a second: see docs/internals/testing.md, "One emulated processor".
_vm_boot() {
    local vm=$1 folder=$RUN_DIR/$1 options=("${@:4}") tap index=0 logs=${KERNEL_LOGS:-$RUN_DIR}/$1
    while read -r _ tap _; do
        options+=(-netdev "tap,id=$tap,ifname=$tap,script=no,downscript=no"
            -device "virtio-net-pci,netdev=$tap,romfile=,mac=$(printf '02:00:00:00:%02x:%02x' $((index += 1)) "$(_number "$vm")")")
    done < <(_interfaces "$vm")
    local nests=
    [[ ! ${GUESTS-lunvm} =~ qemu|lunvm ]] || nests=1
    echo "==== power on" >> "$LOGS/$vm.console"
    (
        cd "$folder" || exit # the path of a socket must be short
        while echo; do sleep 0.5; done | _net env "MACHINE_NESTS=$nests" "$REPOSITORY/tests/vm/emulator/run" -m "$2" \
            -display none -nodefaults -no-reboot -pidfile "$folder/qemu.pid" -monitor "unix:monitor,server=on,wait=off" \
            -chardev "file,id=console,path=$LOGS/$vm.console,append=on,logfile=$logs.console,logappend=on" -serial chardev:console -serial stdio \
            -kernel "$folder/vmlinux" -initrd "$folder/initramfs" \
            -append "console=ttyS0 loglevel=5 print-fatal-signals=1 panic=-1 no_timer_check mitigations=off cryptomgr.notests norandmaps net.ifnames=0 apparmor=0 selinux=0 audit=0 systemd.show_status=0 systemd.log_target=journal next=$3" \
            -drive "if=none,id=root,cache=unsafe,file=$folder/root.qcow2" -device virtio-blk-pci,drive=root "${options[@]}" &
    ) >> "$logs.kernel" 2>> "$LOGS/$vm.errors"
    wait_until 60 "the QEMU of $vm to start" vm_is_on "$vm" || fail "$(cat "$LOGS/$vm.errors")"
}

vm_pid() { cat "$RUN_DIR/$1/qemu.pid"; }
vm_is_on() { [ -s "$RUN_DIR/$1/qemu.pid" ] && kill -0 "$(vm_pid "$1")" 2> /dev/null; }
vm_monitor() { (cd "$RUN_DIR/$1" && socat -t 1 - UNIX-CONNECT:monitor <<< "$2" > /dev/null); }

vm_kill() {
    kill -KILL "$(vm_pid "$1")"
    wait_until 60 "the QEMU of $1 to end" not vm_is_on "$1"
    rm "$RUN_DIR/$1/qemu.pid"
}

# await SECONDS WHAT COMMAND...: wait_until for a command that costs a VM CPU time, so tried once a second.
await() {
    wait_until "$1" "$2" _or_pause "${@:3}"
}
_or_pause() { "$@" || { sleep 1 && false; }; }

# _booted_or_died VM COMMAND...
_booted_or_died() { "${@:2}" || ! vm_is_on "$1"; }

array_boot() {
    local disk options=()
    for disk in pool-metadata pool-data; do
        options+=(-drive "if=none,id=$disk,format=raw,cache=unsafe,discard=unmap,detect-zeroes=unmap,file=$RUN_DIR/array/$disk"
            -device "virtio-blk-pci,drive=$disk")
    done
    _vm_boot array 512 /usr/local/sbin/array-init "${options[@]}"
}

array_await() {
    await 300 "the array to boot" _booted_or_died array on array true
    vm_is_on array || fail "the array did not boot: see $LOGS/array.console"
    array start
}

# A host reports through virtio ports, each of which is the file $LOGS/HOST.PORT.
host_boot() {
    local port options=(-device virtio-serial-pci)
    for port in writer probe direct qemu lunvm; do
        options+=(-chardev "file,id=$port,path=$LOGS/$1.$port,append=on" -device "virtserialport,chardev=$port,name=$port")
    done
    _vm_boot "$1" 1024 "$HOST_INIT" "${options[@]}" "${MORE_HOST_OPTIONS[@]}"
}

# Waits until systemd has mounted the volume from fstab.
host_await() {
    await 600 "$1 to mount the volume" _booted_or_died "$1" _mount_has_settled "$1"
    vm_is_on "$1" || fail "$1 did not boot: see $LOGS/$1.console"
    on "$1" systemctl is-active --quiet vm.mount || fail "$1 did not mount the volume: $(on "$1" journalctl -n 8 -o cat -u vm.mount)"
}

# The console tells without costing the host anything.
_mount_has_settled() {
    awk '/==== power on/ { settled = 0 } /(Mounted|Failed to mount|Dependency failed for) .*vm\.mount/ { settled = 1 } END { exit !settled }' "$LOGS/$1.console"
}
