# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# What the tests of the event history share: source this file after tests/cluster/prologue.sh.
# shellcheck disable=SC2016 # Perl and jq

on() { node_exec "$@"; }

# events NODE [OPTION...]: the history as JSON.
events() { on "$1" lunfs events --json "${@:2}"; }

# count NODE CONDITION: the number of events that fit a condition of jq.
count() { events "$1" 2> /dev/null | jq "map(select($2)) | length"; }

has() { [ "$(count "$@")" -gt 0 ]; }

# await NODE CONDITION
await() {
    wait_until 40 "an event with $2 on $1" has "$@" && return
    on "$1" lunfs events --last 30
    return 1
}

# once NODE CONDITION
once() {
    await "$@"
    expect_equal "events with $2 on $1" "$(count "$@")" 1
}

is_same() {
    local first node
    first=$(events "$1")
    for node in "${@:2}"; do [ "$(events "$node")" = "$first" ] || return 1; done
}

# await_same NODE...: until they show the same events in the same order.
await_same() { wait_until 40 "the same history on $*" is_same "$@"; }

# ask NODE: sends each line of standard input to the control socket, and prints the replies.
ask() {
    on "$1" perl -MIO::Socket::UNIX -e '
        my $link = IO::Socket::UNIX->new(Peer => (glob "/run/lunfs/*.sock")[0]) or die $!;
        while (<STDIN>) { print $link $_; print scalar <$link> }'
}

# post_many NODE KIND FIRST LAST [MEMBERS]: events with these numbers as messages.
post_many() {
    seq -f "{\"verb\":\"event-post\",\"arguments\":{\"kind\":\"$2\",\"message\":\"%.0f\"${5:+,$5}}}" "$3" "$4" |
        ask "$1" | { ! grep -v '"ok":true'; }
}

post() { post_many "$1" "$2" 1 1 "${3:-}"; }

has_stored_all() { [ "$(echo '{"verb":"events"}' | ask "$1" | jq .result.unsaved)" = 0 ]; }

await_stored() { wait_until 40 "$1 to store its events" has_stored_all "$1"; }
