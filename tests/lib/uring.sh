# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# FUSE over io_uring in tests and benchmarks: source this file.

URING_PARAMETER=/sys/module/fuse/parameters/enable_uring

has_uring() {
    [ -w "$URING_PARAMETER" ] && printf '7.3\n%s\n' "$(uname -r)" | sort --version-sort --check=quiet
}

# with_uring Y|N COMMAND...: sets the host's parameter while the command mounts, and then restores
# it. The kernel reads it only when a connection begins.
with_uring() (
    exec 9< "$URING_PARAMETER"
    flock 9
    # shellcheck disable=SC2064 # the present value
    trap "echo $(< "$URING_PARAMETER") > $URING_PARAMETER" EXIT
    trap 'exit 143' TERM INT HUP
    echo "$1" > "$URING_PARAMETER"
    "${@:2}" 9<&-
)

# mounting_with OPTIONS COMMAND...: runs a command that mounts with these options.
mounting_with() {
    if [[ ,$1, == *,uring,* ]]; then with_uring Y "${@:2}"; else "${@:2}"; fi
}
