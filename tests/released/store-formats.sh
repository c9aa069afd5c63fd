# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# For test-stored: the formats that releases store from 601c1955 on. test-claims has those of Kubernetes.
# shellcheck disable=SC2016 # scripts for a node's shell, Perl and jq
STORE_FORMATS=(shared_maps borrowed_nodes limited_vms ids settings zstd_backups restic_backups)

# --- the volume ------------------------------------------------------------------------------------

# every_other FILE COUNT write|punch: blocks of 4 KiB.
every_other() {
    on n1 python3 -c '
import ctypes, os, sys
file, libc = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT), ctypes.CDLL(None)
for offset in range(0, 8192 * int(sys.argv[2]), 8192):
    if sys.argv[3] == "write":
        os.pwrite(file, os.urandom(4096), offset)
    else:
        assert libc.fallocate(file, 3, ctypes.c_long(offset), ctypes.c_long(4096)) == 0
os.fsync(file)' "$@"
}

write_shared_maps() {
    on n1 mkdir "$MOUNT/maps"
    on n1 truncate --size 32M "$MOUNT/maps/disk"
    every_other "$MOUNT/maps/disk" 2000 write
    lunfs upgrade --enable "$MOUNT"
    lunfs snapshot create "$MOUNT/maps" before
    lunfs clone "$MOUNT/maps/disk" "$MOUNT/maps/clone"
    scribble "$MOUNT/maps/clone" 100
}
show_shared_maps() { sums "$MOUNT/maps" disk clone .snapshots/before/disk; }
read_shared_maps() {
    local before
    before=$(sums "$MOUNT/maps" clone .snapshots/before/disk)
    scribble "$MOUNT/maps/disk" 50
    on n1 rm "$MOUNT/maps/disk"
    expect_equal "the files that shared its map" "$(sums "$MOUNT/maps" clone .snapshots/before/disk)" "$before"
}

# The file fills whole groups, whose reference trees then need more nodes than their margins hold.
write_borrowed_nodes() {
    truncate --size 600M "$WORK/borrowing"
    mkdir "$WORK/full"
    on n1 mkfs.lunfs -q -N 2 -J 8M "$WORK/borrowing"
    on n1 mount.lunfs "$WORK/borrowing" "$WORK/full" -o "local,log=$RUN_DIR/n1/log/borrowing"
    on n1 dd if=/dev/urandom of="$WORK/full/disk" bs=1M count=136 conv=fsync status=none
    lunfs clone "$WORK/full/disk" "$WORK/full/clone"
    every_other "$WORK/full/clone" 17408 punch
    sums "$WORK/full" disk clone > "$WORK/borrowed"
    on n1 umount.fuse.lunfs "$WORK/full"
}
read_borrowed_nodes() {
    on n1 mount.lunfs "$WORK/borrowing" "$WORK/full" -o "local,log=$RUN_DIR/n1/log/borrowing"
    sums "$WORK/full" disk clone | diff "$WORK/borrowed" -
    on n1 rm "$WORK/full/clone"
    on n1 umount.fuse.lunfs "$WORK/full"
    on n1 fsck.lunfs -n -f "$WORK/borrowing"
}

# --- VMs -------------------------------------------------------------------------------------------

write_limited_vms() {
    lunvm create limited --firmware "$ROM" --memory 64M --disk 1M --disk-iops-limit 100
    lunvm start limited
    lunvm set limited --vcpus 2 --allow-pending
    on n1 cp "$VMS/limited/vm.json" "$WORK/pending.json"
    lunvm stop limited --force
    on n1 cp "$WORK/pending.json" "$VMS/limited/vm.json" # as after the death of its host
    expect_equal "the version" "$(on n1 jq .version "$VMS/limited/vm.json")" 4
}
show_limited_vms() { lunvm show limited --json; }
read_limited_vms() {
    lunvm start limited
    expect_equal "its vCPUs" "$(lunvm show limited --json | jq .vcpus)" 2
    lunfs export list --json | jq -e '.exports | any(.requests_per_s == 100)'
    lunvm stop limited --force
}

# Each VM has an ID, and so has a disk that it owns outside its directory.
write_ids() {
    lunvm create 'müller 2' --firmware "$ROM" --memory 64M --disk 1M --disk 1M
    lunvm disk move 'müller 2' "$MOUNT/images" --disk disk1.raw
    lunvm label 'müller 2' --folder büro
    lunvm protect 'müller 2'
    lunvm autostart 'müller 2' --order 7
    lunvm snapshot create 'müller 2' whole
    sums "$MOUNT/images" disk1.raw > "$WORK/outside"
}
show_ids() {
    lunvm show 'müller 2' --json | jq -e 'select(.id)'
    lunvm disk list 'müller 2' --json
    lunvm autostart --json
}
read_ids() {
    local id
    id=$(jq -r --slurp '.[0].id' "$WORK/ids.old")
    refuses protected lunvm delete "$id" --yes
    scribble "$MOUNT/images/disk1.raw" 1
    lunvm snapshot revert "$id" whole
    sums "$MOUNT/images" disk1.raw | diff "$WORK/outside" -
}

# --- the store and backups -------------------------------------------------------------------------

write_settings() { lunvm settings save "$WORK/settings.json"; }
show_settings() { lunvm settings show --json | jq 'del(.volumes[].records.tokens)'; } # read_tokens adds one
read_settings() {
    lunvm place remove esx
    lunvm settings restore "$WORK/settings.json"
    lunvm place list --json | jq -e 'any(.name == "esx")'
}

# write_chain NAME PLACE OPTION...: a VM and a job of that name, with two backups.
write_chain() {
    local offset
    lunvm create "$1" --firmware "$ROM" --memory 64M --disk 4M
    lunvm backup-job add "$1" --place "$2" --vm "$1" --interval 1w --keep-monthly 3 "${@:3}"
    for offset in 1 30; do
        scribble "$VMS/$1/disk0.raw" "$offset"
        lunvm backup-job run "$1"
    done
}
# read_chain NAME PLACE: the release's last backup restores, and so does one that this build adds.
read_chain() {
    local copy
    for copy in old new; do
        [ "$copy" = old ] || { scribble "$VMS/$1/disk0.raw" 50 && lunvm backup-job run "$1"; }
        lunvm catalog restore "$2" "$(lunvm catalog show "$2" "$1" --json | jq -r '.[-1].id')" "$1-$copy" --copy
        expect_equal "the restored disk" "$(sums "$VMS/$1-$copy" disk0.raw)" "$(sums "$VMS/$1" disk0.raw)"
    done
}

write_zstd_backups() { write_chain packed nas --compress on; }
show_zstd_backups() { lunvm catalog show nas packed --json; }
read_zstd_backups() {
    read_chain packed nas
    expect_equal "the chain" "$(lunvm catalog show nas packed --json | jq -c 'map(.full)')" "[true,false,false]"
}

write_restic_backups() {
    lunvm place add vault --restic "$WORK/nas/repository"
    write_chain sealed vault
}
show_restic_backups() { lunvm catalog show vault sealed --json; }
read_restic_backups() { read_chain sealed vault; }
