// SPDX-License-Identifier: Apache-2.0
// The cluster's health: one list of conditions (condition.h), which `lunvm status`, the console,
// the alerts and the metrics only show. It is derived from the present state whenever it is asked
// for, and what could not be looked at is a condition too (rule 107).
//
//   this host's checks of the cluster and of itself (parts.h) ─┐
//   each other host's checks of itself, through its service ───┼─► health_gather
//   corosync's members ────────────────────────────────────────┘
//
// The caller's process touches no volume, so it also gets an answer while a LUN hangs. Needs root.
#pragma once

#include "hypervisor/manage/health/condition.h"
#include "hypervisor/manage/health/parts.h"

// A record of this host (record_read_own) with the "error" that has stopped its last round of
// alerts.
#define HEALTH_SENDER_FAILURE "sender-failure.json"

// While the web service listens at the socket, the file has the "expires_ms" of its certificate.
#define HEALTH_CERTIFICATE_SOCKET "/run/lunvm-web/certificate.socket"
#define HEALTH_CERTIFICATE        "/run/lunvm-web/certificate.json"

// A report, which is the caller's, after at most `wait_ms` and HEALTH_TRAVEL_MS:
//
//   conditions  the worst first. One about a VM has its "vm_id", "folder" and "tags"
//   state       health_conclude sets this and "complete"
//   age_ms      of the oldest check
//   host        this one
//   passed      as check_setup has it
//   vms         each with "backup_jobs", "last_backup", "replicated" and "last_replica";
//               absent if they could not be read
struct json_object *health_gather(const struct health_wish *wish);
enum { HEALTH_TRAVEL_MS = 1500 };

// Sets "state" from the conditions: "error", "warning", "unknown" if the list is not "complete",
// or "ok". A list that was incomplete stays so when conditions are taken out.
void health_conclude(struct json_object *report);

// This host's answer to the request {"what": "health", "age_ms", "wait_ms"} of another; the
// caller's. NULL for any other request.
struct json_object *health_answer(struct json_object *request);

// --- the pure part -------------------------------------------------------------------------------

struct health_host {
    const char *name;
    bool is_online;
    struct json_object *answer; // its report, or NULL
};

// Adds the other hosts to the report of this one, which is among `hosts`, and finishes it.
void health_combine(struct json_object *report, const struct health_host *hosts, unsigned count);
