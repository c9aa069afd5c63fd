# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# VMs with the ledger guest (guest/ledger.h). The caller defines `on HOST COMMAND...`, and `witness HOST`, which prints the name of
# the file with that host's output of `ledger follow`. LEDGER and LEDGER_ROM are paths on the hosts. LEDGER_ENGINE may name an engine.

# ledger_create HOST NAME [OPTION...]
ledger_create() {
    on "$1" lunvm create "$2" --firmware "$LEDGER_ROM" ${LEDGER_ENGINE:+--engine "$LEDGER_ENGINE"} --memory 64M --disk 4G "${@:3}"
}

# acknowledged NAME [HOST...]: "REGION BOOT COUNT" for each boot that they have seen. A power cut can leave half a line.
acknowledged() {
    local name=$1 host files=()
    shift
    [ $# -gt 0 ] || set -- "${HOSTS[@]}"
    for host; do files+=("$(witness "$host")"); done
    awk -v name="$name" '$1 == name && $3 == "acked" && NF == 6 && $6 > count[$4 " " $5] { count[$4 " " $5] = $6 }
        END { for (boot in count) print boot, count[boot] }' "${files[@]}" | sort -n
}

boots_of() { acknowledged "$1" | wc -l; }

_has_written_since() { [ "$(acknowledged "$1" "${@:3}")" != "$2" ]; }

# writes NAME [HOST...]: waits until the guest acknowledges another entry there.
writes() {
    wait_until "${PATIENCE:-60}" "$1 to write on ${2:-any host}" _has_written_since "$1" "$(acknowledged "$@")" "${@:2}"
}

_has_boots() { [ "$(boots_of "$1")" -ge "$2" ]; }

# boots NAME COUNT: waits until it has booted so often.
boots() { wait_until "${3:-${PATIENCE:-60}}" "boot $2 of $1" _has_boots "$1" "$2"; }

# ledger_verify HOST NAME DIRECTORY: as that host reads it from the LUN.
ledger_verify() {
    local host
    for host in "${HOSTS[@]}"; do ! grep -a "^$2 [0-9]* error" "$(witness "$host")" || fail "$2 saw an error"; done
    printf '%s: ' "$2"
    # shellcheck disable=SC2046 # numbers
    on "$1" "$LEDGER" verify "$3/disk0.raw" $(acknowledged "$2")
}
