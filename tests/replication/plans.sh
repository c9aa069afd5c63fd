# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# What the tests of recovery plans share: the plan `shop` with the VMs db and web and the directory
# config. Source this file after sites.sh. The VMs run tests/ha/guest/idle_rom.c on QEMU; with PLANS_KVM,
# the ledger guest on the compact engine.
#
# lunfs and lunvm are reached through wrappers, and lunvm-plan runs a hook (tests/changes/hooked.c). These note the order
# of starts and stops, make a last write to a VM's disk as it stops, note checksums of the disks, and can interrupt a command.
# shellcheck disable=SC2016,SC2034 # scripts for a node's shell; results for the tests
VMS=$MOUNT/vms
CLONES=$MOUNT/.lunvm/plans/shop/test

on() { node_exec "$@"; }
plan() { on "$1" lunvm plan "$2" shop "${@:3}"; }

_wrapper() {
    local program=$1
    shift
    [ "$1" != plan ] || exec "$program" "$@"
    local call="$HOSTNAME ${program##*/} $*" caller=$PPID status=0
    _wrapper_trap before
    [ "$1" != start ] || echo "start ${2##*/} $(_wrapper_sum "$2")" >> "$RUN_DIR/order"
    "$program" "$@" || status=$?
    _wrapper_trap after
    return "$status"
}

_hook() {
    local call="$HOSTNAME lunvm $2 $3" caller=$4
    if [ "$1 $2" = "after stop" ]; then
        head -c 4096 /dev/urandom | dd of="$3/disk1.raw" conv=notrunc,fsync status=none
        echo "stop ${3##*/} $(_wrapper_sum "$3")" >> "$RUN_DIR/order"
    fi
    _wrapper_trap "$1"
}

_wrapper_sum() {
    find "$1" -maxdepth 1 \( -name 'disk?.raw' -o -name uefi-vars -o -name tpm-state \) | sort | xargs -d '\n' cat | cksum
}

_wrapper_trap() {
    [ -e "$RUN_DIR/trap" ] && [[ "$1 $call" =~ $(< "$RUN_DIR/trap") ]] || return 0
    echo "$caller" > /run/trapped.pid
    mv "$RUN_DIR/trap" "$RUN_DIR/trapped"
    exec sleep infinity
}

# _wrapper_install NAME COMMAND...
_wrapper_install() {
    {
        echo '#!/bin/bash'
        declare -p RUN_DIR
        declare -f _wrapper _hook _wrapper_sum _wrapper_trap
        printf '%q ' "${@:2}"
        echo '"$@"'
    } | install /dev/stdin "$RUN_DIR/wrappers/$1"
}

_wrappers_make() {
    mkdir "$RUN_DIR/wrappers"
    _wrapper_install lunfs _wrapper "$BUILD/lunfs"
    _wrapper_install lunvm _wrapper "$BUILD/lunvm"
    _wrapper_install lunvm-hook _hook
    mount --bind "$TESTS/hooked/lunvm-plan" "$BUILD/lunvm-plan"
    PATH=$RUN_DIR/wrappers:$PATH
}

plan_node_prepare() {
    local bridge
    for bridge in front back; do
        on "$1" ip link add name "$bridge" up type bridge
    done
}

# The sites use the names front and back the other way round, and dmz is merged into one of them.
plan_file() {
    jq -n --arg a "${CLUSTER_NODES[a]}" --arg b "${CLUSTER_NODES[b]}" --arg volume "$MOUNT" '{
        protected: {hosts: ($a | split(" ") - [""]), volume: $volume},
        recovery: {hosts: ($b | split(" ") - [""]), volume: $volume},
        interval: "5 min", keep: 2,
        groups: [{name: "data", vms: ["db"], directories: ["shared/config/"]}, {name: "web", vms: ["web"]}],
        networks: [{protected: "bridge=front", recovery: "bridge=back"},
                   {protected: "bridge=back", recovery: "bridge=front"},
                   {protected: "bridge=dmz", recovery: "bridge=back"}]}' | jq "${1:-.}"
}

