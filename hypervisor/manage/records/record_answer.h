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

#define RECORD_REPORT "report.json" // of hypervisor/manage/alerts/survey.h

// The abilities that come with this release.
#define ABILITY_VM_IDS       "vm-ids"       // knows a VM by its ID, also after a rename or a move
#define ABILITY_VM_VERSION_4 "vm-version-4" // reads that version of vm.json
#define ABILITY_LABELS_2     "labels-2"     // follows version 2 of labels.json

// An array of those and of fs/protocol/promises/abilities.h; the caller's.
struct json_object *record_abilities(void);

bool record_answer_exists(const char *what);
// The caller's. After a failure it has only "error" and "code".
struct json_object *record_answer(struct json_object *request);
