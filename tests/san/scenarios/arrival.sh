# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# A disk goes from a block export to the mount (rule 63). It needs h1.direct in GUESTS.

disk_arrives_on_the_mount() {
    local file=$VOLUME/arriving.raw
    on h1 sh -c "truncate --size 4M $file && lunfs export create $file --block /run/arriving --migratable --no-image-lock"
    on h1 systemd-run --quiet --unit=source --property=StandardOutput=file:/run/source records write /run/arriving 1 0
    await 60 "the source to write" on h1 grep -q ^acked /run/source
    not on h2 dd if=/dev/zero "of=$file" count=1 conv=notrunc || fail "a write that nobody has announced is accepted"
    on h2 sh -c "lunfs export await $file && records write $file 2 0 3"
    await 60 "the source to be refused" on h1 grep -q ^error /run/source
    on h1 sh -c "records verify $file 2 3 && lunfs export delete $file"
}

step "a disk moves from a block export of h1 to the mount of h2" disk_arrives_on_the_mount
