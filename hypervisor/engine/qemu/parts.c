// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/parts.h"

#include "base/cleanup.h"
#include "base/memory.h"
#include "hypervisor/engine/qemu/devices/board.h"
#include "hypervisor/engine/qemu/devices/memory.h"
#include "hypervisor/engine/qemu/devices/nics.h"
#include "hypervisor/engine/qemu/devices/passed_devices.h"
#include "hypervisor/engine/qemu/devices/processors.h"
#include "hypervisor/engine/qemu/devices/screen.h"
#include "hypervisor/engine/qemu/devices/tpm.h"
#include "hypervisor/engine/qemu/devices/uefi.h"
#include "hypervisor/engine/qemu/devices/wall_clock.h"
#include "hypervisor/engine/qemu/disks/cdroms.h"
#include "hypervisor/engine/qemu/disks/disks.h"

// The board is first, because it has the buses.
static const struct part *const all[] = {
    &board_part,  &processors_part, &memory_part,         &disks_part,
    &cdroms_part, &nics_part,       &screen_part,         &uefi_part,
    &tpm_part,    &wall_clock_part, &passed_devices_part,
};

enum { PARTS = sizeof(all) / sizeof(all[0]) };
_Static_assert((int)PARTS <= PARTS_MAX, "each part has a place");

void parts_assemble(struct parts *parts, struct driver *driver, struct assembly *assembly)
{
    parts->driver = driver;
    for (size_t i = 0; i < PARTS && !assembly->has_failed; i++) {
        parts->owns[i] = all[i]->own_bytes > 0 ? memory_new(all[i]->own_bytes) : NULL;
        if (all[i]->assemble != NULL)
            all[i]->assemble(parts->owns[i], driver, assembly);
    }
}

void parts_serve(struct parts *parts)
{
    for (size_t i = 0; i < PARTS; i++) {
        if (all[i]->serve != NULL)
            all[i]->serve(parts->owns[i], parts->driver);
    }
}

bool parts_start(struct parts *parts, struct text *why)
{
    for (size_t i = 0; i < PARTS; i++) {
        if (all[i]->start != NULL && !all[i]->start(parts->owns[i], parts->driver, why))
            return false;
    }
    return true;
}

void parts_obey(struct parts *parts, const struct message *order, int files[MESSAGE_FILES_MAX])
{
    for (size_t i = 0; i < PARTS; i++) {
        if (all[i]->obey != NULL && all[i]->obey(parts->owns[i], parts->driver, order, files))
            return;
    }
    for (size_t i = 0; i < MESSAGE_FILES_MAX; i++)
        cleanup_close_descriptor(&files[i]);
}

void parts_hear(struct parts *parts, const char *event, struct json_object *data)
{
    for (size_t i = 0; i < PARTS; i++) {
        if (all[i]->hear != NULL)
            all[i]->hear(parts->owns[i], parts->driver, event, data);
    }
}

bool parts_tell(struct parts *parts, struct json_object *facts, struct text *why)
{
    for (size_t i = 0; i < PARTS; i++) {
        if (all[i]->tell != NULL && !all[i]->tell(parts->owns[i], parts->driver, facts, why))
            return false;
    }
    return true;
}

bool parts_leave(struct parts *parts, struct text *why)
{
    for (size_t i = 0; i < PARTS; i++) {
        if (all[i]->leave != NULL && !all[i]->leave(parts->owns[i], parts->driver, why))
            return false;
    }
    return true;
}

void parts_stay(struct parts *parts)
{
    for (size_t i = 0; i < PARTS; i++) {
        if (all[i]->stay != NULL)
            all[i]->stay(parts->owns[i], parts->driver);
    }
}

void parts_have_stayed(struct parts *parts)
{
    for (size_t i = 0; i < PARTS; i++) {
        if (all[i]->has_stayed != NULL)
            all[i]->has_stayed(parts->owns[i], parts->driver);
    }
}
