# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash disable=SC2153 # names in capitals are set by the other files
# The tables of `make bench-peers` about one disk, in the form of speed.sh. The target "direct" is a block export on the
# direct path, and "clone" one of a fresh clone. The reference is a volume of LVM.

DATA_ROWS=("read-4k-1 4k random read, depth 1" "read-4k-16 4k random read, depth 16"
    "write-4k-1 4k random write, depth 1" "write-4k-16 4k random write, depth 16"
    "read-1m 1 MiB sequential read, depth 4" "write-1m 1 MiB sequential write, depth 4")

_disk_of() {
    case $1 in
    raw) echo /dev/luns/raw ;;
    lvm) echo /dev/bench/data ;;
    direct | clone) echo "/run/$1" ;;
    *) echo "/mnt/$1/data" ;;
    esac
}

# Only reads leave a clone fresh.
_is_measured() { [[ $2 != clone || $1 == read-* ]]; }

_ratio_to_lvm() { ! _is_measured "$1" "$2" || REFERENCE=lvm ratio_cell "$1" "$2"; }

# --- data ----------------------------------------------------------------------------------------------

data_prepare() { call h1 peers disk_make "$TARGET" "$FILE_MIB"; }

data_turn() {
    local row
    for row in "${DATA_ROWS[@]%% *}"; do
        _is_measured "$row" "$TARGET" || continue
        measure "$row" rate job h1 "$row" "$(_disk_of "$TARGET")" $((JOB_MS * 2 / 3))
        record "$row.cpu" cpu-us "$RESULTS"
    done
}

data_print() {
    local row targets=(raw direct clone "${FILE_SYSTEMS[@]}") titles=("raw LUN" "direct path" "fresh clone" mount GFS2 OCFS2)
    table_head "O_DIRECT on $FILE_MIB MiB, of LVM" "LVM, requests a second" "${titles[@]}"
    for row in "${DATA_ROWS[@]}"; do table_row "${row#* } | $(cell "${row%% *}" lvm)" _ratio_to_lvm "${row%% *}" "${targets[@]}"; done
    table_head "CPU time of the host, of LVM" "LVM, µs a request" "${titles[@]}"
    for row in "${DATA_ROWS[@]}"; do table_row "${row#* } | $(cell "${row%% *}.cpu" lvm)" _ratio_to_lvm "${row%% *}.cpu" "${targets[@]}"; done
}

# --- the same in a guest -------------------------------------------------------------------------------

guest_prepare() {
    data_prepare
    [ "$TARGET" = lvm ] || JOB_LIMIT=300 call h1 peers guest_start "$GUEST_KERNEL" "$GUEST_INITRAMFS" "$(_disk_of lvm)" "$(_disk_of direct)"
}

guest_finish() { call h1 peers guest_stop; }

guest_turn() {
    local row
    local -A disk=([lvm]=/dev/vda [direct]=/dev/vdb)
    for row in "${DATA_ROWS[@]%% *}"; do measure "$row.guest" rate call h1 peers guest_run "$row" "${disk[$TARGET]}" $((JOB_MS * 2 / 3)); done
}

guest_print() {
    local row
    table_head "In one guest of stock QEMU with both disks" "LVM, requests a second" "direct path, of LVM"
    for row in "${DATA_ROWS[@]}"; do table_row "${row#* } | $(cell "${row%% *}.guest" lvm)" _ratio_to_lvm "${row%% *}.guest" direct; done
}

# --- thin disks ----------------------------------------------------------------------------------------

THIN_ROWS=("first-4k First writes of 4 KiB, each to a new 64 KiB" "first-1m First writes of 1 MiB"
    "shared-4k The same 4 KiB after a snapshot" "shared-1m The same 1 MiB after a snapshot")

thin_turn() {
    local results i
    RESULTS=$(call h1 peers thin_disk "$TARGET") || fail "a thin disk: $RESULTS"
    mapfile -t results <<< "$RESULTS"
    for i in "${!THIN_ROWS[@]}"; do record "${THIN_ROWS[i]%% *}" rate "${results[i]}"; done
    [ "$TARGET" != direct ] || record again s "${results[4]}"
}

thin_print() {
    local row
    table_head "qemu-img bench at depth 4 with a final flush, writes a second" "direct path" "qcow2 on LVM" "qcow2 on GFS2"
    for row in "${THIN_ROWS[@]}"; do table_row "${row#* }" cell "${row%% *}" direct lvm gfs2; done
    echo
    echo "A block that was copied after the snapshot and never flushed is written directly again after $(cell again direct) s."
}
