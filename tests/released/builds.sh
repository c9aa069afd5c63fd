# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Nodes that run the old or the new build, with VMs on the mock of KVM. Source this file after
# tests/cluster/prologue.sh and release_require.
#
# A node has the release's programs until `install_on NODE new` replaces them, as a package would.
# shellcheck disable=SC2016 # scripts for a node's shell, Perl and jq

! is_first_release || fail "commit $RELEASE has no mock of KVM; use test-released and test-older-release"

declare -A BUILDS=([old]=$OLD [new]=$BUILD)
INSTALLED=/run/installed # each node has its own /run
# shellcheck disable=SC2034 # for the tests
ROM=$TESTS/ledger.rom VMS=$MOUNT/vms

# file_replace FILE DIRECTORY: by a rename, as dpkg does, because the program may be started at any time.
file_replace() {
    cp "$1" "$2/.new"
    mv "$2/.new" "$2/${1##*/}"
}

# programs_copy old|new DIRECTORY
programs_copy() {
    local program
    mkdir -p "$2"
    for program in ${RELEASE_PROGRAMS[$RELEASE]}; do # the mock's lunvm is listed after the real one
        file_replace "${BUILDS[$1]}/$program" "$2"
    done
}

programs_copy old "$RUN_DIR/programs-old"
PATH=$INSTALLED:$RUN_DIR/programs-old:$PATH

# install_on NODE old|new
install_on() { programs_copy "$2" "/proc/$(node_pid "$1")/root$INSTALLED"; }

# daemon_is NODE old|new: so that no test passes because both sides were the same build.
daemon_is() {
    node_exec "$1" cmp "/proc/$(lunfs_main "$1")/exe" "${BUILDS[$2]}/lunfsd" || fail "$1 does not run the $2 lunfsd"
}

# upgrade_by_remount NODE
upgrade_by_remount() {
    install_on "$1" new
    lunfs_umount "$1"
    lunfs_mount "$1"
    daemon_is "$1" new
}

_listens() { [ -n "$(node_exec "$1" ss -H --listening --tcp sport = 7712)" ]; }

# listen_on NODE: starts `lunvm listen`, or restarts it with the installed program.
listen_on() {
    node_exec "$1" sh -c '[ ! -e /run/listen.pid ] || kill "$(cat /run/listen.pid)"'
    wait_until 60 "the listener of $1 to end" not _listens "$1"
    node_exec "$1" setsid --fork sh -c 'echo $$ > /run/listen.pid && exec lunvm listen' \
        >> "$RUN_DIR/$1/log/listen" 2>&1 < /dev/null
    wait_until 60 "$1 to listen" _listens "$1"
}

# qmp_on NODE VM COMMAND [ARGUMENTS [EVENT]]: prints the greeting, the reply, and that event.
qmp_on() {
    node_exec "$1" perl -MIO::Socket::UNIX -e '
        my ($vm, $command, $arguments, $event) = @ARGV;
        alarm 60;
        my $link = IO::Socket::UNIX->new(Peer => (glob "/run/lunvm/$vm-*/control")[0]) or die "$vm: $!";
        print scalar <$link>;
        print $link qq({"execute": "qmp_capabilities"}\n), qq({"execute": "$command", "arguments": $arguments, "id": 1}\n);
        my $has_reply;
        while (<$link>) {
            if (/"id":1\}\s*$/) { print; $has_reply = 1; /^\{"error"/ and print STDERR and exit 1 }
            if ($event && /"event":"$event"/) { print; $event = "" }
            exit 0 if $has_reply && !$event;
        }
        die "the connection was closed"' "$2" "$3" "${4:-"{}"}" "${5:-}"
}

# has_values_of OLD_FILE NEW_FILE: each value of the old JSON is in the same place in the new, which may have more.
# "lacks" describes the engine, not what was stored, and the releases' QEMU engine has no parallel streams.
has_values_of() {
    local differences
    [ -s "$1" ] || fail "the release has printed nothing into $1"
    differences=$(jq --null-input --raw-output --slurpfile old "$1" --slurpfile new "$2" '
        $old | (.. | objects | .lacks | arrays) -= ["parallel_streams"]
        | paths(type != "object" and type != "array") as $path | getpath($path) as $was
        | ($new | try getpath($path) catch null) as $is | select($is != $was)
        | "\($path | map(tostring) | join(".")) is \($is | tojson), but \($was | tojson) in the release"')
    [ -z "$differences" ] || fail "$(head <<< "$differences")"
}

# The guest of the mock leaves its memory alone, so the tests fill some of it from outside.
# memory_of NODE VM: the file of the VM's RAM.
memory_of() {
    local supervisor
    supervisor=$(node_exec "$1" ss -Hxlp | grep "/run/lunvm/$2-.*/control" | grep -oP 'pid=\K\d+' | head -n 1)
    [ -n "$supervisor" ] || fail "$2 does not run on $1"
    node_exec "$1" sh -c 'find $(printf "/proc/%s/fd " $(pgrep -P "$1" -x lunvm)) -lname "*guest memory*" -print -quit' \
        sh "$supervisor"
}

# memory_fill NODE VM, memory_is_kept NODE VM
memory_fill() {
    [ -e "$RUN_DIR/memory" ] || head -c 256K /dev/urandom > "$RUN_DIR/memory"
    node_exec "$1" dd if="$RUN_DIR/memory" of="$(memory_of "$@")" bs=1M seek=20 conv=notrunc status=none
}
memory_is_kept() {
    node_exec "$1" cmp -n 256K "$RUN_DIR/memory" "$(memory_of "$@")" 0 20M || fail "the memory of $2 has changed"
}

# step NAME FUNCTION...: a test case that the following ones depend on.
step() {
    test_case "$@"
    [ "$TEST_STATUS" -eq 0 ] || exit 1
}
