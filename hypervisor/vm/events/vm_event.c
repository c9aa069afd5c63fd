// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/events/vm_event.h"

#include <stdlib.h>
#include <string.h>

#include "base/text.h"

void vm_event(const char *directory, const char *id, enum event_level level, const char *kind,
              const char *format, ...)
{
    const char *slash = strrchr(directory, '/'), *name = slash != NULL ? slash + 1 : directory;
    va_list arguments;
    TEXT(message, EVENT_MESSAGE_BYTES);
    text_add(&message, "%s ", name);
    va_start(arguments, format);
    text_add_arguments(&message, format, arguments);
    va_end(arguments);
    // A supervisor has the environment of whoever started the VM, who has not caused this.
    const struct event_post event = {.kind = kind,
                                     .message = message.bytes,
                                     .vm = name,
                                     .vm_id = id,
                                     .user = "",
                                     .origin = "",
                                     .level = level};
    event_post(event_post_has_volume(directory) ? directory : NULL, &event);
}

void vm_event_act_as_ha(void)
{
    setenv(EVENT_USER_VARIABLE, "pacemaker", 1);
    setenv(EVENT_ORIGIN_VARIABLE, "HA", 1);
}
