# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# The table `commands` of tests/bench/scale: what each subcommand of lunfs and lunvhd costs at one size.
#
#            LUN      files    exports  disks and images
#   small    64 GiB   100      3        1 GiB
#   large    64 TiB   100,000  300      2 TiB less 8 GiB, the limit of VHD
#
# The LUN is sparse and in memory. Each disk has 16 MiB of data in 256 places. Left out are `restart`, `loop`, `adopt`,
# and the subcommands that serve until they are stopped, or need further hosts, a SCSI device or a passphrase.

daemon_cpu_ns() {
    local pids
    mapfile -t pids < <(pgrep --runstates R,S,D '^lunfsd')
    if [ ${#pids[@]} = 0 ]; then echo 0; else cpu_ns "${pids[@]}"; fi
}

# "FUSE_REQUESTS LUN_REQUESTS", or zeros while there is no daemon.
daemon_requests() {
    if [ "$(daemon_cpu_ns)" = 0 ]; then echo 0 0 && return; fi
    { lunfs info "$MOUNT" --json && lunfs metrics "$MOUNT" --no-renewal; } |
        awk '/"fuse_requests"/ { gsub(/[^0-9]/, ""); fuse = $0 } /^lunfs_lun_request_duration_seconds_count/ { lun += $NF }
            END { print fuse, lun }'
}

# Sets REQUESTS. An idle daemon still makes a few LUN requests a second, which the rows include.
is_quiet() {
    local before began
    began=$(clock_ms)
    before=$(daemon_requests)
    sleep 0.1
    REQUESTS=$(daemon_requests)
    [ $((${REQUESTS#* } - ${before#* })) -le $((2 + ($(clock_ms) - began) / 50)) ]
}

# measure TITLE COMMAND...: a line with the title, CPU time, FUSE requests and LUN requests. The command runs also if
# COMMANDS leaves its row out, since later ones may need its effect. The doctor's findings are no failure.
measure() {
    local cpu_ns status=0 TIMEFORMAT='%3U %3S'
    if [[ $1 =~ ${COMMANDS:-.} ]]; then wait_until 300 "the daemon's background work" is_quiet; fi
    cpu_ns=$(daemon_cpu_ns)
    { time "${@:2}" > "$RUN_DIR/output" 2> "$RUN_DIR/errors"; } 2> "$RUN_DIR/time" || status=$?
    cpu_ns=$(($(daemon_cpu_ns) - cpu_ns))
    [ "$status" = 0 ] || [[ $1 == *doctor* && $status == [45] ]] || fail "$1: $(cat "$RUN_DIR/errors")"
    [[ $1 =~ ${COMMANDS:-.} ]] || return 0
    echo "$REQUESTS $(daemon_requests) $(cat "$RUN_DIR/time")" | awk -v title="$1" -v ns="$cpu_ns" \
        '{ printf "%s\t%.0f\t%d\t%d\n", title, ns / 1e6 + ($5 + $6) * 1000, $3 - $1, $4 - $2 }' | tee >(cat >&2)
}

# run WORD_COUNT COMMAND...: its first words are the title.
run() {
    measure "${*:2:$1}" "${@:2}"
}

# disk_make FILE
disk_make() {
    truncate --size "$DISK_BYTES" "$1"
    perl -e 'open my $file, "+<", $ARGV[0] or die; for (0 .. 255) { sysseek $file, $_ * $ARGV[1] / 256, 0;
        syswrite $file, "x" x 65536 or die }' "$1" "$DISK_BYTES"
}

# In directories of 100. The subcommands for trees get the first tenth.
volume_fill() {
    local i
    for i in $(seq $((FILE_COUNT / 100))); do
        mkdir -p "$MOUNT/files/$(((i - 1) * 1000 / FILE_COUNT))/$i"
        "$TESTS/small_files" create 100 "$MOUNT" "files/$(((i - 1) * 1000 / FILE_COUNT))/$i" > /dev/null
    done
    mkdir "$MOUNT/vm" "$MOUNT/images" "$MOUNT/exports"
    disk_make "$MOUNT/vm/disk.raw"
    for i in $(seq "$EXPORT_COUNT"); do
        truncate --size "$DISK_BYTES" "$MOUNT/exports/$i.raw"
        lunfs export create "$MOUNT/exports/$i.raw" --socket "/run/$i.sock" > /dev/null
    done
    sync "$MOUNT"
}

measure_status() {
    local verb
    for verb in info nodes health df map locks events holders stats; do run 2 lunfs "$verb" "$MOUNT"; done
    run 3 lunfs df --all "$MOUNT"
    run 3 lunfs metrics --refresh "$MOUNT"
    run 2 lunfs metrics "$MOUNT"
    run 2 lunfs top "$MOUNT" --batch --count 1
    run 2 lunfs doctor "$MOUNT"
    run 2 lunfs report "$MOUNT" --output "$RUN_DIR/report.tar.gz"
    run 2 lunfs scrub "$MOUNT" --rate 100G
    run 2 lunfs du "$MOUNT"
}

delta_send() { lunfs delta send "$MOUNT/vm/disk.raw" > "$RUN_DIR/delta"; }
delta_apply() { lunfs delta apply "$MOUNT/applied.raw" < "$RUN_DIR/delta"; }

measure_files() {
    local disk=$MOUNT/vm/disk.raw tree=$MOUNT/files/0
    run 2 lunfs allocate "$MOUNT/thick.raw" $((DISK_BYTES / 2))
    rm "$MOUNT/thick.raw"
    run 2 lunfs stat "$disk"
    run 2 lunfs defrag "$disk"
    measure "lunfs clone FILE" lunfs clone "$disk" "$MOUNT/clone.raw"
    measure "lunfs clone DIRECTORY" lunfs clone "$tree" "$MOUNT/clone"
    measure "lunfs delta send" delta_send
    touch "$MOUNT/applied.raw"
    measure "lunfs delta apply" delta_apply
    run 3 lunfs snapshot prepare "$tree"
    run 3 lunfs snapshot create "$tree" one
    run 3 lunfs snapshot list "$tree"
    run 3 lunfs snapshot revert "$tree" one
    run 3 lunfs snapshot delete "$tree" one
    run 3 lunfs schedule add "$MOUNT/vm" --interval 1h --keep 2
    run 3 lunfs schedule run-due
    run 3 lunfs schedule list
    run 3 lunfs schedule remove "$MOUNT/vm"
    run 3 lunfs replicate list
    run 3 lunfs replicate run-due
    run 3 lunfs export create "$disk" --socket /run/disk.sock
    run 3 lunfs export list "$MOUNT"
    run 3 lunfs export set "$disk" --iops 1000
    run 3 lunfs export resize "$disk" --size $((DISK_BYTES + (1 << 20)))
    run 3 lunfs export delete "$disk"
    truncate --size "$DISK_BYTES" "$disk"
    run 2 lunfs io-control "$MOUNT"
}

measure_images() {
    local format image child
    run 2 qemu-img convert -f raw -O vhdx "$MOUNT/vm/disk.raw" "$MOUNT/images/qemu.vhdx"
    for format in vhd vhdx; do
        image=$MOUNT/images/disk.$format child=$MOUNT/images/child.$format
        measure "lunvhd create, $format" lunvhd create "$MOUNT/images/empty.$format" $((DISK_BYTES / 2))
        measure "lunvhd resize, $format" lunvhd resize "$MOUNT/images/empty.$format" "$DISK_BYTES"
        measure "lunvhd convert, $format" lunvhd convert "$MOUNT/vm/disk.raw" "$image"
        measure "lunvhd convert, $format to raw" lunvhd convert "$image" "$image.raw"
        measure "lunvhd info, $format" lunvhd info "$image"
        measure "lunvhd check, $format" lunvhd check "$image"
        measure "lunvhd compact, $format" lunvhd compact "$image"
        measure "lunvhd snapshot, $format" lunvhd snapshot "$image" "$child"
        measure "lunvhd rebase, $format" lunvhd rebase "$child" "$MOUNT/images/empty.$format"
        measure "lunvhd coalesce, $format" lunvhd coalesce "$child" --delete
    done
}

measure_volume() {
    run 3 lunfs quota on "$MOUNT"
    run 3 lunfs quota set "$MOUNT" --user 1000 --hard 1G
    run 3 lunfs quota show "$MOUNT" --user 1000
    run 3 lunfs quota report "$MOUNT"
    run 3 lunfs quota off "$MOUNT"
    run 2 lunfs trim "$MOUNT"
    run 2 lunfs label "$MOUNT" other
    run 2 lunfs upgrade "$MOUNT"
    run 2 lunfs freeze "$MOUNT"
    run 2 lunfs thaw "$MOUNT"
    run 3 lunfs slots add 1 "$MOUNT"
    run 3 lunfs superblocks add "$MOUNT"
    truncate --size $((LUN_BYTES * 9 / 8)) "$LUN"
    run 2 lunfs grow "$MOUNT"
    truncate --size $((LUN_BYTES / 8)) "$LUN.2"
    run 3 lunfs device add "$MOUNT" "$LUN.2"
    run 3 lunfs device list "$MOUNT"
    run 3 lunfs device remove "$MOUNT" "$LUN.2"
}

# Without a daemon, only the CPU time is counted.
measure_device() {
    measure "lunfs info DEVICE" lunfs info "$LUN"
    measure "lunfs df DEVICE" lunfs df "$LUN"
    measure "lunfs map DEVICE" lunfs map "$LUN"
    run 2 lunfs probe "$LUN"
    run 2 lunfs dump "$LUN" superblock
    run 2 lunfs protect "$LUN"
    run 2 lunfs uuid "$LUN"
    run 2 lunfs image "$LUN" "$LUN.image"
}

# commands_measure small|large
commands_measure() {
    case $1 in
    small) LUN_BYTES=$((64 << 30)) FILE_COUNT=100 EXPORT_COUNT=3 DISK_BYTES=$((1 << 30)) ;;
    large) LUN_BYTES=$((64 << 40)) FILE_COUNT=100000 EXPORT_COUNT=300 DISK_BYTES=$((2040 << 30)) ;;
    esac
    mount -t tmpfs -o mode=0755,size=6G lunfs-bench /run
    LUN=/run/lun
    truncate --size "$LUN_BYTES" "$LUN"
    lunfs_format
    mount.lunfs "$LUN" "$MOUNT" -o "local,lease=60,log=$RUN_DIR/log"
    volume_fill
    measure_status
    measure_files
    measure_images
    measure_volume
    seq "$EXPORT_COUNT" | xargs -I @ lunfs export delete "$MOUNT/exports/@.raw" > /dev/null
    umount.fuse.lunfs "$MOUNT"
    wait_until 60 "the daemon to end" not pgrep --runstates R,S,D '^lunfsd'
    measure_device
}
