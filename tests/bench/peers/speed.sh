# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash disable=SC2153 # names in capitals are set by the other files
# The tables of `make bench-peers` that are measured at each pace. For each table:
#   TABLE_prepare   once for each $TARGET, if it exists
#   TABLE_finish    once at the end, if it exists
#   TABLE_turn      one sample of each row for $TARGET, in the new directory $FOLDER
#   TABLE_print     the tables for $PACE

FILE_COUNT=40
GUEST_COUNT=8
TEMPLATE_MIB=16

# --- jobs ----------------------------------------------------------------------------------------------

# job "HOST..." JOB PATH AMOUNT: the workload program on these hosts. In PATH, % stands for the host's name.
job() {
    local hosts rank pid pids=() status=0
    read -r -a hosts <<< "$1"
    for rank in "${!hosts[@]}"; do
        call "${hosts[rank]}" workload "$2" "${3//%/${hosts[rank]}}" "$4" "$rank" "${#hosts[@]}" "10.78.0.${hosts[0]#h}" &
        pids+=($!)
    done
    for pid in "${pids[@]}"; do wait "$pid" || status=$?; done
    return "$status"
}

# measure ROW FORMULA COMMAND...: leaves the command's results in RESULTS. Wrong data from lunfs fails the run. From
# another file system it is a finding that the cell shows, and leaves RESULTS empty.
measure() {
    if RESULTS=$("${@:3}"); then
        record "$1" "$2" "$RESULTS"
    elif [[ $TARGET == *fs2 && $RESULTS == *"wrong data"* ]]; then
        sample_add "$1" wrong
        RESULTS=''
    else
        fail "$1: $RESULTS"
    fi
}

_counters_of() { call "$1" peers counters "$TARGET"; }

# counted ROW FORMULA COMMAND...: measure. The first run also records what an operation costs all hosts together.
counted() {
    local before after
    if [ "$RUN" -gt 1 ] || [ "$TARGET" = null ]; then
        measure "$@"
        return
    fi
    before=$(each _counters_of "${HOSTS[@]}")
    measure "$@"
    after=$(each _counters_of "${HOSTS[@]}")
    local name column=0 operations
    operations=$(awk '{ sum += $1 } END { print sum + 0 }' <<< "$RESULTS")
    for name in writes flushes requests messages core threads wake-ups user kernel; do
        column=$((column + 1))
        sample_add "$1.$name" "$(paste -d ' ' <(echo "$before") <(echo "$after") |
            awk -v c="$column" -v operations="$operations" '{ sum += $(c + NF / 2) - $c } END { print operations ? sum / operations : "wrong" }')"
    done
}

_disk_cell() { echo "$(single_cell "$1.writes" "$2") / $(single_cell "$1.flushes" "$2")"; }

# costs_print "ROW TEXT"...
costs_print() {
    local row name
    table_head "For each operation, all hosts together, in the first run" "lunfs: FUSE requests" "lunfs: lock messages" \
        {lunfs,GFS2,OCFS2}": LUN writes / flushes"
    for row; do
        name=${row%% *}
        table_row "${row#* } | $(single_cell "$name.requests" lunfs) | $(single_cell "$name.messages" lunfs)" _disk_cell "$name" "${FILE_SYSTEMS[@]}"
    done
}

_profile_cell() { single_cell "$1.$2" lunfs; }

# profile_print "ROW TEXT"...
profile_print() {
    local row
    table_head "lunfsd for each operation, all hosts together, in the first run" "CPU ms: metadata thread" "other threads" \
        "CPU ms: in lunfsd" "in the kernel" "wake-ups"
    for row; do table_row "${row#* }" _profile_cell "${row%% *}" core threads user kernel wake-ups; done
}

# other_host: the second node of a job. The null file system shares nothing, so there it is the first host again.
other_host() { if [ "$TARGET" = null ]; then echo h1; else echo h2; fi; }

