# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# A command of release 0.4.0, or of a user other than root, takes no job lock (rule 123).

# job_locks_hide VOLUME [RUNNER...]: the next commands overtake those that hold such a lock now, as that one would.
job_locks_hide() { "${@:2}" rm -f "$1/.lunvm/jobs/vms.lock"; }
