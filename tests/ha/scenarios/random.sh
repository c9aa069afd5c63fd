# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Drills on random hosts for TIME (10m), in rounds that each have all drills in a random order. SEED repeats them.

SEED=${SEED:-$SRANDOM}
RANDOM=$SEED
echo "# seed $SEED (SEED=... repeats it)"
end=$((SECONDS + $(seconds_of "${TIME:-10m}")))
round=()

while [ "$SECONDS" -lt "$end" ]; do
    [ ${#round[@]} -gt 0 ] || round=(power_off panic isolation lun_loss two_in_a_row death_of_source death_of_destination coordinator_dies cold_start reboot)
    index=$((RANDOM % ${#round[@]}))
    drill "${round[index]}" "${HOSTS[RANDOM % HOST_COUNT]}"
    round=("${round[@]:0:index}" "${round[@]:index+1}")
done
