# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Runs the commands of docs/admin/networking.md: source this file.

# as_told HEADING: the commands below that heading.
as_told() {
    local commands
    commands=$(awk -v heading="$1" '
        sub(/^#+ /, "") { is_there = $0 == heading }
        is_there && /^    / { print substr($0, 5) }' "$REPOSITORY/docs/admin/networking.md")
    [ -n "$commands" ] || fail "nothing is told about: $1"
    bash -euxc "$commands"
}
