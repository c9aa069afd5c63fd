# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# The examples of a page of the manual, for tests that run them as they are written.

# manual_page_block PAGE NAME: prints the indented block that follows <!-- test: NAME --> in that page of docs/admin.
manual_page_block() {
    awk -v mark="<!-- test: $2 -->" '
        $0 == mark { inside = 1; next }
        inside && /^    / { print substr($0, 5); found = 1; next }
        found && NF { exit }
        END { exit !found }' "$REPOSITORY/docs/admin/$1.md"
}

# manual_page_is_tested PAGE: each indented block has a mark, which tests/PAGE names, or says why it has none.
manual_page_is_tested() {
    local name
    awk '/^    / && !covered { print "line " NR " is in no test: " $0; failed = 1 }
        NF && !/^    / { covered = /^<!-- (test|not tested): .* -->$/ }
        END { exit failed }' "$REPOSITORY/docs/admin/$1.md" || return
    while read -r name; do
        grep -Erq "(manual_(block|run)( [^ ]+)?|settings=)[ ]?$name\b" "$REPOSITORY/tests/$1" || fail "no test runs '$name'"
    done < <(sed -n 's/^<!-- test: \(.*\) -->$/\1/p' "$REPOSITORY/docs/admin/$1.md")
}
