# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Source this file inside contain, so that the doctor does not warn of the test host's libvirt settings.
if [ -d /etc/libvirt ]; then
    mount -t tmpfs lunfs-test /etc/libvirt
    echo "dynamic_ownership = 0" > /etc/libvirt/qemu.conf
fi
