// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/events/command_cause.h"

#include "hypervisor/errors/codes.h"

enum command_cause command_cause_of(int code)
{
    switch (code) {
    case CODE_NONE:
        return COMMAND_CAUSE_UNKNOWN;
    case CODE_USAGE:
    case CODE_SETTING:
    case CODE_CLOUD_INIT:
        return COMMAND_CAUSE_INVALID;
    // A name that means nothing, or is taken.
    case CODE_NO_FILE:
    case CODE_NO_VOLUME:
    case CODE_NO_VM:
    case CODE_NO_DEVICE:
    case CODE_NO_SNAPSHOT:
    case CODE_NO_PLACE:
    case CODE_NO_JOB:
    case CODE_NO_BACKUP:
    case CODE_NO_HOST:
    case CODE_NO_PLAN:
    case CODE_NO_DESTINATION:
    case CODE_AMBIGUOUS:
    case CODE_EXISTS:
    case CODE_MAC_IN_USE:
    // The wrong file or address.
    case CODE_IMAGE:
    case CODE_BOOT_FILE:
    case CODE_SOURCE:
    case CODE_PLAN_INVALID:
    case CODE_ACCESS:
    case CODE_DELIVERY:
    // Not for this VM, or not now.
    case CODE_LIMIT:
    case CODE_UNSUPPORTED:
    case CODE_REVISION:
    case CODE_BUSY:
    case CODE_TEMPLATE:
    case CODE_DELETE_PROTECTED:
    case CODE_VM_RUNNING:
    case CODE_VM_OFF:
    case CODE_VM_SAVED:
    case CODE_VM_NOT_SAVED:
    case CODE_VM_PAUSED:
    case CODE_FILE_IN_USE:
    case CODE_DISK_OUTSIDE:
    case CODE_HOST_CLOSED:
    case CODE_HOST_NOT_EMPTY:
    case CODE_MOVE_IN_PROGRESS:
    case CODE_NO_MOVE:
    case CODE_HAS_STANDBY:
    case CODE_HA_OFF:
    case CODE_WRONG_SITE:
    // Checks of input that have no code of their own.
    case CODE_FAILED:
    case CODE_CHANGE:
        return COMMAND_CAUSE_MISMATCH;
    default:
        return COMMAND_CAUSE_FAULT;
    }
}