# --- metadata ------------------------------------------------------------------------------------------

METADATA_ROWS=("create-one Create with 4 KiB, one node" "create-own Create, three nodes in their own directories"
    "create-shared Create, three nodes in one directory" "stat stat of another node's files"
    "list-own \`ls -l\` on the node that made the files" "list-other \`ls -l\` of another node's files" "unlink Unlink of another node's files")

_own_directory_make() { call "$1" peers directory_make "$FOLDER/$1"; }
_shared_directory_make() { call "$1" peers directory_make "$FOLDER/shared"; }

# Each row that says "another node's" is the first access of any other node to its files. Unlink follows stat on the same node.
metadata_turn() {
    call h1 mkdir "$FOLDER"/{first,second,shared}
    each _own_directory_make "${HOSTS[@]}"
    [ "$TARGET" != null ] || each _shared_directory_make "${HOSTS[@]}"
    job h1 create-count "$FOLDER/second" "$FILE_COUNT"
    counted create-one rate job h1 create-count "$FOLDER/first" "$FILE_COUNT"
    counted list-own rate call h1 peers list "$FOLDER/second" "$FILE_COUNT" 3
    counted list-other rate call "$(other_host)" peers list "$FOLDER/second" "$FILE_COUNT" 1
    counted stat rate job "$(other_host)" stat "$FOLDER/first" "$FILE_COUNT"
    counted unlink rate job "$(other_host)" unlink "$FOLDER/first" "$FILE_COUNT"
    counted create-own rate job "${HOSTS[*]}" create-timed "$FOLDER/%" "$JOB_MS"
    counted create-shared rate job "${HOSTS[*]}" create-timed "$FOLDER/shared" "$JOB_MS"
}

metadata_print() {
    table_head "Files a second" lunfs GFS2 OCFS2 "null FUSE"
    MORE_TARGETS=null table_rows "${METADATA_ROWS[@]}"
    costs_print "${METADATA_ROWS[@]}"
    profile_print "${METADATA_ROWS[@]}"
    echo
    echo "Three nodes create for $JOB_MS ms; the other rows have $FILE_COUNT files. Creates and unlinks include a final sync."
}

# --- hand-offs -----------------------------------------------------------------------------------------

HANDOFF_ROWS=("write-read A writes 4 KiB and B reads them" "write-write Both write one block in turn, each write"
    "create-stat A creates a file and B stats it" "append Both append 4 KiB in turn with O_APPEND, each append"
    "seek-append The same with lseek to the end, without O_APPEND")

handoff_turn() {
    local row
    for row in "${HANDOFF_ROWS[@]%% *}"; do counted "$row" each-ms job "h1 $(other_host)" "$row" "$FOLDER" "$JOB_MS"; done
    [ "$TARGET" != null ] || measure message each-ms job "h1 h2" message . "$JOB_MS"
}

handoff_print() {
    table_head "Hand-off, mean ms" lunfs GFS2 OCFS2 "null FUSE"
    MORE_TARGETS=null table_rows "${HANDOFF_ROWS[@]}"
    echo
    echo "A message between two hosts and its answer, with no file system: $(cell message null) ms."
    costs_print "${HANDOFF_ROWS[@]}"
    profile_print "${HANDOFF_ROWS[@]}"
}

# --- VM work -------------------------------------------------------------------------------------------

_module_load() { call "$1" peers module_load; }

vm_prepare() {
    call h1 peers image_make "/mnt/$TARGET/template" "$TEMPLATE_MIB"
    [ "$TARGET" != lunfs ] || each _module_load "${HOSTS[@]}"
}

