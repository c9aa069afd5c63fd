// SPDX-License-Identifier: Apache-2.0
// What lunfs, which runs the VMs' snapshot schedules (fs/schedule), and lunvm, which deletes VMs,
// both know of those records. A record is named ID-NAME, and lasts as long as its VM, in the trash
// too. All of it needs root. What returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/store/record.h"

// Below VOLUME/.lunvm. The name of a VM's directory there ends with its ID.
#define TRASH_FOLDER "trash"

void vm_schedules_name(const char *id, const char *name, char key[RECORD_KEY_BYTES]);
bool vm_schedules_find_in_trash(const char *volume, const struct persistent_id *id, bool *is_there,
                                struct text *why);
// The VM is gone for good. Waits for a run. Another VM that has got its ID keeps its schedules.
bool vm_schedules_forget(const struct persistent_id *id, struct text *why);
