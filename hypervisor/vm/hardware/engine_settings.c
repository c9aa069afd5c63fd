// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/hardware/engine_settings.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/text.h"
#include "hypervisor/errors/codes.h"

#define BOARD "pc-q35-"

enum { MINORS = 100, DECIMAL = 10 };

const char *const vm_engine_names[] = {"compact", "qemu", NULL};

// One or two digits that are followed by `end`. Returns what follows that, or NULL.
static const char *take_number(const char *at, char end, unsigned *number)
{
    size_t digits = strspn(at, "0123456789");
    *number = (unsigned)strtoul(at, NULL, DECIMAL);
    return digits >= 1 && digits <= 2 && at[digits] == end ? at + digits + 1 : NULL;
}

bool vm_parse_machine_type(struct hardware *hardware, const char *value, struct text *why)
{
    unsigned major, minor;
    if (strncasecmp(value, BOARD, strlen(BOARD)) == 0)
        value += strlen(BOARD);
    value = take_number(value, '.', &major);
    if (value == NULL || take_number(value, '\0', &minor) == NULL ||
        major * MINORS + minor < VM_MACHINE_TYPE_OLDEST) {
        text_add(why, "use " BOARD "7.2 or a later version (example: " BOARD "10.0)");
        return false;
    }
    hardware->machine_type = major * MINORS + minor;
    return true;
}

void vm_format_machine_type(const struct hardware *hardware, struct text *value)
{
    unsigned type = hardware->machine_type != 0 ? hardware->machine_type : VM_MACHINE_TYPE_OLDEST;
    if (hardware->engine == HARDWARE_ENGINE_QEMU)
        text_add(value, BOARD "%u.%u", type / MINORS, type % MINORS);
}

bool vm_check_machine_type(const struct hardware *hardware, struct text *why)
{
    if (hardware->machine_type == 0 || hardware->engine == HARDWARE_ENGINE_QEMU)
        return true;
    text_fail(why, CODE_UNSUPPORTED,
              "--machine-type needs --engine qemu; the compact engine has only --hardware");
    return false;
}
