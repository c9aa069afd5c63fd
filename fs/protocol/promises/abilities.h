// SPDX-License-Identifier: Apache-2.0
// What this host does now, which it publishes so that a command can check that some host will keep
// its promise. lunfsd tells it to the nodes of its volume, and lunvm's service to all.
//
// An ability is a file in /run. The process that does the work keeps a lock on it, so the ability
// ends with that process. Work that a timer starts leaves the time until which it counts.
#pragma once

#include <stdbool.h>

struct json_object;

#define ABILITY_SCHEDULES   "schedules"   // takes scheduled snapshots
#define ABILITY_REPLICATION "replication" // runs replication jobs
#define ABILITY_BACKUPS     "backups"     // runs backup jobs
#define ABILITY_MONITOR     "monitor"     // records graphs and sends alerts
#define ABILITY_LISTENS     "listens"     // takes migrations and the requests of other hosts
#define ABILITY_HA          "ha"          // keeps the restart plan current
#define ABILITY_STANDBYS    "standbys"    // replaces the standbys of fault-tolerant VMs

// Until this process ends or closes the descriptor; its children do not inherit it. It must not
// call the other functions meanwhile, which would release the lock. -1 with errno.
int ability_hold(const char *name);
// For the next `seconds`, unless a process holds it. False with errno.
bool ability_promise(const char *name, unsigned seconds);

// These need root.
bool ability_is_here(const char *name);
// An array of the names, which is the caller's.
struct json_object *abilities_list(void);

// Whether such an array, which may be NULL, has the name.
bool abilities_have(struct json_object *abilities, const char *name);
