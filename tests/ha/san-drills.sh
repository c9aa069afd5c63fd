# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Drills for run-san. Each causes a failure, waits until the VMs write again without any help, and repairs the hosts. `drill` then
# checks every ledger. Host hN begins with the VM vmhN.

VMS=("${HOSTS[@]/#/vm}")

witness() { echo "$LOGS/$1.lunvm"; }

step() {
    local host
    note "$1" > /dev/null
    test_case "ha-san: $1" "${@:2}"
    [ "$TEST_STATUS" -ne 0 ] || return 0
    for host in "${HOSTS[@]}"; do
        ! vm_is_on "$host" || on "$host" timeout 30 sh -c "lunfs nodes $VOLUME; crm_mon -1rA; tail -n 20 /run/lunvm/*/log" > "$LOGS/$host.state" || true
    done
    report_times
    echo "# logs: $LOGS"
    exit 1
}

drill() { step "$*" _drill "$@"; }

_drill() {
    local name
    "$@"
    pacemakers_await
    for name in "${VMS[@]}"; do
        writes "$name"
        ledger_verify h1 "$name" "$VOLUME/vms/$name"
    done
}

# Pacemaker 2.1.5 kills a daemon of its own that needs 30 s to start, as one can under emulation, and may never start it again.
_revive_pacemaker() {
    awk '/==== power on|Started pacemaker.service/ { stuck = 0 } /Not respawning .* until cluster returns/ { stuck = 1 } END { exit !stuck }' "$LOGS/$1.console" || return 0
    echo "$1" >> "$LOGS/revived"
    on "$1" sh -c 'systemctl kill --signal KILL pacemaker; systemctl restart pacemaker'
}

# A reload can take systemd so long that D-Bus drops it. Then each start of a VM waits 25 s for its scope.
_reconnect_systemd() {
    awk '/==== (power on|reconnected)/ { lost = 0 } /Got disconnect on API bus/ { lost = 1 } END { exit !lost }' "$LOGS/$1.console" || return 0
    on "$1" kill -USR1 1 && echo "==== reconnected" >> "$LOGS/$1.console"
}

_all_are_online() {
    local status host
    for host in "${HOSTS[@]}"; do _revive_pacemaker "$host" && _reconnect_systemd "$host"; done
    status=$(on h1 crm_mon --output-as=xml) && [ "$(grep -c '<node name=.* online="true" .* pending="false"' <<< "$status")" -eq "$HOST_COUNT" ] &&
        ! grep -E '<resource .*lunfs:(volume|vm)' <<< "$status" | matches -v 'role="Started"'
}
pacemakers_await() { await $((2 * PATIENCE)) "Pacemaker to run on all hosts" _all_are_online; }

others_than() { printf '%s\n' "${HOSTS[@]}" | grep -vx "$1"; }

host_of() { on "${2:-h1}" lunvm show "$1" | sed -n 's/^state *running on //p'; }

# bring NAME HOST: an emulated host that is still busy can miss the time limit of a migration.
bring() { await "$PATIENCE" "$1 to migrate to $2" _is_brought "$@"; }
_is_brought() { [ "$(host_of "$1")" = "$2" ] || on "$2" lunvm migrate "$1" "$2"; }

# --- the restart time ----------------------------------------------------------------------------------

# The monotonic milliseconds of that host when corosync last told Pacemaker of a lost member, and when the guest last began to run there.
_detected_ms() {
    tr -d '[]' < "$LOGS/$1.console" | awk '/^====/ { lost = 0 } /state is now lost/ && (!lost || $1 > last + 5) { lost = $1 } /state is now lost/ { last = $1 }
        END { printf "%d", lost * 1000 }'
}
_started_ms() { awk -v name="$2" '$1 == name && $3 == "started" { time = $2 } END { print time }' "$(witness "$1")"; }

# _steps HOST NAME: the milliseconds from the detection until lunfs had recovered the host, Pacemaker had called the agent, and the
# agent had started the VM's process.
_steps() {
    tr -d '[]' < "$LOGS/$1.console" | awk -v name="$2" -v lost="$(_detected_ms "$1")" '
        / is recovered/ { recovered = $1 }
        $0 ~ "Requesting local execution of start operation for vm-" name { called = $1 }
        $0 ~ "Started lunvm-" name "-" { started = $1 }
        END { printf "%d %d %d", recovered * 1000 - lost, called * 1000 - lost, started * 1000 - lost }'
}

_starts() { grep -ac "^$1 [0-9]* started" "$(witness "$2")" || true; }
_all_starts() { for host in "${HOSTS[@]}"; do echo "$host $(_starts "$1" "$host")"; done; }
_has_started() { [ "$(_all_starts "$1")" != "$2" ]; }

# fails_over KIND NAME COMMAND...: the command kills the VM's host. No host is asked anything until the guest runs again.
fails_over() {
    local kind=$1 name=$2 before begun total_ms after_ms host
    before=$(_all_starts "$name")
    begun=$(clock_ms)
    "${@:3}"
    wait_until "$PATIENCE" "$name to restart" _has_started "$name" "$before"
    total_ms=$(($(clock_ms) - begun))
    host=$(_all_starts "$name" | grep -vxF "$before" | awk '{ print $1; exit }')
    after_ms=$(($(_started_ms "$host" "$name") - $(_detected_ms "$host")))
    echo "$kind $((total_ms - after_ms)) $(_steps "$host" "$name") $after_ms $total_ms" >> "$LOGS/times"
    echo "$name runs on $host after $total_ms ms, $after_ms ms after corosync's detection"
    writes "$name" "$host"
}

