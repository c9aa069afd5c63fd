// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/errors/uncoded.h"

#include <string.h>

#include "hypervisor/errors/codes.h"

int uncoded_find_code(const char *sentence, int fallback)
{
    if (strstr(sentence, "a migration, save or snapshot of the VM is in progress") != NULL)
        return CODE_MOVE_IN_PROGRESS;
    return fallback;
}
