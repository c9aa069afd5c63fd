# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Lets libguestfs start its appliance: source this file inside contain, once libguestfs is installed.
#
# supermin copies the files of packages. If a separately installed compiler has pointed the link libstdc++.so.6 to a
# library of its own, the appliance would get only the link.
_appliance_complete() {
    local recipe=/usr/lib/x86_64-linux-gnu/guestfs/supermin.d library
    library=$(realpath /usr/lib/x86_64-linux-gnu/libstdc++.so.6)
    ! dpkg-query --search "$library" &> /dev/null || return 0
    cp -r "$recipe" "$RUN_DIR/supermin.d" # its new time makes supermin build again
    echo "$library" >> "$RUN_DIR/supermin.d/hostfiles"
    mount --bind "$RUN_DIR/supermin.d" "$recipe"
}
[ ! -d /usr/lib/x86_64-linux-gnu/guestfs/supermin.d ] || _appliance_complete
