# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# The host of one-host.sh with the share "vault", and on request the repository "far".
. "$REPOSITORY/tests/cluster/prologue.sh"
. "$REPOSITORY/tests/backup/one-host.sh"
mkdir share/vault
lunvm place add vault --backup "$RUN_DIR/share/vault"

add_restic() { lunvm place add far --restic "$RUN_DIR/share/restic" > /dev/null; }
overwrite() { dd of="$1" bs=1 seek="$2" conv=notrunc status=none; }
offset_of() { LC_ALL=C grep -aboP "$2" "$1" | sed -n '1s/:.*//p'; } # file, pattern
