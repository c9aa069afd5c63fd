# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# The LUN is away for each of STALLS seconds, for one host and for all, with I/O held and with I/O failing.
# Run it with RESERVATIONS=yes and RESERVATIONS=no. Each drill prints how soon writes continued.

for seconds in ${STALLS:-1 7 60 300}; do
    for how in held failing; do
        drill "I/O of h1 is $how for $seconds s" lun_stalls "$how" "$seconds" h1
        drill "I/O of all hosts is $how for $seconds s" lun_stalls "$how" "$seconds" "${HOSTS[@]}"
    done
done
