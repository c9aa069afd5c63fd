# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Hosts with kernels of their own, and Linux guests of lunvm on them: the verbs of a scenario (tests/hosts/run).
#
# A host is QEMU inside a node of cluster.sh, so that link_cut, link_heal, partition_make and partition_heal are as there.
# It has this machine's Debian, and lunfs as `make install` leaves it.
#
#     switch, 10.77.1.254 ═══ node n1 ═══ host: eth1 ─ br0, 10.77.1.1 ─ tapN ═══ guest N, 10.77.1.10N
#                             │ ├──────── eth0: commands
#     the LUN ─── lun_proxy ──┘ └──────── serial line: n1/log/console
# shellcheck disable=SC2016 # scripts for another shell
COROSYNC_TOKEN_MS=5000 # three emulated machines share the processors
. "$REPOSITORY/tests/cluster/prologue.sh"
. "$REPOSITORY/tests/hosts/call.sh"

VOLUME=/mnt/lun
GUEST=$BUILD/hosts-guest
mapfile -t HOSTS < <(seq -f n%g "${HOST_COUNT:-3}")

# --- hosts ---------------------------------------------------------------------------------------------

# on HOST COMMAND...: both of its outputs are our standard output. A newline in an argument becomes a space.
on() {
    local host=$1
    shift
    set -- "${@//$'\n'/ }"
    _call 10.78.0.2 "${*@Q}" node_exec "$host"
}

_host_boot() {
    local number=${NODE_ID[$1]}
    node_boot "$1"
    lun_path_watch "$1"
    node_exec "$1" ip -batch - << END
address flush dev eth0
link add br0 up type bridge forward_delay 0
link set eth0 master br0
tuntap add dev cluster mode tap
link set cluster master br0 up
tuntap add dev commands mode tap
address add 10.78.0.1/24 dev commands
link set commands up
END
    [ ! -e "$RUN_DIR/$1/log/console" ] || mv --backup=numbered "$RUN_DIR/$1/log/console"{,.before}
    MACHINE_NESTS=1 MACHINE_MIB=${HOST_MIB:-1280} MACHINE_OPTIONS="
        -netdev tap,id=commands,ifname=commands,script=no,downscript=no -device virtio-net-pci,netdev=commands,romfile=
        -netdev tap,id=cluster,ifname=cluster,script=no,downscript=no -device virtio-net-pci,netdev=cluster,romfile=,mac=02:00:00:00:01:0$number
        -drive if=none,id=lun,format=raw,file.locking=off,file=$(lun_path "$1") -device virtio-scsi-pci -device scsi-hd,drive=lun" \
        node_spawn "$1" "$RUN_DIR/$1/log/console" "$REPOSITORY/tests/vm/in-machine" "$BUILD/machine" \
        "$REPOSITORY/tests/hosts/host-init" "$1" "${NODE_ADDRESS[$1]}" "$RUN_DIR/installed"
    disown "$SPAWNED_PID"
}

_host_join() {
    wait_until 300 "$1 to be quorate" grep -q "is within the primary component" "$RUN_DIR/$1/log/console"
    on "$1" sh -c 'lunvm listen > /dev/console 2>&1 & echo $! > /run/listener'
    host_mount "$1"
}

host_mount() {
    on "$1" sh -c 'mount -t lunfs -o "log=stderr,lease=15s,$2" /dev/sda "$1" > /dev/console 2>&1' sh "$VOLUME" "${HOST_REJOIN:-norejoin}"
}

hosts_start() {
    local host joiners=()
    make -s -C "$REPOSITORY" --old-file=all --old-file=console install "BUILD=$BUILD" "DESTDIR=$RUN_DIR/installed"
    lun_make 2048
    lunfs_format -L hosts
    # The guests' first disk: here it takes no time.
    mount.lunfs "$LUN" "$MOUNT" -o local
    cp --sparse=always "$GUEST/root.raw" "$MOUNT/"
    umount "$MOUNT"
    wait_until 20 "the volume to be free" lunfs_fsck
    # A bridge otherwise has the lowest address of its ports, and a guest's answers are lost for a minute when that changes.
    _switch_exec main ip link set br0 address 02:00:00:00:00:fe
    _switch_exec main ip address add 10.77.1.254/24 dev br0
    for host in "${HOSTS[@]}"; do _host_boot "$host"; done
    for host in "${HOSTS[@]}"; do
        _host_join "$host" &
        joiners+=($!)
    done
    for host in "${joiners[@]}"; do wait "$host"; done
}

# All that are up stop their guests and unmount; fsck finds nothing.
hosts_stop() {
    local host
    for host in "${HOSTS[@]}"; do
        ! node_is_up "$host" ||
            on "$host" sh -c 'for vm in "$1"/guest*; do lunvm stop --force "$vm" 2> /dev/null; done; umount "$1"' sh "$VOLUME"
    done
    lunfs_fsck
}

host_after() { echo "n$((${1#n} % ${#HOSTS[@]} + 1))"; }

power_off() { node_kill "$1"; }

power_on() {
    _host_boot "$1"
    _host_join "$1"
}

# It is off afterwards.
panic() {
    on "$1" sh -c 'echo c > /proc/sysrq-trigger' > /dev/null &
    wait_until 60 "$1 to panic" grep -q "Kernel panic" "$RUN_DIR/$1/log/console"
    power_off "$1"
}

