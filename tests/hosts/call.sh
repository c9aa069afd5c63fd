# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Commands for a VM that runs `serve`: source this file.

# _call ADDRESS LINE THROUGH...: the other end of `serve`. 255: it did not answer.
_call() {
    local line
    while IFS= read -r line; do
        if [[ $line =~ (.*)SERVED\ ([0-9]+)$ ]]; then
            printf '%s' "${BASH_REMATCH[1]}"
            return "${BASH_REMATCH[2]}"
        fi
        echo "$line"
    done < <("${@:3}" socat -t 600 - "TCP:$1:7000,connect-timeout=20,shut-none" <<< "$2" 2>&1)
    return 255
}
