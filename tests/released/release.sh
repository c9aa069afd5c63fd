# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# The programs of the first release, built from git: source this file.

RELEASE=559a5fa
RELEASE_SOURCE=$BUILD/release-$RELEASE

has_release() {
    git -C "$REPOSITORY" cat-file -e "$RELEASE^{commit}" 2> /dev/null
}

# build_release PROGRAM...: into $RELEASE_SOURCE/build
build_release() {
    if [ ! -f "$RELEASE_SOURCE/unpacked" ]; then
        mkdir -p "$RELEASE_SOURCE"
        git -C "$REPOSITORY" archive "$RELEASE" | tar -x -C "$RELEASE_SOURCE"
        touch "$RELEASE_SOURCE/unpacked"
    fi
    env -u MAKEFLAGS -u MAKELEVEL -u SAN -u SABOTAGE make -s -j2 -C "$RELEASE_SOURCE" BUILD=build \
        "${@/#/build/}" > "$RELEASE_SOURCE/log" 2>&1 || { tail "$RELEASE_SOURCE/log" && false; }
}
