// SPDX-License-Identifier: Apache-2.0
// Events of a VM that no user's command has caused: its guest's, its supervisor's and those of HA.
#pragma once

#include "fs/protocol/event_post.h"

// Posts to the volume of the VM in `directory`, or to all volumes if it is on none. The message is
// the VM's name, a space, and the formatted text. `id` may be empty. Never touches the volume.
void vm_event(const char *directory, const char *id, enum event_level level, const char *kind,
              const char *format, ...) __attribute__((format(printf, 5, 6)));

// Makes HA the user of what this process and its children post with a user.
void vm_event_act_as_ha(void);
