# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Replays a list of commands that worked in a release. Source this file after tap.sh.
#
# The lines of a list:
#
#     == TITLE                     starts a test case
#     STATUS COMMAND               a shell command and the exit status that it must have
#         TYPE PARENT NAME...      members that the JSON output of that command must have
#
# TYPE is a JSON type, or `any` for a member that was null. PARENT is a jq path in which [] stands
# for any element. More members than the list names are allowed. The commands run in order, in one
# directory, and later ones use what earlier ones made.
#
# A list is a record of its release. When a line fails, repair the program, not the line.

# members_of FILE...: prints "FILE TYPE PARENT NAME" and "FILE any PARENT NAME" for every member of
# their JSON values. One run of jq reads them all, because it is slow to start.
members_of() {
    jq --null-input --raw-output 'inputs | input_filename as $file | paths as $path | select($path[-1] | type == "string")
        | ($path[:-1] | map(if type == "number" then "[]" else "." + . end) | join("")) as $parent
        | "\($file) \(getpath($path) | type, "any") .\($parent | ltrimstr(".")) \($path[-1])"' "$@"
}

# replay_command STATUS COMMAND OUTPUT_FILE
replay_command() {
    local status=0
    eval "$2" > "$3" 2> "$3.errors" < /dev/null || status=$?
    [ "$status" = "$1" ] && return
    echo "exit status $status, but $1 in the release: $2"
    tail -n 5 "$3.errors"
    return 1
}

# replay_members LIST MEMBER...: each is "NUMBER TYPE PARENT NAME", with the line number of its command.
replay_members() {
    local list=$1 numbers number type parent name is_same=true
    shift
    mapfile -t numbers < <(printf '%s\n' "${@%% *}" | uniq)
    (cd "$OUTPUTS" && members_of "${numbers[@]}") > "$OUTPUTS/members" || is_same=false
    while read -r number type parent name; do
        echo "missing in $parent, or not of type $type: $name: $(sed -n "${number}s/^[0-9]* //p" "$list")"
        is_same=false
    done < <(LC_ALL=C comm -23 <(printf '%s\n' "$@" | LC_ALL=C sort -u) <(LC_ALL=C sort -u "$OUTPUTS/members"))
    $is_same
}

# replay_case LIST TITLE: reports every difference, not only the first.
replay_case() {
    local line words name output members=() number=0 commands=0 is_inside=false is_same=true
    while IFS= read -r -u 3 line; do
        number=$((number + 1))
        if [[ $line == '== '* ]]; then
            if [ "${line#== }" = "$2" ]; then is_inside=true; else is_inside=false; fi
        elif ! $is_inside || [[ $line == '' || $line == '#'* ]]; then
            continue
        elif [[ $line == ' '* ]]; then
            read -r -a words <<< "$line"
            for name in "${words[@]:2}"; do members+=("$output ${words[0]} ${words[1]} $name"); done
        else
            output=$number commands=$((commands + 1))
            replay_command "${line%% *}" "${line#* }" "$OUTPUTS/$output" 3<&- || is_same=false
        fi
    done 3< "$1"
    [ "${#members[@]}" -eq 0 ] || replay_members "$1" "${members[@]}" || is_same=false
    [ "$commands" -gt 0 ] && $is_same
}

# replay LIST DIRECTORY [PREFIX OF THE CASES' NAMES]: the commands run in DIRECTORY.
replay() {
    local title titles
    OUTPUTS=$2/outputs
    mkdir -p "$OUTPUTS"
    cd "$2" || return
    mapfile -t titles < <(sed -n 's/^== //p' "$1")
    [ "${#titles[@]}" -gt 0 ] || fail "$1 has no test case"
    for title in "${titles[@]}"; do
        test_case "${3:-released interface}: $title" replay_case "$1" "$title"
    done
}