# Median and maximum of each column.
report_times() {
    local kind column
    [ ! -s "$LOGS/revived" ] || echo "# Pacemaker was stuck in its start, and was restarted, $(wc -l < "$LOGS/revived") times"
    [ -s "$LOGS/times" ] || return 0
    echo "# failure, count; median and maximum in ms of: corosync's detection; from there to lunfs's recovery, to the call of the agent,"
    echo "# to the VM's process and to the running guest; in all"
    cut -d ' ' -f 1 "$LOGS/times" | sort -u | while read -r kind; do
        printf '# %-12s %3d' "$kind" "$(grep -c "^$kind " "$LOGS/times")"
        for column in 2 3 4 5 6 7; do
            grep "^$kind " "$LOGS/times" | cut -d ' ' -f "$column" | sort -n |
                awk '{ time[NR] = $1 } END { printf "  %6d %6d", (time[int((NR + 1) / 2)] + time[int(NR / 2) + 1]) / 2, time[NR] }'
        done
        echo
    done
}

# --- drills --------------------------------------------------------------------------------------------

_coordinator() { on h1 crm_mon --output-as=xml | sed -n 's/.*<current_dc .* name="\([^"]*\)".*/\1/p'; }
_kind_of() { if [ "$1" = "$(_coordinator)" ]; then echo coordinator; else echo host; fi; }

_panic() {
    on "$1" systemd-run --quiet --no-block sh -c 'echo c > /proc/sysrq-trigger' || true
    wait_until 60 "$1 to panic" not vm_is_on "$1"
    rm -f "$RUN_DIR/$1/qemu.pid"
}

_is_listed_as_fenced() { on "$(others_than "$1" | head -n 1)" lunfs nodes "$VOLUME" | grep "$1.*\(reservation\|lease\)"; }

power_off() {
    bring "vm$1" "$1"
    fails_over "$(_kind_of "$1")" "vm$1" host_power_off "$1"
    await 30 "lunfs nodes to show how $1 was fenced" _is_listed_as_fenced "$1"
    host_power_on "$1"
}

panic() {
    bring "vm$1" "$1"
    fails_over "$(_kind_of "$1")" "vm$1" _panic "$1"
    host_power_on "$1"
}

coordinator_dies() { power_off "$(_coordinator)"; }

isolation() {
    bring "vm$1" "$1"
    fails_over isolation "vm$1" link_cut "$1"
    link_heal "$1"
}

lun_loss() {
    local boots
    bring vmh1 "$1"
    boots=$(boots_of vmh1)
    paths silent "$1"
    boots vmh1 $((boots + 1))
    paths back "$1"
    paths_await "$1"
    await "$PATIENCE" "$1 to rejoin" on "$1" lunfs health "$VOLUME"
}

# The second host dies as soon as the first is back, because one of three has no quorum.
two_in_a_row() {
    local second
    bring "vm$1" "$1"
    fails_over "$(_kind_of "$1")" "vm$1" host_power_off "$1"
    second=$(host_of "vm$1" "$(others_than "$1" | head -n 1)")
    host_power_on "$1"
    fails_over second "vm$1" host_power_off "$second"
    host_power_on "$second"
}

_scopes() { grep -ac "Started lunvm-$2-.*scope" "$LOGS/$1.console" || true; }
_is_arriving() { [ "$(_scopes "$1" "$2")" -gt "$3" ]; }

# _death_in_migration HOST DESTINATION THIRD VICTIM: within 3 s after the VM's process has started on the destination, so that
# different phases are hit.
_death_in_migration() {
    local name=vm$1 scopes boots survivors
    mapfile -t survivors < <(others_than "$4")
    bring "$name" "$1"
    scopes=$(_scopes "$2" "$name") boots=$(boots_of "$name")
    on "$3" systemd-run --quiet --no-block lunvm migrate "$name" "$2" --bandwidth 1M
    wait_until "$PATIENCE" "$name to begin arriving" _is_arriving "$2" "$name" "$scopes"
    sleep "$((RANDOM % 3)).$((RANDOM % 10))"
    host_power_off "$4"
    writes "$name" "${survivors[@]}"
    host_power_on "$4"
    echo "$name runs on $(host_of "$name"), after $(($(boots_of "$name") - boots)) restarts"
}

death_of_source() {
    local others
    mapfile -t others < <(others_than "$1")
    _death_in_migration "$1" "${others[@]}" "$1"
}

death_of_destination() {
    local others
    mapfile -t others < <(others_than "$1")
    _death_in_migration "$1" "${others[@]}" "${others[0]}"
}

cold_start() {
    local host name
    local -A boots=()
    for name in "${VMS[@]}"; do boots[$name]=$(boots_of "$name"); done
    for host in "${HOSTS[@]}"; do host_power_off "$host"; done
    for host in "${HOSTS[@]}"; do host_boot "$host"; done
    each host_await "${HOSTS[@]}"
    for name in "${VMS[@]}"; do boots "$name" $((boots[$name] + 1)); done
}

# An orderly reboot migrates the VM.
reboot() {
    local boots
    bring "vm$1" "$1"
    boots=$(boots_of "vm$1")
    on "$1" systemctl --no-block reboot || true
    await "$PATIENCE" "$1 to go down" not vm_is_on "$1"
    rm -f "$RUN_DIR/$1/qemu.pid"
    writes "vm$1"
    [ "$(boots_of "vm$1")" -eq "$boots" ] || fail "vm$1 was restarted"
    host_power_on "$1"
}

finish() {
    local host name
    for name in "${VMS[@]}"; do
        on h1 lunvm stop "$name"
        ledger_verify h2 "$name" "$VOLUME/vms/$name"
    done
    on h1 crm_attribute --name maintenance-mode --update true
    for host in "${HOSTS[@]}"; do on "$host" umount "$VOLUME"; done
    on h1 fsck.lunfs -n -f "${LUN_DEVICE[$TRANSPORT]}"
}
