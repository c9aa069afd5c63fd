# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash disable=SC2034 # the caller reads $failed
# What the checks of the source tree share. They run in its root, with or without git.
failed=0
# Only a kernel's build system can compile these: tests/vm/build-module does, with warnings as errors.
KERNEL_SOURCES=fs/export/direct/module/

# verdict NAME WRONG: one result line; the test has passed if WRONG is empty.
verdict() {
    if [[ -z $2 ]]; then
        echo "ok house: $1"
    else
        printf '%s\n' "$2"
        echo "not ok house: $1"
        failed=1
    fi
}

# run_check NAME COMMAND...: passes if the command succeeds. A missing tool is a failure.
run_check() {
    local output
    if output=$("${@:2}" 2>&1); then
        verdict "$1" ""
    else
        verdict "$1" "$(head -n 60 <<< "${output:-$2 has failed}")"
    fi
}

# list_files PATTERN...: the files of the tree whose paths match; fails if there is none.
list_files() {
    local pattern tests=(-false)
    for pattern; do tests+=(-o -path "./$pattern"); done
    find . \( -path ./build -o -path ./.git -o -path ./tests/fuzz/corpus \) -prune -o \
        -type f \( "${tests[@]}" \) -printf '%P\n' | sort | grep .
}

# The files that begin with #!.
list_scripts() {
    list_files '*' | xargs awk 'FNR == 1 && /^#!/ { print FILENAME } { nextfile }' | grep .
}

# list_scripts_of INTERPRETER
list_scripts_of() {
    # shellcheck disable=SC2016 # awk
    list_scripts | xargs awk -v name="$1" '$0 ~ "^#!([^ ]*/env )?[^ ]*" name { print FILENAME } { nextfile }'
}
