# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Waiting for conditions, never for time: source this file.

# _read_clock VARIABLE: as clock_ms, without a subshell.
_read_clock() {
    local _up
    read -r _up _ < /proc/uptime
    printf -v "$1" %d "$((10#${_up/./}0))"
}

# Milliseconds of a clock that nothing sets back.
clock_ms() {
    local _ms
    _read_clock _ms
    echo "$_ms"
}

# wait_until SECONDS WHAT COMMAND...: runs the command until it succeeds, every 50 ms at first. In a long wait, a slow
# command gets pauses of three times its duration, so that it leaves the CPU to what it waits for.
# Returns 1, and says on stderr what did not come true, when SECONDS have passed.
wait_until() {
    local seconds=$1 what=$2 _began _tried _now _pause
    shift 2
    _read_clock _began
    while _read_clock _tried && ! "$@" > /dev/null 2>&1; do
        _read_clock _now
        if ((_now - _began >= seconds * 1000)); then
            echo "waited ${seconds} s in vain: $what" >&2
            return 1
        fi
        _pause=$((3 * (_now - _tried)))
        ((_pause <= (_now - _began) / 20)) || _pause=$(((_now - _began) / 20))
        ((_pause >= 50)) || _pause=50
        sleep "${_pause}e-3"
    done
}

# not COMMAND...: succeeds when the command fails; for use with wait_until.
not() {
    ! "$@"
}

# hold_true SECONDS WHAT COMMAND...: the command must succeed all the time for SECONDS.
hold_true() {
    local seconds=$1 what=$2 end
    shift 2
    end=$(($(clock_ms) + seconds * 1000))
    while [ "$(clock_ms)" -lt "$end" ]; do
        if ! "$@" > /dev/null 2>&1; then
            echo "did not hold for ${seconds} s: $what" >&2
            return 1
        fi
        sleep 0.1
    done
}

# seconds_of 10m|2h|90s|90
seconds_of() {
    case $1 in
    *h) echo $((${1%h} * 3600)) ;;
    *m) echo $((${1%m} * 60)) ;;
    *) echo "${1%s}" ;;
    esac
}

# COMMAND | matches GREP_ARGUMENT...: `grep -q` ends at its first match, and with pipefail the command's SIGPIPE is then a failure.
matches() { grep "$@" > /dev/null; }
