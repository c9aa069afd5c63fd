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

# Prints "TYPE PARENT NAME" and "any PARENT NAME" for every member of the JSON values in a file.
members_of() {
    jq --raw-output 'paths as $path | select($path[-1] | type == "string")
        | ($path[:-1] | map(if type == "number" then "[]" else "." + . end) | join("")) as $parent
        | "\(getpath($path) | type, "any") .\($parent | ltrimstr(".")) \($path[-1])"' "$1"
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

# replay_members COMMAND OUTPUT_FILE TYPE PARENT NAME...
replay_members() {
    local command=$1 output=$2 type=$3 parent=$4 name members missing=
    shift 4
    [ -f "$output.members" ] || members_of "$output" > "$output.members"
    members=$'\n'$(< "$output.members")$'\n'
    for name in "$@"; do
        [[ $members == *$'\n'"$type $parent $name"$'\n'* ]] || missing+=" $name"
    done
    [ -z "$missing" ] && return
    echo "missing in $parent, or not of type $type:$missing: $command"
    return 1
}

# replay_case LIST TITLE: reports every difference, not only the first.
replay_case() {
    local line words command output number=0 commands=0 is_inside=false is_same=true
    while IFS= read -r -u 3 line; do
        number=$((number + 1))
        if [[ $line == '== '* ]]; then
            if [ "${line#== }" = "$2" ]; then is_inside=true; else is_inside=false; fi
        elif ! $is_inside || [[ $line == '' || $line == '#'* ]]; then
            continue
        elif [[ $line == ' '* ]]; then
            read -r -a words <<< "$line"
            replay_members "$command" "$output" "${words[@]}" || is_same=false
        else
            command=${line#* } output=$OUTPUTS/$number commands=$((commands + 1))
            replay_command "${line%% *}" "$command" "$output" 3<&- || is_same=false
        fi
    done 3< "$1"
    [ "$commands" -gt 0 ] && $is_same
}

# replay LIST DIRECTORY: the commands run in DIRECTORY.
replay() {
    local title titles
    OUTPUTS=$2/outputs
    mkdir -p "$OUTPUTS"
    cd "$2" || return
    mapfile -t titles < <(sed -n 's/^== //p' "$1")
    [ "${#titles[@]}" -gt 0 ] || fail "$1 has no test case"
    for title in "${titles[@]}"; do
        test_case "released interface: $title" replay_case "$1" "$title"
    done
}
