# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# All hosts start the same machine at once. ROUNDS=...: 100 without it.

races() {
    local round host winners
    local -A starter
    on n1 lunvm create "$VOLUME/guest0" --firmware "$BUILD/tests/payload.rom" --memory 64M --disk 8M
    for round in $(seq "${ROUNDS:-100}"); do
        for host in "${HOSTS[@]}"; do
            machine "$host" start 0 > "$RUN_DIR/$host/said" &
            starter[$host]=$!
        done
        winners=
        for host in "${HOSTS[@]}"; do
            if wait "${starter[$host]}"; then winners+=$host; else grep -q "the VM is running on" "$RUN_DIR/$host/said"; fi
        done
        [[ $winners == n? ]] || fail "round $round has the winners '$winners'"
        machine "$winners" stop 0 --force
        echo "$winners"
    done | sort | uniq -c
}

step "of three that start a machine at once, one has it" races
