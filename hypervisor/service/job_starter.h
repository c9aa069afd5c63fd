// SPDX-License-Identifier: Apache-2.0
// A worker of the service that starts the subcommands run-due of snapshot schedules, replication
// and backup jobs, each kind at most once at a time. It never touches a volume. A job's lock on the
// volume makes it harmless that a timer or another host starts them too (base/jobs/due_jobs.h).
//
// Under systemd each kind runs in the unit that its timer starts, and so has that unit's settings
// and log, and ends before the volumes are unmounted. Elsewhere it is a child in a session of its
// own. Either way it outlives the service. A kind whose timer is masked is not run on this host.
#pragma once

_Noreturn void job_starter_run(void);
