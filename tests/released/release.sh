# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# The programs of a release, built from git: source this file. $RELEASE is the first release until
# the test calls release_select.

# What the tests need of each release, by commit.
declare -A RELEASE_PROGRAMS=(
    [559a5fa]="lunfs lunfsd mount.lunfs mkfs.lunfs fsck.lunfs lunvhd lunvm"
    [8e960478]="lunfs lunfsd mount.lunfs umount.fuse.lunfs mkfs.lunfs fsck.lunfs lunvhd lunvm lunvm-plan lunvm-vnc
                lunvm-import lunvm-web tests/mock-kvm/lunvm"
    [5ac02559]="lunfs lunfsd mount.lunfs umount.fuse.lunfs mkfs.lunfs fsck.lunfs lunvhd lunvm lunvm-plan lunvm-vnc
                lunvm-import lunvm-web lunvm-monitor lunvm-backup tests/mock-kvm/lunvm"
    [601c1955]="lunfs lunfsd mount.lunfs umount.fuse.lunfs mkfs.lunfs fsck.lunfs lunvhd lunvm lunvm-plan lunvm-vnc
                lunvm-import lunvm-web lunvm-monitor lunvm-backup lunfs-csi tests/mock-kvm/lunvm"
)
FIRST_RELEASE=559a5fa
LAST_RELEASE=601c1955 # the only one that a cluster may mix with

# release_select COMMIT: sets RELEASE, RELEASE_SOURCE (its tree) and OLD (its programs).
# RELEASE_BUILD names a build folder of it that exists. A benchmark sets RELEASE_OPTIMISE=-O2.
release_select() {
    [ -n "${RELEASE_PROGRAMS[${1:-none}]:-}" ] ||
        { echo "'$1' is not a release; use one of: ${!RELEASE_PROGRAMS[*]}" >&2 && exit 2; }
    RELEASE=$1
    RELEASE_SOURCE=$BUILD/release-$RELEASE${RELEASE_OPTIMISE:-}
    # shellcheck disable=SC2034 # for the tests
    OLD=${RELEASE_BUILD:-$RELEASE_SOURCE/build}
}
release_select "$FIRST_RELEASE"

is_first_release() { [ "$RELEASE" = "$FIRST_RELEASE" ]; }

# Releases up to 8e960478 have no second engine, kernel module, standby, users or jobs.
is_before_0_3() { is_first_release || [ "$RELEASE" = 8e960478 ]; }

# Those up to 5ac02559 have no shared maps, IDs or store.
is_before_0_4() { is_before_0_3 || [ "$RELEASE" = 5ac02559 ]; }

is_last_release() { [ "$RELEASE" = "$LAST_RELEASE" ]; }

has_release() {
    git -C "$REPOSITORY" cat-file -e "$RELEASE^{commit}" 2> /dev/null
}

# Without optimisation, which takes most of a compiler's time. A later compiler may have more warnings,
# and clears less of a union than that of the release.
_release_make() {
    local programs
    read -r -d '' -a programs <<< "${RELEASE_PROGRAMS[$RELEASE]}" || true
    [ "$(cat "$RELEASE_SOURCE/built" 2> /dev/null)" != "${programs[*]}" ] || return 0
    if [ ! -f "$RELEASE_SOURCE/unpacked" ]; then
        git -C "$REPOSITORY" archive "$RELEASE" | tar -x -C "$RELEASE_SOURCE" || return
        touch "$RELEASE_SOURCE/unpacked"
    fi
    env -u MAKEFLAGS -u MAKELEVEL -u SAN -u SABOTAGE make -s -j1 -C "$RELEASE_SOURCE" BUILD=build \
        WARNINGS='-w -fzero-init-padding-bits=all' \
        OPTIMISE="${RELEASE_OPTIMISE:--O0}" "${programs[@]/#/build/}" > "$RELEASE_SOURCE/log" 2>&1 ||
        { tail "$RELEASE_SOURCE/log" && return 1; }
    echo "${programs[*]}" > "$RELEASE_SOURCE/built"
}

# build_release: into $OLD, unless that has been done. Tests that run side by side wait for each other.
build_release() {
    [ -z "${RELEASE_BUILD:-}" ] || return 0
    mkdir -p "$RELEASE_SOURCE"
    { flock 9 && _release_make; } 9> "$RELEASE_SOURCE/lock"
}

# release_require COMMIT TEST_NAME: selects and builds it, or ends the test with a result line.
release_require() {
    release_select "$1"
    [ -n "${RELEASE_BUILD:-}" ] || has_release ||
        { echo "skip $2 # this checkout does not have commit $RELEASE" && exit 0; }
    build_release || { echo "not ok commit $RELEASE builds" && exit 1; }
}
