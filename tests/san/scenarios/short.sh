# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# The shortest scenario. Two hosts and their writers are enough.

drill "the active path of h1 is silent" path_is_lost silent a h1
drill "all paths of all hosts are down for 7 s" lun_stalls held 7 "${HOSTS[@]}"
