// SPDX-License-Identifier: Apache-2.0
// The checks that health consists of. Each adds to a report (condition.h) what it finds now, and
// remembers nothing. `host` is this one. All but the first two may hang, and run as parts
// (parts.h).
//
// A check_ function gets the facts, and its judge_ function, which does no I/O, draws the
// conclusions. Facts of lunfs are what a released subcommand prints with --json.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "hypervisor/manage/health/condition.h"

struct paths;

// --- check_host.c --------------------------------------------------------------------------------

// Only asks the daemons. Adds "volumes": for each mount point, whether the host can use it.
void check_mounts(struct json_object *report, const char *host);
// Only reads /run.
void check_sender(struct json_object *report, const char *host);
void check_metrics(struct json_object *report, const char *host);
void check_supervisors(struct json_object *report, const char *host);
// `lunfs doctor`. The first adds "passed": the finding of each check that has passed, by its name.
// The others are its checks that look at every file.
void check_setup(struct json_object *report, const char *host);
void check_owners(struct json_object *report, const char *host);
void check_files(struct json_object *report, const char *host);

void judge_metrics(struct json_object *report, const char *host, struct json_object *metrics);
// `rows` are of local_usage_collect.
void judge_supervisors(struct json_object *report, const char *host, struct json_object *rows);
// No finding gets a higher level than `most`.
void judge_doctor(struct json_object *report, const char *host, struct json_object *result,
                  enum condition_level most);

// --- check_vms.c ---------------------------------------------------------------------------------

// Adds "vms", each with "directory", "id", "status" and its labels, and the hosts in "maintenance".
void check_vms(struct json_object *report, const char *host);
// Adds "ha_warnings", as ha_warnings_find has them.
void check_ha(struct json_object *report, const char *host);

void judge_ha(struct json_object *report, struct json_object *warnings);

// --- check_annexes.c -----------------------------------------------------------------------------

void check_annexes(struct json_object *report, const char *host);

// --- check_jobs.c --------------------------------------------------------------------------------

void check_schedules(struct json_object *report, const char *host);
// Adds "replicas", each with "directory" and "time".
void check_replicas(struct json_object *report, const char *host);
// Adds "backups", each with "directory", "vm_id", "job" and "time", for the enabled jobs, and
// "backup_list", as `lunvm backup-job list` has it.
void check_backups(struct json_object *report, const char *host);
void check_alerts(struct json_object *report, const char *host);
void check_store(struct json_object *report, const char *host);

// `volumes` are this host's, and `now` is in seconds since 1970.
void judge_schedules(struct json_object *report, struct json_object *rows,
                     const struct paths *volumes, uint64_t now);
void judge_replicas(struct json_object *report, struct json_object *rows,
                    const struct paths *volumes, uint64_t now);
void judge_backups(struct json_object *report, struct json_object *jobs, uint64_t now);

// --- check_expiry.c ------------------------------------------------------------------------------

// Only reads /run.
void check_certificate(struct json_object *report, const char *host);
void check_tokens(struct json_object *report, const char *host);

// The times are in ms since 1970. `token` is its record.
void judge_certificate(struct json_object *report, const char *host, uint64_t expires_ms,
                       uint64_t now_ms);
void judge_token(struct json_object *report, struct json_object *token, uint64_t now_ms);

// --- check_marks.c -------------------------------------------------------------------------------

// A step of check_backups.
void check_marks(struct json_object *report, const char *host, struct json_object *jobs);

// --- facts.c -------------------------------------------------------------------------------------

// What `lunfs`, the first of `arguments`, prints; the caller's. After a failure it is
// NULL, and the report says that `subject` is unchecked.
struct json_object *facts_ask(struct json_object *report, const char *host, const char *subject,
                              const char *const *arguments);
