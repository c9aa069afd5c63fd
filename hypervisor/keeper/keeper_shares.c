// SPDX-License-Identifier: Apache-2.0
// Changes the disk shares of a running VM.
#include <errno.h>

#include "base/cli/value_shares.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/keeper/keeper_devices.h"
#include "hypervisor/keeper/keeper_state.h"
#include "hypervisor/vm/vm_drives.h"

int keeper_shares_set(struct keeper *keeper, struct json_object *arguments, const char **why)
{
    const char *value = json_text_or(arguments, "shares", NULL);
    struct hardware *hardware = &keeper->vm->machine.hardware;
    unsigned before = hardware->disk_shares;
    struct text problem;
    TEXT(ignored, 1);
    *why = keeper_devices_find_hindrance(keeper);
    if (*why != NULL)
        return -CODE_BUSY;
    *why = "expected the argument shares: " VALUE_SHARES_CHOICES;
    if (value == NULL || !vm_parse_disk_shares(hardware, value, &ignored))
        return -EINVAL;
    text_init(&problem, keeper->why, sizeof(keeper->why));
    if (disk_exports_set_shares(&keeper->exports, &problem) &&
        vm_save(keeper->vm, keeper->vm->directory, &problem))
        return 0;
    hardware->disk_shares = before;
    disk_exports_set_shares(&keeper->exports, &ignored);
    *why = keeper->why;
    return -code_or(&problem, CODE_CHANGE);
}
