// SPDX-License-Identifier: Apache-2.0
// What a host tells the others about its own records. No answer touches a volume.
//
//   {"what": "samples", "key": K}                                  {"lines": sample_spool.h,
//   "idle"}
//   {"what": "log", "source": S, "count": N}                       host_log.h
//   {"what": "vm-log", "identity": I, "folder": F, "count": N}     the same
//   {"what": "tasks"}                                              {"tasks": local_tasks_list}
//   {"what": "tasks", "id": I, "cancel": B}                        only that one, with its result
//   {"what": "conditions"}                                         RECORD_REPORT, if it is current
//   {"what": "volumes", "volume": V}                               {"volumes"} as it would report
//   {"what": "bridge", "name": B, "vlan": N}                       {"warnings": bridge.h}
//   {"what": "abilities"}                                          {"abilities": record_abilities}
//   {"what": "users", "id": I, "revision": N}                      {"copy": host_copy.h}, if later
//   {"what": "autostart"}                                          autostart_progress_tell
//   {"what": "kvm"}                                                {"kvm": whether it has that}
#pragma once

#include <stdbool.h>

struct json_object;

#define RECORD_REPORT "report.json" // of hypervisor/manage/alerts/state/survey.h

// An array of those of fs/protocol/promises/abilities.h, and of those that every host has; the
// caller's.
struct json_object *record_abilities(void);

bool record_answer_exists(const char *what);
// The caller's. After a failure it has only "error" and "code".
struct json_object *record_answer(struct json_object *request);
