# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# A fresh Debian system for one test: source this file inside contain.
#
# It is an overlay on the cached result of build-root, so the test's changes end with the run.
# CACHE holds, for one release, that result, apt's downloads and what test-build has built.
. "$REPOSITORY/tests/lib/wait.sh"
. "$REPOSITORY/tests/lib/tap.sh"
. "$REPOSITORY/tests/lib/systemd.sh"

ROOT=$RUN_DIR/root-$$ # a part runs several scripts in one container
PACKAGES="lunfs lunvm lunvm-web lunfs-libvirt lunfs-proxmox lunfs-csi"
APT="apt-get -q -y --no-install-recommends"
INSTALL="$APT install /debs/*.deb"

# root_mount LOWER[:LOWER]
root_mount() {
    local node
    mkdir -p "$ROOT"{,.upper,.work}
    mount -t overlay -o "lowerdir=$1,upperdir=$ROOT.upper,workdir=$ROOT.work" lunfs-test "$ROOT"
    mount -t proc proc "$ROOT/proc"
    mount -t tmpfs -o mode=0755 lunfs-test "$ROOT/dev"
    for node in null zero full random urandom tty fuse; do cp -a "/dev/$node" "$ROOT/dev/"; done
    mkdir "$ROOT"/dev/{net,pts,shm}
    [ ! -e /dev/net/tun ] || cp -a /dev/net/tun "$ROOT/dev/net/"
    ln -s /proc/self/fd "$ROOT/dev/fd"
    ln -s fd/0 "$ROOT/dev/stdin"
    ln -s fd/1 "$ROOT/dev/stdout"
    ln -s fd/2 "$ROOT/dev/stderr"
}

# root_create RELEASE: sets CACHE.
root_create() {
    CACHE=$BUILD/packages/$1
    "$REPOSITORY/tests/packages/build-root" "$1" "$CACHE"
    mkdir -p "$CACHE/archives"
    root_mount "$CACHE/tree"
    cp -L /etc/resolv.conf /etc/hosts "$ROOT/etc/"
    # npm reaches the registry that it does on this host, and trusts the same certificates.
    mkdir -p "$ROOT/usr/local/share"
    [ ! -d /usr/local/share/ca-certificates ] || cp -rL /usr/local/share/ca-certificates "$ROOT/usr/local/share/"
    ! command -v npm > /dev/null ||
        printf '%s\n' "registry=$(npm config get registry)" cafile=/etc/ssl/certs/ca-certificates.crt > "$ROOT/root/.npmrc"
    # A copy, because apt locks the folder and tests run side by side.
    cp -a "$CACHE/archives/." "$ROOT/var/cache/apt/archives/"
}

# root_bind FOLDER PLACE [ro]: shows a folder of this host in the root.
root_bind() {
    mkdir -p "$ROOT$2"
    mount --bind -o "${3:-rw}" "$1" "$ROOT$2"
}

# root_add_security RELEASE: the suite that an installed Debian has too, from this host's mirror. clang 22 is only there.
root_add_security() {
    local mirror
    # shellcheck disable=SC2016 # apt replaces the field
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian-Security' 'Identifier: Packages' | sed -n 1p)
    echo "deb ${mirror:?apt has no source for security updates} $1-security main" >> "$ROOT/etc/apt/sources.list"
}

# This host's GCC and Node.js, which Debian lacks. They then use the root's headers and libraries.
root_lend_toolchain() {
    local gcc node library
    gcc=$(realpath "$(dirname "$(gcc -print-prog-name=cc1)")/../../../..")
    node=$(node -p process.execPath)
    root_bind "$gcc" /opt/host/gcc ro
    root_bind "$(dirname "$node")" /opt/host/node ro
    root_bind "$(dirname "$(realpath "$(command -v npm)")")/.." /opt/host/npm ro
    mkdir -p "$ROOT/usr/local/bin" "$ROOT/usr/local/lib"
    printf '#!/bin/sh\nexec /opt/host/gcc/bin/%s-gcc --sysroot=/ "$@"\n' "$(gcc -dumpmachine)" > "$ROOT/usr/local/bin/gcc"
    chmod +x "$ROOT/usr/local/bin/gcc"
    ln -sf gcc "$ROOT/usr/local/bin/cc"
    ln -sf /opt/host/node/node "$ROOT/usr/local/bin/node"
    ln -sf /opt/host/npm/bin/npm-cli.js "$ROOT/usr/local/bin/npm"
    for library in $(ldd "$node" | awk '$1 ~ /^lib(atomic|stdc\+\+|gcc_s)\./ { print $3 }'); do cp "$library" "$ROOT/usr/local/lib/"; done
    root_run ldconfig
}