# plans_start "a1..." "b1..." [FIRMWARE OPTION OF db...]: the VMs run on a1; there is no plan yet.
plans_start() {
    local node hardware=(--engine qemu --memory 64M --disk 1M --disk 8M) rom=(--firmware "$TESTS/idle.rom") firmware=("${@:3}")
    [ -z "${PLANS_KVM:-}" ] || hardware=(--memory 64M --disk 4G --disk 8M) rom=(--firmware "$TESTS/ledger.rom")
    [ $# -gt 2 ] || firmware=("${rom[@]}")
    _wrappers_make
    LUN_MIB=512 sites_start "$1" "$2"
    for node in $1 $2; do plan_node_prepare "$node"; done
    for node in $1; do on "$node" ip link add name dmz up type bridge; done
    on a1 lunvm create db "${hardware[@]}" "${firmware[@]}" --net bridge=back
    on a1 lunvm create web "${hardware[@]}" "${rom[@]}" --net bridge=front --net bridge=dmz
    on a1 mkdir -p "$MOUNT/shared/config"
    write_to a1 shared/config/settings 1
    write_to a1 vms/db/disk1.raw 4
    write_to a1 vms/web/disk1.raw 4
    on a1 lunvm start "$VMS/db"
    on a1 lunvm start "$VMS/web"
}

plans_stop() {
    local node
    for node in a1 b1; do plan "$node" stop --force; done
    sites_stop
}

# write_to NODE FILE MIB
write_to() {
    head -c "$3M" /dev/urandom | dd of="$(node_path "$1")/$2" bs=1M conv=notrunc,fsync iflag=fullblock status=none
}

sum_of() { cksum < "$(node_path "$1")/$2"; }

# fails_with PATTERN COMMAND...
fails_with() {
    local output
    if output=$("${@:2}" 2>&1); then fail "succeeded: ${*:2}"; fi
    grep -qE -- "$1" <<< "$output" || fail "expected '$1' from ${*:2}, got: $output"
}

running_at() { on "$1" lunvm list --no-rates --json | jq -r '[.[] | select(.state == "running") | .name] | join(" ")'; }
bridges_of() { jq -r '[.cards[].bridge] | join(" ")' "$(node_path "$1")/$2/vm.json"; }
roles() { plan "$1" status --json | jq -r '[.protected[].role, .recovery[].role] | join(" ")'; }

# expect_at NODE OTHER: the VMs run at the site of NODE, on its networks, and OTHER has replicas.
expect_at() {
    local roles="primary primary primary replica replica replica" bridges="back, front dmz"
    [[ $1 == a* ]] || roles="replica replica replica primary primary primary" bridges="front, back back"
    expect_equal "VMs on $1" "$(running_at "$1")" "db web"
    expect_equal "VMs on $2" "$(running_at "$2")" ""
    expect_equal networks "$(bridges_of "$1" vms/db), $(bridges_of "$1" vms/web)" "$bridges"
    expect_equal roles "$(roles "$1")" "$roles"
}

# Each VM's last start has found the disks as its last stop had left them.
expect_nothing_lost() {
    local vm stopped
    for vm in db web; do
        stopped=$(sed -n "s/^stop $vm //p" "$RUN_DIR/order" | tail -n 1)
        [ -n "$stopped" ] || fail "$vm was not shut down"
        expect_equal "disks of $vm" "$(sed -n "s/^start $vm //p" "$RUN_DIR/order" | tail -n 1)" "$stopped"
    done
}

# trap_at PATTERN COMMAND...: starts the command, and waits until a wrapper hangs at
# "before|after NODE PROGRAM ARGUMENTS". Sets TRAPPED_JOB.
trap_at() {
    rm -f "$RUN_DIR/trapped"
    echo "$1" > "$RUN_DIR/trap"
    "${@:2}" &
    TRAPPED_JOB=$!
    wait_until 90 "the step '$1'" test -e "$RUN_DIR/trapped"
}

# kill_trapped NODE: kills the process of lunvm plan that waits for the wrapper there.
kill_trapped() { on "$1" sh -c 'kill -KILL "$(cat /run/trapped.pid)"'; }

has_no_test() {
    on "$1" test ! -e "$CLONES" && ! on "$1" ip -brief link | grep '^l[tv]' &&
        ! on "$1" pgrep -f "start $CLONES"
}

# step NAME FUNCTION...: a test case that the following ones depend on.
step() {
    test_case "$@"
    [ "$TEST_STATUS" -eq 0 ] || exit 1
}
