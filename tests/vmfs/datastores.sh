# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# What the tests of `lunvm import --vmfs` share. A case runs in an empty directory, fills `tree`, and
# makes the datastore `lun` of it.
. "$REPOSITORY/tests/lib/wait.sh"
. "$REPOSITORY/tests/lib/tap.sh"
. "$REPOSITORY/tests/lib/cluster.sh"
. "$REPOSITORY/tests/lib/lunfs.sh"
. "$REPOSITORY/tests/vhd/foreign.sh"

MIB=$((1 << 20))
VOLUME=$((17 * MIB)) # where the volume begins in a partition that is not fragmented
# shellcheck disable=SC2034 # for the tests
HEARTBEAT=$((VOLUME + 3 * MIB))
UUID=01020304-05060708-090a-0b0c0d0e0f10

in_empty_directory() {
    rm -rf "$RUN_DIR/case"
    mkdir -p "$RUN_DIR/case/tree"
    cd "$RUN_DIR/case" || return
    "$@"
}
check() { test_case "vmfs: $1" in_empty_directory "${@:2}"; }

make_datastore() { "$BUILD/tests/make-datastore" "$1" "${2:-plain}" tree lun "${3:-0}"; } # version, layout, offset
vmfs() { lunvm import --vmfs "$@"; }
import_vm() { vmfs lun "$1" --name "$PWD/vm" "${@:2}"; }
disk_of_vm() { echo "vm/$(jq -r ".disks[$1]" vm/vm.json)"; }
same_disk() { qemu-img compare -q -f raw -F raw "$1" "$2" && [ "$(stat -c %s "$1")" = "$(stat -c %s "$2")" ]; }
no_vm_is_left() { expect_equal "what is left" "$(find . -maxdepth 1 \( -name vm -o -name '.vm*' \))" ""; }

sparse_file() { # path, MiB, the MiB that hold data...
    local at
    mkdir -p "$(dirname "$1")"
    truncate -s "$2M" "$1"
    for at in "${@:3}"; do
        dd if=/dev/urandom of="$1" bs=1M seek="$at" count=1 conv=notrunc status=none
    done
}

descriptor() { # path, type of extent, extent, MiB, content ID, [parent, its content ID]
    {
        printf '# Disk DescriptorFile\nversion=1\nencoding="UTF-8"\nCID=%s\nparentCID=%s\n' "$5" "${7:-ffffffff}"
        printf 'createType="%s"\n' "${2,,}"
        [ -z "${6:-}" ] || printf 'parentFileNameHint="%s"\n' "$6"
        printf '\n# Extent description\nRW %d %s "%s"\n\nddb.adapterType = "lsilogic"\n' $(($4 * 2048)) "$2" "$3"
    } > "$1"
}

flat_disk() { # path without .vmdk, MiB, the MiB that hold data...
    sparse_file "$1-flat.vmdk" "${@:2}"
    descriptor "$1.vmdk" VMFS "${1##*/}-flat.vmdk" "$2" 0000000a
}

vmx() { # path, name, disk...
    local unit=0 disk
    mkdir -p "$(dirname "$1")"
    {
        printf '.encoding = "UTF-8"\nconfig.version = "8"\nvirtualHW.version = "13"\ndisplayName = "%s"\n' "$2"
        printf 'guestOS = "debian10-64"\nmemSize = "512"\nscsi0.present = "TRUE"\nscsi0.virtualDev = "pvscsi"\n'
        for disk in "${@:3}"; do
            printf 'scsi0:%d.present = "TRUE"\nscsi0:%d.fileName = "%s"\n' $unit $unit "$disk"
            unit=$((unit + 1))
        done
    } > "$1"
}

# The second disk is lazily zeroed, in another directory, and named by its absolute path.
web_server() {
    flat_disk tree/web/web 8 1 2 7
    flat_disk "tree/more disks/lazy" 8 3
    vmx tree/web/web.vmx "Web server" web.vmdk "/vmfs/volumes/$UUID/more disks/lazy.vmdk"
}

# poke_after TEXT DISTANCE HEX: changes `lun` relative to the first TEXT after the headers.
poke_after() { poke lun $(($(find_bytes "$(hex "$1")") + $2)) "$3"; }

# The offset in `lun` of the first such bytes of the volume. It skips holes, which grep would read.
find_bytes() {
    perl -e '
        open my $file, "<:raw", "lun" or die;
        my ($at, $wanted) = ($ARGV[1], pack "H*", $ARGV[0]);
        while ($at = sysseek $file, $at, 3) {
            sysread $file, my $bytes, 65536 or last;
            my $found = index $bytes, $wanted;
            if ($found >= 0) { print $at + $found; exit }
            $at += 65536;
        }
        die "no $ARGV[0] in the datastore\n"' "$1" $VOLUME
}

# The offset of the fields of the inode whose file has so many MiB, less than 4096.
inode_of() { echo $(($(find_bytes "$(le32 $(($1 * MIB)))00000000$(le32 $MIB)00000000") - 0x14)); }

unpack_sample() { # version
    local sample=$REPOSITORY/../shared/images/vmfs$1.bin.gz
    [ -r "$sample" ] || { echo "../shared/images/vmfs$1.bin.gz is missing"; return 77; }
    gunzip -c "$sample" | dd of=lun bs=64k iflag=fullblock conv=sparse status=none
}
