# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# For tests that boot Linux or OVMF on the QEMU engine: source this file inside contain.

# Some test hosts have a KVM that cannot boot Linux. Only this mount namespace, and the nodes that start later, lose it.
linux_hide_kvm() {
    [ -c /dev/kvm ] || return 0
    : > "$RUN_DIR/no-kvm"
    mount --bind "$RUN_DIR/no-kvm" /dev/kvm
}
