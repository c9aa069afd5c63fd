# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Images and partition tables laid out as other programs do it, written byte by byte: source this.

# refuses WORDS COMMAND...: it exits with status 1 and says the words.
refuses() {
    local words=$1 status=0 said
    shift
    said=$("$@" 2>&1) || status=$?
    [ "$status" -eq 1 ] || fail "'$*' exited $status: $said"
    case $said in *"$words"*) ;; *) fail "'$*' says '$said', not '$words'" ;; esac
}

poke() { printf '%s' "$3" | xxd -r -p | dd of="$1" bs=4096 oflag=seek_bytes seek="$2" conv=notrunc status=none; }
peek() { xxd -p -s "$2" -l "$3" "$1" | tr -d '\n'; }
hex() { printf '%s' "$1" | xxd -p | tr -d '\n'; }
le32() { printf '%08x' "$1" | sed -E 's/(..)(..)(..)(..)/\4\3\2\1/'; }
utf16() { hex "$1" | sed 's/../&00/g'; }
image_info() { lunvhd info "$1" --json | jq -r "$2"; }

random_disk() { # file, MiB of data, MiB in all
    head -c "$2M" /dev/urandom > "$1"
    poke "$1" 0 "$(printf '0%.0s' {1..1024})" # neither a signature nor a partition table
    truncate -s "$3M" "$1"
}

reads_as() { # image, raw file
    rm -f "$RUN_DIR/back.raw"
    lunvhd convert --quiet "$1" "$RUN_DIR/back.raw"
    cmp "$RUN_DIR/back.raw" "$2"
}

# gpt_disk FILE SECTOR: 8 MiB with an EFI system partition that ends at 6 MiB.
gpt_disk() {
    truncate -s 8M "$1"
    poke "$1" "$2" "$(hex 'EFI PART')"
    poke "$1" $(($2 + 72)) "$(le32 2)00000000$(le32 128)$(le32 128)"
    poke "$1" $((2 * $2)) 28732ac11ff8d211ba4b00a0c93ec93b
    poke "$1" $((2 * $2 + 40)) "$(le32 $(((6 << 20) / $2 - 1)))"
}

# --- Xen ---------------------------------------------------------------------------------------------

XEN_TABLE=1536 XEN_BATMAP=2048 XEN_MAP=2560 XEN_LOCATORS=3072 XEN_BLOCKS=4608

checksum() { # file, offset, length
    od -A n -v -t u1 -j "$2" -N "$3" "$1" | awk '{ for (i = 1; i <= NF; i++) s += $i } END { print s + 0 }' |
        { read -r sum; printf '%08x' $((~sum & 0xffffffff)); }
}

seal() { # file, offset, length, offset of the checksum in that
    poke "$1" $(($2 + $4)) 00000000
    poke "$1" $(($2 + $4)) "$(checksum "$1" "$2" "$3")"
}

xen_append_footer() { peek "$1" 0 512 | xxd -r -p > "$1.footer" && cat "$1.footer" >> "$1" && rm "$1.footer"; }

xen_locator() { # file, index, platform, value in hex
    local offset=$((XEN_LOCATORS + 512 * $2))
    poke "$1" $((1088 + 24 * $2)) "$(hex "$3")$(printf '%08x%08x%08x%016x' 512 $((${#4} / 2)) 0 $offset)"
    poke "$1" $offset "$4"
}

# xen_create FILE [PARENT]: an empty disk of 8 MiB as blktap's vhd-util makes it. A parent whose name
# ends in .raw is a raw one.
xen_create() {
    local size type=3
    size=$(printf '%016x' $((8 << 20)))
    [ $# -eq 1 ] || type=4
    truncate -s $XEN_BLOCKS "$1"
    poke "$1" 0 "$(hex conectix)0000000200010000000000000000020000000001$(hex tap)000001000300000000$size${size}00f004110000000$type"
    poke "$1" 68 "$(peek /dev/urandom 0 16)"
    poke "$1" 512 "$(hex cxsparse)ffffffffffffffff$(printf %016x $XEN_TABLE)000100000000000400200000"
    if [ $# -gt 1 ]; then
        [[ $2 == *.raw ]] || poke "$1" 552 "$(peek "$2" 68 16)00000001"
        poke "$1" 576 "00$(utf16 "$2")"
        xen_locator "$1" 0 MacX "$(hex "file://./$2")"
        xen_locator "$1" 1 W2ku "$(utf16 ".\\$2")"
        xen_locator "$1" 2 W2ru "$(utf16 ".\\$2")"
    fi
    poke "$1" $XEN_TABLE "$(printf 'ff%.0s' {1..512})"
    poke "$1" $XEN_BATMAP "$(hex tdbatmap)$(printf %016x $XEN_MAP)0000000100010002ffffffff"
    seal "$1" 0 512 64
    seal "$1" 512 1024 36
    xen_append_footer "$1"
}

# xen_add_block FILE BLOCK DATA SECTORS: of the 2 MiB of DATA only the first SECTORS count, a multiple
# of 8. The others are what the storage held before.
xen_add_block() {
    truncate -s -512 "$1"
    poke "$1" $((XEN_TABLE + 4 * $2)) "$(printf %08x $(($(stat -c %s "$1") / 512)))"
    { head -c $(($4 / 8)) /dev/zero | tr '\0' '\377'; head -c $((512 - $4 / 8)) /dev/zero; head -c 2M "$3"; } >> "$1"
    xen_append_footer "$1"
    [ "$4" -eq 4096 ] || return 0
    poke "$1" $XEN_MAP "$(printf %02x $((0x$(peek "$1" $XEN_MAP 1) | 0x80 >> $2)))"
    poke "$1" $((XEN_BATMAP + 24)) "$(checksum "$1" $XEN_MAP 512)"
}

# What blktap's `vhd-util check` asks of the layout and the batmap.
xen_is_valid() {
    local block
    expect_equal "the creator" "$(peek "$1" 28 3)" "$(hex tap)"
    expect_equal "the header's offset" $((0x$(peek "$1" 16 8))) 512
    expect_equal "the last footer" "$(peek "$1" $(($(stat -c %s "$1") - 512)) 512)" "$(peek "$1" 0 512)"
    expect_equal "the batmap" "$(peek "$1" $XEN_BATMAP 8)" "$(hex tdbatmap)"
    expect_equal "its checksum" "$(peek "$1" $((XEN_BATMAP + 24)) 4)" "$(checksum "$1" $XEN_MAP 512)"
    for block in 0 1 2 3; do
        if ((0x$(peek "$1" $XEN_MAP 1) & 0x80 >> block)); then
            [ "$(peek "$1" $((XEN_TABLE + 4 * block)) 4)" != ffffffff ] || fail "the batmap has block $block"
        fi
    done
    lunvhd check "$1"
}
