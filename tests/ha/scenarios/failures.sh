# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Each failure once.

drill power_off h2
drill coordinator_dies
drill isolation h3
drill lun_loss h1
drill death_of_source h2
drill cold_start
drill panic h3
drill two_in_a_row h1
drill death_of_destination h3
drill reboot h2
