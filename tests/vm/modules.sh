# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Modules of a kernel tree for a guest's first root: source this file.

# module_files TREE NAME: the module's file and before it those it needs; nothing for what is built into
# the kernel.
module_files() {
    local file needed
    file=$(find "$1" -name "${2//_/[_-]}.ko*" -print -quit)
    [ -n "$file" ] || return 0
    for needed in $(modinfo --field depends "$file" | tr ',' ' '); do
        module_files "$1" "$needed"
    done
    echo "$file"
}

# put_modules TREE FOLDER NAME...: copies them, and writes into FOLDER/order in which order they are loaded.
# Debian 13 compresses them. Not every guest can undo that, and it takes an emulated CPU seconds.
put_modules() {
    local tree=$1 folder=$2 file name
    shift 2
    mkdir -p "$folder"
    for name in "$@"; do module_files "$tree" "$name"; done | awk '!seen[$0]++' | while read -r file; do
        name=$(basename "$file" .xz)
        xz --decompress --stdout --force "$file" > "$folder/$name" && echo "$name"
    done > "$folder/order.new"
    mv "$folder/order.new" "$folder/order"
}
