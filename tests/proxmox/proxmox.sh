# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# The calls into the plugin that Proxmox VE 9 makes for its tasks, in its order. The caller sets `store`.
# shellcheck disable=SC2154

export PLUGIN_PATH=$BUILD:/usr/sbin:/usr/bin:/sbin:/bin

# call NODE METHOD ARGUMENT...: the results as a JSON array.
call() {
    node_exec "$1" "$REPOSITORY/tests/proxmox/call" "$store" "${@:2}"
}

first() { call "$@" | jq -r '.[0]'; }

refuses() { # words, command...
    local said
    ! said=$("${@:2}" 2>&1) || fail "it succeeded: ${*:2}"
    [[ $said == *"$1"* ]] || fail "expected '$1', got: $said"
}

# pve_status NODE: one round of pvestatd.
pve_status() {
    [ "$(first "$1" check_connection S C)" = 1 ] && call "$1" activate_storage S C '{}' > /dev/null && call "$1" status S C '{}'
}

# pve_drive NODE VOLUME: the options of -drive at a start, a hot-plug, a backup or a mirror. Proxmox's QEMU has locking off.
pve_drive() {
    call "$1" activate_volume S C "$2" - '{}' '{}' > /dev/null &&
        call "$1" qemu_blockdev_options C S "$2" pc-i440fx-10.0+pve0 '{"hints":{}}' |
        jq -e -r '.[0] | "format=raw,file.driver=\(.driver),file.filename=\(.filename),file.locking=off"'
}
