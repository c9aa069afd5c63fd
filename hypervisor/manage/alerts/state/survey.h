// SPDX-License-Identifier: Apache-2.0
// The reports (health/condition.h) of the hosts. Each host with destinations keeps its own in /run,
// and its listener passes it on. It has the conditions KIND_VOLUME_UNAVAILABLE, and the number of
// "volumes" that the host can use, which is 0 unless that of the destinations is among them.
//
// No lock chooses the sender, so an idle cluster passes none around. A host reads only the events
// of its own volumes, so the sender is the first of the node list among those with the most.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "hypervisor/link/nodes.h"

struct json_object;

enum { SURVEY_ROUND_MS = 20000 }; // after which a host renews its report

struct survey {
    struct nodes nodes;
    uint64_t online;
    struct json_object *reports[NODES_MAX]; // NULL: not asked, or no current one
    uint64_t asked;
};

void survey_init(struct survey *survey);
void survey_deinit(struct survey *survey);
// The first host with a report; NODES_MAX if there is none.
unsigned survey_find_first(struct survey *survey);
// The same for the sender of these settings (settings.h). It asks all hosts.
unsigned survey_find_sender(struct survey *survey, struct json_object *settings);
// Whether the sender is this host. Most others learn it from the first host alone.
bool survey_is_sender(struct survey *survey);
// Gets the reports that are still missing.
void survey_ask_all(struct survey *survey);
