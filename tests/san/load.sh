# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# The load of the SAN harness and its checker. A stream is one instance of `records write` (records.c), named
# HOST.writer, HOST.direct, HOST.qemu or HOST.lunvm. What it reports is appended to the file $LOGS/STREAM, outside the host.

# Streams of guests: a stock QEMU with its image on the mount, and a lunvm guest. HOST.direct is a writer on a block export.
[ "$HOST_COUNT" -gt 1 ] || GUESTS=${GUESTS-h1.qemu h1.lunvm}
read -r -a GUEST_STREAMS <<< "${GUESTS-h1.qemu h2.lunvm}"
STREAMS=("${HOSTS[@]/%/.writer}" "${GUEST_STREAMS[@]}")
GUEST_KERNEL=/usr/local/guest/vmlinuz
GUEST_INITRAMFS=/usr/local/guest/initramfs
DIRECT_MODULE=/usr/local/lib/lunfs_direct.ko
# How long a stream may take to continue once a fault is over. It only bounds how long a failure takes.
PATIENCE=${PATIENCE:-240}

for stream in "${GUEST_STREAMS[@]}"; do
    [[ $stream =~ ^h[1-$HOST_COUNT]\.(direct|qemu|lunvm)$ ]] || { echo "invalid guest '$stream' in GUESTS (example: h1.qemu h2.lunvm)" >&2 && exit 2; }
done

# For hosts with Debian 12's kernel.
direct_module_define() {
    "$REPOSITORY/tests/vm/build-module" "$BUILD/machine"
    install -D "$BUILD/machine/direct/lunfs_direct.ko" "$RUN_DIR/common/overlay$DIRECT_MODULE"
}

# guest_define INIT PROGRAM: the kernel of the guests, and an initramfs with these two files.
guest_define() {
    local kernel=$BUILD/guest/kernel tree=$RUN_DIR/guest common=$RUN_DIR/common/overlay
    "$REPOSITORY/tests/vm/fetch-kernel" "$kernel"
    mkdir -p "$tree"/{bin,dev,modules} "$common/usr/local/guest"
    mknod "$tree/dev/console" c 5 1
    cp "$(command -v busybox)" "$2" "$tree/bin/"
    cp "$1" "$tree/init"
    put_modules "$kernel/modules" "$tree/modules" virtio_pci virtio_blk
    _archive "$tree" > "$common$GUEST_INITRAMFS"
    cp "$kernel/vmlinuz" "$common$GUEST_KERNEL"
}

guests_define() {
    [[ ${GUEST_STREAMS[*]} != *.direct* ]] || direct_module_define
    [[ ${GUEST_STREAMS[*]} != *.@(qemu|lunvm)* ]] || guest_define "$REPOSITORY/tests/san/guest-init" "$RUN_DIR/common/overlay/usr/local/sbin/records"
}

# --- streams -------------------------------------------------------------------------------------------

stream_id() { cksum <<< "$1" | cut -d ' ' -f 1; }

stream_file() {
    case $1 in
    *.lunvm) echo "$VOLUME/$1/disk0.raw" ;;
    *) echo "$VOLUME/$1.raw" ;;
    esac
}

# The number of records that were acknowledged. A power cut can leave half a line.
stream_count() {
    awk '$1 == "acked" && NF == 4 && $2 > count { count = $2 } END { print count + 0 }' "$LOGS/$1"
}

stream_errors() { grep -E '^error|I/O error' "$LOGS/$1"; }

# _spawn HOST PORT COMMAND...: as the transient unit load-PORT, with its output on that virtio port.
_spawn() {
    on "$1" systemd-run --quiet --collect "--unit=load-$2" "--property=StandardOutput=file:/dev/virtio-ports/$2" "${@:3}"
}

stream_start() {
    local host=${1%.*} kind=${1#*.} file first line
    file=$(stream_file "$1")
    first=$(stream_count "$1")
    line="console=ttyS0 quiet panic=-1 no_timer_check mitigations=off cryptomgr.notests stream=$(stream_id "$1") first=$first"
    echo >> "$LOGS/$1"
    case $kind in
    writer) _spawn "$host" writer records write "$file" "$(stream_id "$1")" "$first" ;;
    direct)
        [ "$first" -gt 0 ] || on "$host" dd if=/dev/zero "of=$file" bs=1M count=4 oflag=direct status=none
        on "$host" sh -c "insmod $DIRECT_MODULE && lunfs export create $file --block /run/direct" > /dev/null
        _spawn "$host" direct records write /run/direct "$(stream_id "$1")" "$first"
        ;;
    qemu)
        [ "$first" -gt 0 ] || on "$host" truncate --size 64M "$file"
        # "report" passes every error on to the guest.
        _spawn "$host" qemu qemu-system-x86_64 -accel kvm -cpu host -machine q35 -m 128M -nodefaults -display none -no-reboot \
            -serial stdio -kernel "$GUEST_KERNEL" -initrd "$GUEST_INITRAMFS" -append "$line" \
            -drive "if=virtio,format=raw,cache=none,werror=report,rerror=report,file=$file"
        ;;
    lunvm)
        if [ "$first" -eq 0 ]; then
            on "$host" lunvm create "${file%/*}" --kernel "$GUEST_KERNEL" --initrd "$GUEST_INITRAMFS" --memory 128M --disk 64M --append "$line"
        else
            on "$host" lunvm set "${file%/*}" --append "$line"
        fi
        on "$host" lunvm start "${file%/*}"
        # The console stays connected while its input is open.
        _spawn "$host" lunvm sh -c "sleep infinity | lunvm console ${file%/*}"
        ;;
    esac
}

