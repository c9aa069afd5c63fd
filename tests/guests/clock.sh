# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# VMs in $MOUNT whose firmware is clock_rom.S. Source this file inside contain.

rom=$RUN_DIR/rom
gcc -c -o "$rom.o" "$REPOSITORY/tests/guests/clock_rom.S"
objcopy -O binary -j .text "$rom.o" "$rom"

create() { lunvm create "$MOUNT/$1" --firmware "$rom" --memory 64M "${@:2}"; }

replay() { lunvm console "$MOUNT/$1" < /dev/null; }
press() { printf %s "$2" | lunvm console "$MOUNT/$1" > /dev/null; }

times_told() { replay "$1" | sed -n 's/^time \([0-9]\{10\}\).*/\1/p'; }
has_told() { [ "$(times_told "$1" | wc -l)" -gt "$2" ]; }

# ask NAME KEYS: the time that the guest prints after these keys, as YYMMDDhhmm.
ask() {
    local count
    count=$(times_told "$1" | wc -l)
    press "$1" "$2"
    wait_until 60 "the guest to tell the time" has_told "$1" "$count" >&2
    times_told "$1" | tail -n 1
}

# has_year NAME YY [KEYS]
has_year() { expect_equal "the year of $1" "$(ask "$1" "${3:-t}" | cut -c 1-2)" "$2"; }
