# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Three nodes with the mock of KVM, for the tests of lunvm ft and what works with it: source this file inside contain.
# Commands run on $ASKED. The timeout is long, because an overloaded test host would otherwise lose standbys.
# shellcheck disable=SC2016 # jq programs, and scripts for a node's shell
WEB_MOCK_KVM=1
WEB_STALLABLE=${WEB_STALLABLE-}
. "$REPOSITORY/tests/web/cluster.sh"
ASKED=n1
PATIENCE=${PATIENCE:-120}

run() { on "$ASKED" lunvm "$@"; }
ft_enable() { run ft enable --timeout 8s "$@"; }
# ft_field NAME MEMBER
ft_field() { run ft status "$1" --json | jq -r ".$2"; }
places_of() { run ft status "$1" --json | jq -r '"\(.state) \(.host) \(.standby)"'; }
_has_places() { [[ $(places_of "$1") =~ ^$2$ ]]; }
# await_ready NAME HOST STANDBY: both are regular expressions.
await_ready() {
    wait_until "$PATIENCE" "$1 to run on $2 with a standby on $3" _has_places "$1" "ready ($2) ($3)" || ! run ft status "$1"
}
_has_reason() { [[ $(ft_field "$1" reason) == *"$2"* ]]; }
await_reason() { wait_until "$PATIENCE" "the reason '$2' for $1" _has_reason "$@" || ! run ft status "$1"; }

# A byte that is typed is echoed only after a checkpoint, so the guest runs and its output is released.
_echoes() { echo "$2" | on "$ASKED" sh -c '{ cat; sleep 0.5; } | timeout 5 lunvm console "$0" || true' "$1" | matches -F "$2"; }
answers() { wait_until "$PATIENCE" "an answer of $1" _echoes "$1" "x$RANDOM"; }

# events_of NAME KIND: their number
events_of() { on "$ASKED" lunfs events --json --kind "$2" --last 1000 | jq --arg vm "$1" 'map(select(.vm == $vm)) | length'; }
_has_events() { [ "$(events_of "$1" "$2")" -ge "$3" ]; }
await_events() { wait_until "$PATIENCE" "$3 events $2 of $1" _has_events "$@"; }

has_instance() { on "$1" sh -c 'test -d /run/lunvm/"$0"-*/ && ! flock --nonblock --shared /run/lunvm/"$0"-*/ true' "$2"; }
await_no_instance() { wait_until "$PATIENCE" "$2 to leave $1" not has_instance "$@"; }
# Only the mock's own boot prints this line, and a VM that continues on another host has a new console there.
has_booted_here() { on "$ASKED" sh -c 'timeout 2 lunvm console "$0" < /dev/null || true' "$1" | matches 'guest ready'; }

# supervisor_of NODE NAME: its process id, which is also that of its group.
supervisor_of() { on "$1" sh -c 'ss -Hxlp | grep -F "/run/lunvm/$0-" | grep -F /control' "$2" | grep -oP 'pid=\K\d+' | sort -n | head -1; }

# pool_limit NODE MIB: 0 is the default.
pool_limit() { perl -e 'print pack "Q", shift() << 20' "$2" | on "$1" sh -c 'mkdir -p /run/lunvm && cat > /run/lunvm/pool'; }

# ft_step NAME FUNCTION: a test case that the following ones depend on.
ft_step() {
    test_case "ft: $1" "${@:2}"
    [ "$TEST_STATUS" -eq 0 ] || exit 1
}
