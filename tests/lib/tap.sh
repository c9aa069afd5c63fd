# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# The line protocol that tests speak to the runner: source this file.
#
#     ok NAME            not ok NAME            skip NAME # REASON
#
# on stdout, each alone on its line; all else that a test prints is its log.

# Also ends the last line, which would otherwise swallow the result that follows it.
as_comments() {
    # shellcheck disable=SC1003 # sed's command
    sed -e 's/^/# /' -e '$a\'
}

# _note_failure STATUS PID FILE: `set -e` ends a case without a word. This writes the command and its callers to FILE, if it
# ends the process PID.
_note_failure() {
    local command=$BASH_COMMAND depth
    [[ $BASHPID == "$2" && $- == *e* && $1 != 77 ]] || return 0
    echo "failed with status $1: $command"
    for ((depth = 1; depth < ${#FUNCNAME[@]}; depth++)); do
        [ "${FUNCNAME[depth]}" != test_case ] || break
        echo "  in ${FUNCNAME[depth]}, ${BASH_SOURCE[depth]##*/}:${BASH_LINENO[depth - 1]}"
    done
} >> "$3"

# test_case NAME FUNCTION...: runs it in a subshell with `set -e`; prints its result line. Always
# returns 0; TEST_STATUS says how it went, for tests that cannot go on after a failure.
# A function that returns 77 skips: the last line it printed is the reason.
test_case() {
    local name=$1 log status=0 begin
    shift
    log=$(mktemp "${RUN_DIR:-/tmp}/case.XXXXXX")
    begin=$(clock_ms)
    # The subshell must not stand in a condition, or bash ignores its set -e.
    set +e
    (
        set -eE
        # shellcheck disable=SC2064 # a case may have its own `log`, and its subshells their own IDs
        trap "_note_failure \$? $BASHPID ${log@Q}.where" ERR
        "$@"
    ) > "$log" 2>&1
    status=$?
    set -e
    as_comments < "$log"
    [[ $status == 0 || ! -s $log.where ]] || as_comments < "$log.where"
    # shellcheck disable=SC2034 # for the caller
    TEST_STATUS=$status
    case $status in
    0) echo "ok $name" ;;
    77) echo "skip $name # $(tail -n 1 "$log")" ;;
    *) echo "not ok $name" ;;
    esac
    echo "# $name: $(($(clock_ms) - begin)) ms, status $status"
    rm -f "$log" "$log.where"
}

# cmocka_cases LABEL COMMAND...: the tests of a cmocka program as result lines that begin with LABEL. A program that
# ends early, or fails without a failed test, gets a failed line of its own. Fails if any line says so.
cmocka_cases() {
    { CMOCKA_MESSAGE_OUTPUT=TAP "${@:2}" 2>&1 && printf '\nstatus 0\n' || printf '\nstatus %d\n' "$?"; } |
        LABEL=$1 awk 'BEGIN { label = ENVIRON["LABEL"] ": " }
            /^1\.\.[0-9]+$/ { missing += substr($0, 4); next }
            /^status [0-9]+$/ { status = $2; next }
            sub(/^not ok [0-9]+ # SKIP /, "") { missing--; print "skip " label $0 " # the test calls skip()"; next }
            sub(/^not ok [0-9]+ (- )?/, "") { missing--; failed = 1; print "not ok " label $0; next }
            sub(/^ok [0-9]+ (- )?/, "") { missing--; print "ok " label $0; next }
            NF { print }
            END {
                if (missing > 0 || (status != 0 && !failed))
                    print "not ok " label "ended with status " status ", and " missing + 0 " tests have no result"
                exit failed || missing > 0 || status != 0
            }'
}

# expect_crash PATTERN: the test causes such crashes on purpose, so they do not fail its part. tests/runner/crashes.py has
# their forms, such as 'SIGSEGV in lunfs'.
expect_crash() { echo "expected crash: $1"; }

# fail MESSAGE: ends the running test case.
fail() {
    echo "FAILED: $*" >&2
    exit 1
}

# expect WHAT COMMAND...: the command must succeed.
expect() {
    local what=$1
    shift
    "$@" || fail "$what: '$*' returned $?"
}

# expect_status STATUS COMMAND...: the command must exit with exactly this status.
expect_status() {
    local wanted=$1 status=0
    shift
    "$@" || status=$?
    [ "$status" -eq "$wanted" ] || fail "'$*' exited $status, wanted $wanted"
}

# expect_equal WHAT GOT WANTED
expect_equal() {
    [ "$2" = "$3" ] || fail "$1: got '$2', wanted '$3'"
}