disk_stall() { lun_path_set "$1" hang; }
disk_heal() { lun_path_set "$1" pass; }

# --- guests: 1 to 12 -----------------------------------------------------------------------------------

# in_guest NUMBER SCRIPT: over its network card, wherever it is.
in_guest() {
    _call "10.77.1.$((100 + $1))" "${2//$'\n'/ }" _switch_exec main
}

# machine HOST VERB NUMBER [ARGUMENT...]
machine() {
    # shellcheck disable=SC2086 # a verb of two words
    on "$1" lunvm $2 "$VOLUME/guest$3" "${@:4}"
}

# guest_create HOST NUMBER [OPTION...]
guest_create() {
    machine "$1" create "$2" --kernel "$GUEST/vmlinuz" --initrd "$GUEST/initramfs" --memory 192M --net "tap$2" \
        --append "console=ttyS0 quiet panic=-1 mitigations=off cryptomgr.notests memhp_default_state=online address=10.77.1.$((100 + $2))" \
        --disk 160M "${@:3}"
    on "$1" sh -c 'rm "$2" && lunfs clone "$1" "$2"' sh "$VOLUME/root.raw" "$VOLUME/guest$2/disk0.raw"
}

# guest_start HOST NUMBER: as soon as a host that died with it is recovered.
guest_start() {
    wait_until 120 "guest $2 to start on $1" machine "$1" start "$2" || machine "$1" start "$2"
    wait_until 300 "guest $2 to answer" in_guest "$2" true
}

# guest_writes NUMBER: block after block of a file says its number, with fsync; we hear of each, over one connection.
guest_writes() {
    rm -f "$RUN_DIR/promises$1"
    in_guest "$1" 'rm -f /data/records; n=0; while [ ! -e /run/rest ] && echo $n | dd of=/data/records bs=4k seek=$n conv=sync,notrunc,fsync status=none;
        do echo $((n += 1)) promised; done' > "$RUN_DIR/promises$1" 2>&1 &
    guest_goes_on "$1"
}

guest_stops_writing() { in_guest "$1" 'touch /run/rest'; }

# guest_proves NUMBER: the same for prover.c, on its second disk; these promises go by the name NUMBER-raw.
guest_proves() {
    rm -f "$RUN_DIR/promises$1-raw"
    in_guest "$1" 'prover work /dev/vdb' > "$RUN_DIR/promises$1-raw" 2>&1 &
    guest_goes_on "$1-raw"
}

# disk_has_its_records HOST NUMBER: as that host reads it from the LUN.
disk_has_its_records() {
    on "$1" "$GUEST/prover" verify "$VOLUME/guest$2/disk1.raw" "$(_promised "$2-raw")"
}

_promised() { grep -c ' promised$' "$RUN_DIR/promises$1" || true; }
_has_promised() { [ "$(_promised "$1")" -ge "$2" ]; }

# Tells a slow guest from one that hangs, and a lost request to a disk from a lost timer.
_describe_stall() {
    echo "it said last, $(($(date +%s) - $(stat -c %Y "$RUN_DIR/promises$1"))) s ago: $(tail -n 1 "$RUN_DIR/promises$1")"
    _call "10.77.1.$((100 + ${1%-raw}))" 'cat /proc/loadavg /sys/block/vd?/inflight /proc/interrupts; ps | tail' \
        _switch_exec main timeout 60 || echo "it does not answer"
}

guest_goes_on() {
    touch "$RUN_DIR/promises$1"
    wait_until 120 "guest $1 to write on" _has_promised "$1" $(($(_promised "$1") + 5)) || fail "$(_describe_stall "$1")"
}

# While all hosts are up.
host_of() { machine n1 show "$1" | sed -n 's/^state *running on //p'; }

# A host has one processor. Where the mover gets its fair share of that, a move takes a minute.
favour_mover() { on "$1" sh -c 'renice 10 $(pgrep --lightweight ^vcpu) > /dev/null'; }

# guest_move NUMBER HOST [OPTION...]: one that writes. Emulated hosts copy some MiB a second.
guest_move() {
    machine "$2" migrate "$@" --downtime 1000 --if-busy force
    guest_goes_on "$1"
}

guest_kept_its_promises() {
    local count
    count=$(_promised "$1")
    expect_equal "records of guest $1" "$(in_guest "$1" "dd if=/data/records bs=4k count=$count iflag=direct status=none | tr -d '\\000'")" \
        "$(seq 0 $((count - 1)))"
}

# --- scenarios -----------------------------------------------------------------------------------------

# step NAME COMMAND...: a test case that the next ones build on. What guests and their keepers said is kept if it fails.
step() {
    local host
    test_case "hosts: $1" "${@:2}"
    [ "$TEST_STATUS" -ne 0 ] || return 0
    for host in "${HOSTS[@]}"; do
        ! node_is_up "$host" || on "$host" timeout 20 sh -c \
            'tail -v -n 100 /run/lunvm/*/log; for vm in "$1"/guest*; do lunvm console "$vm"; done' sh "$VOLUME" > "$RUN_DIR/$host/log/machines" || true
    done
    exit 1
}
