# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Random drills for TIME (10m). SEED repeats their order.

SEED=${SEED:-$SRANDOM}
RANDOM=$SEED
echo "# seed $SEED (SEED=... repeats it)"
end=$((SECONDS + $(seconds_of "${TIME:-10m}")))
portals=(a b) losses=(silent down) stalls=(held failing) lengths=(1 3 7 20 60 120)

while [ "$SECONDS" -lt "$end" ]; do
    host=${HOSTS[RANDOM % HOST_COUNT]} seconds=${lengths[RANDOM % ${#lengths[@]}]}
    victims=("$host")
    [ $((RANDOM % 2)) -eq 0 ] || victims=("${HOSTS[@]}")
    # The last two need a majority without the host.
    case $((RANDOM % (HOST_COUNT >= 3 ? 13 : 11))) in
    0 | 1) fault=(path_is_lost "${losses[RANDOM % 2]}" "${portals[RANDOM % 2]}" "${victims[@]}") ;;
    2 | 3) fault=(lun_stalls "${stalls[RANDOM % 2]}" "$seconds" "${victims[@]}") ;;
    4)
        [ "$(paths_configured "$host")" -eq 2 ] || continue
        fault=(path_is_added "$host")
        ;;
    5) fault=(controller_fails_over $((seconds / 2))) ;;
    6) fault=(backend_is_slow 15 45) ;;
    7) fault=(pool_runs_full "$seconds") ;;
    8) fault=(array_restart) ;;
    9) fault=(corosync_restarts "$host") ;;
    10) fault=(switch_reboots "$seconds") ;;
    11) fault=(host_loses_power "$host") ;;
    12) fault=(host_is_frozen "$host") ;;
    esac
    drill "${fault[*]}" "${fault[@]}"
done
