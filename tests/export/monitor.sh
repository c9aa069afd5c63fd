# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# A QEMU with one disk and a guest that only halts: its monitor does the I/O.

declare -A QEMU_PID QMP_IN QMP_OUT

# qmp NAME COMMAND [ARGUMENTS]: prints the answer, and what qemu-io has printed. Fails on an error.
qmp() {
    local line arguments=${3:-'{}'}
    echo "{\"execute\": \"$2\", \"arguments\": $arguments}" >&"${QMP_IN[$1]}"
    while read -r -t 200 -u "${QMP_OUT[$1]}" line; do
        case $line in
        '{"return"'*) echo "$line" && return ;;
        '{"error"'*) break ;;
        '{'*) ;;
        *) echo "$line" ;;
        esac
    done
    echo "$2 on $1: $line $(cat "$RUN_DIR/$1.qemu")" >&2
    return 1
}

# qemu_start NAME NODE DRIVE_OPTIONS [OPTION...]
qemu_start() {
    local input output
    rm -f "$RUN_DIR/$1".{in,out}
    mkfifo "$RUN_DIR/$1".{in,out}
    [ -f "$RUN_DIR/halt.rom" ] || head -c 65536 /dev/zero | tr '\0' '\364' > "$RUN_DIR/halt.rom"
    node_exec "$2" stdbuf -oL qemu-system-x86_64 -accel tcg,tb-size=4 -machine microvm -m 8 -nodefaults -bios "$RUN_DIR/halt.rom" \
        -display none -qmp stdio -drive "if=none,id=disk,cache=none,werror=report,$3" \
        -device virtio-blk-device,drive=disk "${@:4}" \
        < "$RUN_DIR/$1.in" > "$RUN_DIR/$1.out" 2> "$RUN_DIR/$1.qemu" &
    QEMU_PID[$1]=$!
    exec {input}> "$RUN_DIR/$1.in" {output}< "$RUN_DIR/$1.out"
    QMP_IN[$1]=$input QMP_OUT[$1]=$output
    qmp "$1" qmp_capabilities > /dev/null
}

qemu_quit() {
    (qmp "$1" quit > /dev/null) || true
    wait "${QEMU_PID[$1]}" || true
}

# qemu_io NAME COMMAND: fails if the command does.
qemu_io() {
    local output
    output=$(qmp "$1" human-monitor-command "{\"command-line\": \"qemu-io disk \\\"$2\\\"\"}")
    [[ $output == *" ops; "* && $output != *failed* ]] || { echo "$2 on $1: $output" && return 1; }
}

# qmp_shows NAME COMMAND JQ_CONDITION
qmp_shows() {
    qmp "$1" "$2" | jq -e ".return | $3" > /dev/null
}