_direct_writes() { on "$1" lunfs export list "$VOLUME" --json | jq '[.exports[].direct_writes // 0] | add'; }
_has_direct_writes() { [ "$(_direct_writes "$1")" -gt "$2" ]; }

# streams_are_direct: the next writes of each such stream bypass the daemon.
streams_are_direct() {
    local stream
    for stream in "${STREAMS[@]}"; do
        [[ $stream != *.direct ]] || await "$PATIENCE" "direct writes of $stream" _has_direct_writes "${stream%.*}" "$(_direct_writes "${stream%.*}")"
    done
}

stream_stop() {
    local host=${1%.*} kind=${1#*.}
    [ "$kind" != lunvm ] || on "$host" lunvm stop --force "$VOLUME/$1"
    on "$host" systemctl stop "load-$kind"
    [ "$kind" != direct ] || on "$host" lunfs export delete "$(stream_file "$1")"
}

_stream_has_reached() { stream_errors "$1" || [ "$(stream_count "$1")" -ge "$2" ]; }

# streams_continue STREAM...: each acknowledges new records, and none has ever reported an error.
streams_continue() {
    local stream
    local -A wanted=()
    for stream in "$@"; do wanted[$stream]=$(($(stream_count "$stream") + 3)); done
    for stream in "$@"; do
        await "$PATIENCE" "$stream to continue" _stream_has_reached "$stream" "${wanted[$stream]}"
        ! stream_errors "$stream" || fail "$stream saw an error"
    done
}

# streams_of HOST...
streams_of() {
    local host
    for host in "$@"; do printf '%s\n' "${STREAMS[@]}" | grep "^$host\."; done
}

# hosts_but HOST
hosts_but() { printf '%s\n' "${HOSTS[@]}" | grep -vx "$1" || true; }

# load_continues [HOST...]: on these hosts, or on all.
load_continues() {
    [ $# -gt 0 ] || set -- "${HOSTS[@]}"
    # shellcheck disable=SC2046 # names
    streams_continue $(streams_of "$@")
}

# load_start HOST: its streams, and the probe that reads the LUN past lunfs.
load_start() {
    local stream
    _spawn "$1" probe records probe "${LUN_DEVICE[$TRANSPORT]}"
    for stream in $(streams_of "$1"); do stream_start "$stream"; done
}

# --- measurements --------------------------------------------------------------------------------------

# Forgets what was reported so far, for since_mark.
load_mark() {
    local name
    for name in "${STREAMS[@]}" "${HOSTS[@]/%/.probe}" "${HOSTS[@]/%/.console}"; do wc -l < "$LOGS/$name" > "$RUN_DIR/mark.$name"; done
}

since_mark() { tail -n "+$(($(cat "$RUN_DIR/mark.$1") + 1))" "$LOGS/$1" | tr -d '\r'; }

# Prints each stream's longest write since the mark. If a host's probe saw an outage, also the time from the end of the
# longest one to the next record of the host's writer; both are read from that host's clock.
load_report() {
    local stream host back_ms gap_ms
    for stream in "${STREAMS[@]}"; do
        since_mark "$stream" | awk -v name="$stream" '$1 == "acked" && $4 > most { most = $4 } END { printf "%s %d ms; ", name, most }'
    done | sed 's/^/longest write: /; s/; $/\n/'
    for host in "${HOSTS[@]}"; do
        read -r _ back_ms gap_ms < <(since_mark "$host.probe" | grep '^back' | sort -n -k 3 | tail -n 1) || continue
        since_mark "$host.writer" | awk -v host="$host" -v back="$back_ms" -v gap="$gap_ms" '$1 == "acked" && $3 > back - gap / 2 && !done++ {
            printf "%s: LUN away for %d ms, next record %d ms after its return\n", host, gap, $3 - back }'
    done
}

# --- the checker ---------------------------------------------------------------------------------------

# stream_verify STREAM HOST: every acknowledged record is there, as that host reads it.
stream_verify() {
    local count
    count=$(stream_count "$1")
    [ "$count" -gt 0 ] || fail "$1 has acknowledged nothing"
    ! stream_errors "$1" || fail "$1 saw an error"
    on "$2" records verify "$(stream_file "$1")" "$(stream_id "$1")" "$count" || fail "$1 is damaged, as read by $2"
    echo "$1: $count records, verified by $2"
}

host_after() { echo "h$((${1#h} % HOST_COUNT + 1))"; }

load_stop() {
    local stream
    for stream in "${STREAMS[@]}"; do stream_stop "$stream"; done
}

load_verify() {
    local stream
    for stream in "${STREAMS[@]}"; do stream_verify "$stream" "$(host_after "${stream%.*}")"; done
}

volume_check() {
    local host
    for host in "${HOSTS[@]}"; do on "$host" umount "$VOLUME"; done
    on h1 fsck.lunfs -n -f "${LUN_DEVICE[$TRANSPORT]}"
}