# _guests_of HOST: their numbers.
_guests_of() { seq $((${1#h} - 1)) "${#HOSTS[@]}" $((GUEST_COUNT - 1)); }

# _disk_folder: where the guests open the images of $IMAGE_FOLDER.
_disk_folder() { if [ "$TARGET" = lunfs ]; then echo /run/guests; else echo "$IMAGE_FOLDER"; fi; }

# _images_make HOST: those of its guests in $IMAGE_FOLDER, as clones of $TEMPLATE unless that is empty.
_images_make() {
    local numbers
    mapfile -t numbers < <(_guests_of "$1")
    call "$1" peers timed "${#numbers[@]}" guest_images "$TARGET" "$IMAGE_FOLDER" "$TEMPLATE" "${numbers[@]}"
}

# _exports_end HOST DISKS REQUESTS: fails unless the disks of $IMAGE_FOLDER were direct. The daemon collects the module's
# counters half a second after a transfer.
_exports_end() {
    local status=0 counters
    [ "$TARGET" = lunfs ] || return 0
    sleep 2
    counters=$(call "$1" peers guests_were_direct "$IMAGE_FOLDER" "$2" "$3") || status=$?
    echo "$counters" >> "$LOGS/exports"
    call "$1" peers guests_unexport "$IMAGE_FOLDER"
    [ "$status" -eq 0 ] || fail "$1: $counters"
}

_guests_end() { _exports_end "$1" "$(_guests_of "$1" | wc -l)" 1; }

# _guests_run JOB TEMPLATE
_guests_run() {
    local IMAGE_FOLDER=$FOLDER/$1 TEMPLATE=$2
    measure "$1-disks" s each _images_make "${HOSTS[@]}"
    counted "$1" s job "${HOSTS[*]}" "$1" "$(_disk_folder)" "$GUEST_COUNT"
    each _guests_end "${HOSTS[@]}"
}

# Each write of this guest is to a shared block, so the daemon may have served all of them.
_disk_in_use() {
    local results IMAGE_FOLDER=$FOLDER/vm
    call h1 peers guest_images "$TARGET" "$IMAGE_FOLDER" "/mnt/$TARGET/template" disk
    RESULTS=$(call h1 peers in_use "$TARGET" "$IMAGE_FOLDER/disk" "$FOLDER/clone" "$(_disk_folder)/disk") || fail "a disk in use: $RESULTS"
    _exports_end h1 1 0
    mapfile -t results <<< "$RESULTS"
    record snapshot ms "${results[0]}"
    record clone ms "${results[1]}"
    record longest-write ms "${results[2]}"
}

vm_turn() {
    call h1 mkdir "$FOLDER"/{install,boot,vm}
    _guests_run install ''
    _guests_run boot "/mnt/$TARGET/template"
    _disk_in_use
    call h1 peers images_remove "$TARGET" "$FOLDER"
}

vm_print() {
    table_head "VM work" "lunfs, on the direct path" "GFS2, with copies" "OCFS2, with reflinks"
    table_rows "install $GUEST_COUNT guests install at once, s" "install-disks Preparing their thin disks, s" \
        "boot $GUEST_COUNT clones boot at once, s" "boot-disks Preparing their clones, s" \
        "clone Clone of a disk of $TEMPLATE_MIB MiB in use, ms" "snapshot Snapshot of that disk, ms" "longest-write Its guest's longest write meanwhile, ms"
    costs_print "install A guest that installs" "boot A clone that boots"
    profile_print "install A guest that installs" "boot A clone that boots"
    cat << END

No guest runs here: each is a qemu-io with cache=none that plays a fixed pattern at depth 1, and they are spread over the three hosts.
An installation writes 8 MiB to a thin image in requests of 256 KiB, with a write of 4 KiB and a flush after each MiB.
A boot makes 64 scattered reads of 64 KiB and 8 writes of 4 KiB in a new clone of a template of $TEMPLATE_MIB MiB.
Both are timed from when all guests have opened their disks until the last has ended. Preparing the disks includes lunfs's block exports.
The disk in use is another such clone, and gets a write of 4 KiB every 20 ms. Clone and snapshot include the start of the command.
GFS2 has no reflinks, so it copies with cp. That takes longer for a larger disk, and the copy is not of one instant.
END
}