# What the tests need inside the root: this host's devices, and a /tmp with all that an overlay lacks.
root_share_hardware() {
    mount --rbind /dev "$ROOT/dev"
    mount --rbind /sys "$ROOT/sys"
    mkdir -m 1777 "$ROOT.tmp"
    root_bind "$ROOT.tmp" /tmp
}

root_keep_downloads() {
    find "$ROOT/var/cache/apt/archives" -name '*.deb' -exec cp --update -t "$CACHE/archives" {} +
}

# root_run SCRIPT: a shell script in the root, with this host's network and without systemd.
# Not a chroot, which a process leaves when it enters a mount namespace, as the tests' nodes do.
root_run() {
    # shellcheck disable=SC2016 # the inner shell expands
    unshare --mount --propagation private sh -ec 'cd "$0"; pivot_root . mnt; umount --lazy /mnt; exec "$@"' \
        "$ROOT" env -i PATH=/usr/local/bin:/usr/sbin:/usr/bin HOME=/root DEBIAN_FRONTEND=noninteractive \
        DEB_BUILD_OPTIONS="${DEB_BUILD_OPTIONS:-}" bash -euo pipefail -c "$1"
}

# quietly COMMAND...: shows the end of its output if it fails. All of it is in $RUN_DIR/output.
quietly() {
    "$@" > "$RUN_DIR/output" 2>&1 || { tail -n 60 "$RUN_DIR/output" && false; }
}

# root_unpack_release: the archive of `make dist`, which has no .git, in /src.
root_unpack_release() {
    local archive
    archive=$(make -s --no-print-directory -C "$REPOSITORY" dist BUILD="$RUN_DIR/dist")
    mkdir "$ROOT/src"
    tar -x -f "$archive" -C "$ROOT/src" --strip-components=1
    [ ! -e "$ROOT/src/.git" ] || fail "the archive contains .git"
}

# root_fetch_packages [OTHER...]: puts test-build's packages into /debs, and downloads what they and the others need.
root_fetch_packages() {
    local package
    mkdir "$ROOT/debs"
    for package in $PACKAGES; do cp "$CACHE/debs/${package}_"*.deb "$ROOT/debs/"; done
    quietly root_run "apt-get update; $INSTALL $* --download-only"
    root_keep_downloads
}

# root_boot: starts the root's systemd, without a network or in the namespace ROOT_NETWORK. on_host then runs commands in it.
root_boot() {
    local cgroup network=(unshare --net)
    [ -z "${ROOT_NETWORK:-}" ] || network=(nsenter "--net=$ROOT_NETWORK")
    cgroup=$(_cgroup_root)/${RUN_ID//[^A-Za-z0-9-]/}
    cgroup=$(mktemp -d "$cgroup-XXXXXX")
    chmod 755 "$cgroup"
    echo "$cgroup" >> "$RUN_DIR/cgroups"
    (
        echo "$BASHPID" > "$cgroup/cgroup.procs"
        exec "${network[@]}" unshare --mount --propagation private --pid --fork --kill-child=KILL --cgroup --uts --ipc \
            "$REPOSITORY/tests/packages/root-init" "$ROOT"
    ) > "$RUN_DIR/console" 2>&1 < /dev/null &
    SYSTEMD_UNSHARE_PID=$!
    wait_until 120 "systemd to start" _systemd_is_up || { cat "$RUN_DIR/console" && false; }
}

# on_host SCRIPT: a shell script in the booted root.
on_host() {
    nsenter --target "$SYSTEMD_PID" --all --wdns=/ -- env -i PATH=/usr/local/sbin:/usr/sbin:/usr/bin HOME=/root \
        DEBIAN_FRONTEND=noninteractive timeout 900 bash -euo pipefail -c "$1"
}
