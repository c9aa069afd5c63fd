// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/devices/cdrom.h"

#include <poll.h>

#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/tolerance/standby.h"
#include "hypervisor/operations/change.h"
#include "hypervisor/vm/vm_drives.h"

// Linux looks for an eject request every 2 s.
enum { UNLOCK_POLL_MS = 100, UNLOCK_PATIENCE_MS = 5000 };

bool cdrom_insert(struct vm *vm, unsigned drive, const char *image, struct text *why)
{
    char name[PATH_MAX];
    return (image == NULL || vm_medium_take_in(vm->directory, image, name, why)) &&
           vm_medium_set(vm, drive, image != NULL ? name : NULL, why);
}

static bool ask_for_change(const struct vm *vm, unsigned drive, bool is_forced, struct text *why)
{
    const char *file = vm->machine.cdroms[drive].file;
    struct json_object *arguments = json_object_new_object();
    json_add_text(arguments, "id", vm_cdrom_names[drive]);
    json_add_flag(arguments, "force", is_forced);
    if (file != NULL)
        json_add_text(arguments, "filename", file);
    return change_ask(vm, file != NULL ? "blockdev-change-medium" : "eject", arguments, NULL, why);
}

// `flag` is a member of query-block's answer.
static bool drive_has(const struct vm *vm, unsigned drive, const char *flag)
{
    CLEANUP_JSON struct json_object *drives = NULL;
    TEXT(ignored, 1); // the change asks too, and reports this
    change_ask(vm, "query-block", NULL, &drives, &ignored);
    struct json_object *row = json_object_is_type(drives, json_type_array)
                                  ? json_object_array_get_idx(drives, drive)
                                  : NULL;
    return json_flag(row, flag);
}

// A refused change asks the guest to open the tray. udev, which locks it for any medium, does so.
// It is not enough that the guest has unlocked it: its eject would then hit the new medium.
bool cdrom_tell_supervisor(const struct vm *vm, unsigned drive, bool is_forced, struct text *why)
{
    bool was_locked = !is_forced && drive_has(vm, drive, "locked");
    bool is_done = ask_for_change(vm, drive, is_forced, why);
    if (is_done || !was_locked)
        return is_done;
    for (int ms = 0; ms < UNLOCK_PATIENCE_MS && !drive_has(vm, drive, "tray_open");
         ms += UNLOCK_POLL_MS)
        poll(NULL, 0, UNLOCK_POLL_MS);
    if (drive_has(vm, drive, "locked") && !drive_has(vm, drive, "tray_open"))
        return false;
    text_init(why, why->bytes, why->capacity);
    return ask_for_change(vm, drive, false, why);
}

bool cdrom_change(struct vm *vm, const struct cdrom_wish *wish, struct text *why)
{
    CHANGE_SCOPE(vm);
    unsigned drive = wish->drive;
    if (!change_begin(vm, why))
        return false;
    if (!vm->machine.cdroms[drive].is_present) {
        text_fail(why, CODE_NO_DEVICE,
                  "%s: the VM has no %sCD-ROM drive; while it is off, add one with `lunvm set "
                  "%s --%s FILE`",
                  vm->name, drive > 0 ? "second " : "", vm->name, vm_cdrom_names[drive]);
        return false;
    }
    return standby_check_none(vm, "change its CD", why) &&
           cdrom_insert(vm, drive, wish->image, why) &&
           (change_is_live(vm) ? cdrom_tell_supervisor(vm, drive, wish->is_forced, why)
                               : vm_save(vm, vm->directory, why));
}
