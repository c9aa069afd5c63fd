# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash disable=SC2153,SC2034 # names in capitals are shared with the other files
# The order in which `make bench-peers` measures. A failure costs the samples of one turn, and the run continues.

SAMPLES=$LOGS/samples
REPORT=$LOGS/tables.md
FAILURES=$LOGS/failures
# About how long a run of the takeover table takes, with the boot of its victim.
TAKEOVER_RUN_S=110

# call HOST COMMAND...: as `on`, but it gives up after JOB_LIMIT seconds, and marks $TARGET as hung.
call() {
    local status=0 command=("${@:2}")
    _call "10.78.0.${1#h}" "${command[*]@Q}" _net timeout "$JOB_LIMIT" || status=$?
    if [ "$status" -eq 255 ]; then
        echo "$1 did not answer within $JOB_LIMIT s: ${command[*]}"
        touch "$RUN_DIR/hung-${TARGET:-}"
    fi
    return "$status"
}

failure_note() { say "FAILED: $*" 2>&1 | tee -a "$FAILURES" >&2; }

# attempt WHAT COMMAND...: in a subshell that ends at the first error. Its output is shown only then.
# It must not be called in a condition, where bash ignores set -e.
attempt() {
    local status output
    output=$(mktemp "$RUN_DIR/attempt.XXXXXX")
    set +e
    (
        set -e
        "${@:2}"
    ) > "$output" 2>&1
    status=$?
    set -e
    [ "$status" -eq 0 ] || failure_note "$1 (status $status): $(tail -n 5 "$output")"
}

# _section_print TITLE BEGIN_SECONDS
_section_print() {
    {
        printf '\n### %s\n\nRuns: %d of %d, in %d s.\n' "$1" "$(run_count)" "$RUNS" $((SECONDS - $2))
        "${TABLE}_print"
    } | tee -a "$REPORT"
}

_pace_title() {
    [ "$PACE" = san ] || { echo "LUN unthrottled" && return; }
    echo "at a SAN's pace ($SAN_LATENCY_MS ms more for each read and write, $SAN_MIB MiB/s for each host, flushes not delayed)"
}

_turn() {
    FOLDER=/mnt/$TARGET/$TABLE-$PACE-$RUN
    [[ $TABLE == @(data|guest|thin) ]] || call h1 mkdir "$FOLDER"
    "${TABLE}_turn"
}

# _speed_run TARGET...: each run begins with another target. One that has hung is left out, as every job would wait for it.
_speed_run() {
    local targets=("$@") i
    run_begin "$TABLE"
    for i in "${!targets[@]}"; do
        TARGET=${targets[(i + RUN - 1) % $#]}
        say "[$SECONDS s] $TABLE, $PACE, run $RUN of $RUNS: $TARGET"
        [ -e "$RUN_DIR/hung-$TARGET" ] || attempt "$TABLE, $PACE, run $RUN, $TARGET" _turn
    done
}

# _repeat SECONDS COMMAND...: once for each RUN. After the first, a run is left out if less than SECONDS and the time of
# the run before it remain of the limit.
_repeat() {
    local run_began=$SECONDS
    for RUN in $(seq "$RUNS"); do
        if [ "$RUN" -gt 1 ] && [ $((SECONDS + SECONDS - run_began + $1)) -gt $((MINUTES * 60)) ]; then
            say "$TABLE, $PACE: no time for run $RUN within BENCH_MINUTES=$MINUTES"
            return
        fi
        run_began=$SECONDS
        "${@:2}"
    done
}

# speed_table: measures and prints $TABLE at each pace.
speed_table() {
    local targets=("${FILE_SYSTEMS[@]}") begin=$SECONDS reserved_s=0
    local -A title=([data]=Data [guest]="Data, in a guest" [thin]="Thin disks" [metadata]=Metadata [handoff]=Hand-offs [vm]="VM work")
    case $TABLE in
    data) targets=(lvm direct clone raw "${targets[@]}") ;;
    guest) targets=(lvm direct) ;;
    thin) targets=(direct lvm gfs2) ;;
    metadata | handoff) targets+=(null) ;;
    esac
    [[ $TABLES != *takeover* ]] || reserved_s=$((RUNS * TAKEOVER_RUN_S))
    pace_set unthrottled
    if declare -F "${TABLE}_prepare" > /dev/null; then
        for TARGET in "${targets[@]}"; do attempt "preparing $TABLE on $TARGET" "${TABLE}_prepare"; done
    fi
    for PACE in $PACES; do
        pace_set "$PACE"
        _repeat "$reserved_s" _speed_run "${targets[@]}"
        _section_print "${title[$TABLE]}, $(_pace_title)" "$begin"
        begin=$SECONDS
    done
    if declare -F "${TABLE}_finish" > /dev/null; then attempt "ending $TABLE" "${TABLE}_finish"; fi
}

_takeover_attempt() {
    say "[$SECONDS s] takeover, run $RUN of $RUNS"
    run_begin "$TABLE"
    attempt "takeover, run $RUN" takeover_run
}

takeover_table() {
    local begin=$SECONDS
    TABLE=takeover PACE=unthrottled TARGET=''
    pace_set "$PACE"
    takeover_prepare
    _repeat 10 _takeover_attempt
    _section_print Takeover "$begin"
}
