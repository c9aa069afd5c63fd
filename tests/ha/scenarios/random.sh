# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Random drills for TIME (10m). SEED repeats their order.

SEED=${SEED:-$SRANDOM}
RANDOM=$SEED
echo "# seed $SEED (SEED=... repeats it)"
end=$((SECONDS + $(seconds_of "${TIME:-10m}")))
ends=(source destination)

while [ "$SECONDS" -lt "$end" ]; do
    host=${HOSTS[RANDOM % HOST_COUNT]}
    case $((RANDOM % 9)) in
    0) drill power_off "$host" ;;
    1) drill panic "$host" ;;
    2) drill isolation "$host" ;;
    3) drill lun_loss "$host" ;;
    4) drill two_in_a_row "$host" ;;
    5) drill death_in_migration "${ends[RANDOM % 2]}" "$host" ;;
    6) drill coordinator_dies ;;
    7) drill cold_start ;;
    8) drill reboot "$host" ;;
    esac
done
