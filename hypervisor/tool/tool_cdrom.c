// SPDX-License-Identifier: Apache-2.0
// The option --cdrom, and `lunvm cdrom`, which also changes the medium of a running VM.
#include <poll.h>
#include <string.h>
#include <strings.h>

#include "base/json.h"
#include "base/text.h"
#include "hypervisor/link/control_call.h"
#include "hypervisor/link/vm_presence.h"
#include "hypervisor/manage/tolerance/standby.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/vm_drives.h"

// Linux looks for an eject request every 2 s.
enum { UNLOCK_POLL_MS = 100, UNLOCK_PATIENCE_MS = 5000 };

void tool_take_cdrom(struct machine_cdrom *cdrom, const char *value)
{
    cdrom->is_present = strcasecmp(value, "none") != 0;
    cdrom->file = cdrom->is_present && strcasecmp(value, "empty") != 0 ? value : NULL;
}

bool tool_insert_medium(struct vm *vm, unsigned drive, const char *wish, struct text *why)
{
    char name[PATH_MAX];
    return (wish == NULL || vm_medium_take_in(vm->directory, wish, name, why)) &&
           vm_medium_set(vm, drive, wish != NULL ? name : NULL, why);
}

// --- a running VM --------------------------------------------------------------------------------

static bool ask_for_change(const struct vm *vm, unsigned drive, bool is_forced, struct text *why)
{
    const char *file = vm->machine.cdroms[drive].file;
    struct json_object *arguments = json_object_new_object();
    json_add_text(arguments, "id", vm_cdrom_names[drive]);
    json_add_flag(arguments, "force", is_forced);
    if (file != NULL)
        json_add_text(arguments, "filename", file);
    int socket = vm_connect(vm, "control", why);
    bool is_done =
        socket >= 0 && control_call(socket, file != NULL ? "blockdev-change-medium" : "eject",
                                    arguments, NULL, why);
    json_object_put(arguments);
    return is_done;
}

// `flag` is a member of query-block's answer.
static bool drive_has(const struct vm *vm, unsigned drive, const char *flag)
{
    struct json_object *drives = tool_ask(vm, "query-block");
    struct json_object *row = json_object_is_type(drives, json_type_array)
                                  ? json_object_array_get_idx(drives, drive)
                                  : NULL;
    bool has = json_flag(row, flag);
    json_object_put(drives);
    return has;
}

// A refused change asks the guest to open the tray. udev, which locks it for any medium, does so.
// It is not enough that the guest has unlocked it: its eject would then hit the new medium.
static bool change_running(const struct vm *vm, unsigned drive, bool is_forced, struct text *why)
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

bool tool_change_medium(struct vm *vm, unsigned drive, const char *wish, struct text *why)
{
    return tool_insert_medium(vm, drive, wish, why) && change_running(vm, drive, false, why);
}

// --- the subcommand ------------------------------------------------------------------------------

static int change(struct vm *vm, const struct tool_options *options)
{
    unsigned drive = tool_is_given(options, "second");
    struct vm_runner runner;
    TEXT(why, 2 * PATH_MAX + 300);
    if ((options->second != NULL) == tool_is_given(options, "eject"))
        return tool_refuse("give either a CD image or --eject");
    vm_find_runner(vm, &runner);
    if (!runner.is_running && !vm_presence_take_stopped(vm, &why))
        return tool_fail_why(CODE_CHANGE, &why);
    if (!vm->machine.cdroms[drive].is_present)
        return tool_fail(
            CODE_NO_DEVICE,
            "%s: the VM has no %sCD-ROM drive; while it is off, add one with `lunvm set "
            "%s --%s FILE`",
            vm->name, drive > 0 ? "second " : "", vm->name, vm_cdrom_names[drive]);
    bool is_done = standby_check_none(vm, "change its CD", &why) &&
                   tool_insert_medium(vm, drive, options->second, &why) &&
                   (runner.is_running ? change_running(vm, drive, options->is_forced, &why)
                                      : vm_save(vm, vm->directory, &why));
    return is_done ? TOOL_EXIT_OK : tool_fail_why(CODE_CHANGE, &why);
}

static int run_cdrom(const struct cli_call *call)
{
    return tool_on_vm(call, change);
}

static const struct cli_option cdrom_options[] = {
    {.name = "eject", .help = "Leave the drive empty"},
    {.name = "second", .help = "Use the drive of --second-cdrom"},
    {.name = "force", .help = "Change the medium even if the guest has locked the tray"},
    {0},
};

const struct cli_command tool_cdrom_command = {
    .name = "cdrom",
    .operands = "NAME [FILE]",
    .summary = "Insert or eject a CD image, also while the VM runs",
    .notes = "An image that is not on the VM's volume is copied into the VM's directory. A guest "
             "that has locked the tray is asked to open it, and has 5 seconds for that.",
    .examples = "lunvm cdrom web /vm/iso/debian-12.iso\n"
                "lunvm cdrom web --eject\n",
    .options = {cdrom_options, tool_outcome_options},
    .run = run_cdrom,
};
