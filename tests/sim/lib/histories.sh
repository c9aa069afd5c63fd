# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash

# histories COUNT: how many to play in `make check`. Sanitised simulators are five to eight times
# slower, so they play the first quarter.
histories() {
    if [ -n "${SAN:-}" ]; then echo $((($1 + 3) / 4)); else echo "$1"; fi
}
