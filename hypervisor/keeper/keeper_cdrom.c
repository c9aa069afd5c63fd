// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/keeper/keeper_cdrom.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/keeper/keeper_state.h"
#include "hypervisor/vm/log/vm_log.h"
#include "hypervisor/vm/program.h"
#include "hypervisor/vm/vm_access.h"
#include "hypervisor/vm/vm_drives.h"

// --- exports -------------------------------------------------------------------------------------

// `volume` is a path on the one whose daemon has the export.
static void end_export_on(const struct keeper *keeper, const char *volume, unsigned number,
                          unsigned index)
{
    const char *socket = keeper->cdrom.sockets[number][index];
    const char *const arguments[] = {"lunfs", "export", "delete", volume, "--socket", socket, NULL};
    TEXT(ignored, 1); // it also ends by itself when the VM's run directory is unlocked
    if (access(socket, F_OK) == 0)
        program_run_quietly(arguments, &ignored);
}

static void end_export(const struct keeper *keeper, unsigned number, unsigned index)
{
    end_export_on(keeper, keeper->vm->directory, number, index);
}

static bool check_volume(const struct vm *vm, const char *file, struct text *why)
{
    struct stat image, directory;
    if (stat(file, &image) == 0 && stat(vm->directory, &directory) == 0 &&
        image.st_dev == directory.st_dev)
        return true;
    text_fail(why, CODE_NO_VOLUME,
              "%s: the CD image is not on the VM's volume; `lunvm cdrom` copies it there", file);
    return false;
}

static bool export_medium(const struct keeper *keeper, unsigned number, const char *file,
                          unsigned index, struct text *why)
{
    char folder[VM_RUN_PATH_BYTES];
    const char *const arguments[] = {"lunfs",    "export",   "create",
                                     file,       "--socket", keeper->cdrom.sockets[number][index],
                                     "--format", "raw",      "--read-only",
                                     "--queues", "1",        "--while-locked",
                                     folder,     NULL};
    vm_run_path(keeper->vm, "", folder);
    end_export(keeper, number, index);
    return vm_access_check(keeper->vm, file, why) != VM_ACCESS_DENIED &&
           check_volume(keeper->vm, file, why) && program_run_quietly(arguments, why);
}

static bool begin(struct keeper *keeper, unsigned number, struct text *why)
{
    struct machine_cdrom *drive = &keeper->vm->machine.cdroms[number];
    for (unsigned i = 0; i < MACHINE_CDROM_SOCKETS; i++) {
        TEXT(name, 20);
        text_add(&name, "cdrom%u", number * MACHINE_CDROM_SOCKETS + i);
        vm_run_path(keeper->vm, name.bytes, keeper->cdrom.sockets[number][i]);
        drive->sockets[i] = keeper->cdrom.sockets[number][i];
    }
    drive->medium = vm_medium_identify(keeper->vm, number);
    return drive->file == NULL || export_medium(keeper, number, drive->file, drive->socket, why);
}

bool keeper_cdrom_begin(struct keeper *keeper, struct text *why)
{
    bool is_ready = vm_medium_check_own(keeper->vm, why);
    for (unsigned number = 0; number < MACHINE_CDROMS_MAX && is_ready; number++)
        is_ready = begin(keeper, number, why);
    return is_ready;
}

void keeper_cdrom_end(struct keeper *keeper)
{
    for (unsigned i = 0; i < MACHINE_CDROMS_MAX * MACHINE_CDROM_SOCKETS; i++)
        end_export(keeper, i / MACHINE_CDROM_SOCKETS, i % MACHINE_CDROM_SOCKETS);
}

void keeper_cdrom_follow(struct keeper *keeper, const char *former_volume)
{
    for (unsigned number = 0; number < MACHINE_CDROMS_MAX; number++) {
        struct machine_cdrom *drive = &keeper->vm->machine.cdroms[number];
        TEXT(why, 2 * PATH_MAX);
        if (drive->file == NULL)
            continue;
        end_export_on(keeper, former_volume, number, drive->socket);
        if (!export_medium(keeper, number, drive->file, drive->socket, &why))
            vm_log_failure(&why);
    }
}

// --- changes -------------------------------------------------------------------------------------

static unsigned other_socket(const struct keeper *keeper, unsigned number)
{
    return (keeper->vm->machine.cdroms[number].socket + 1) % MACHINE_CDROM_SOCKETS;
}

static void end_leftover(struct keeper *keeper, unsigned number)
{
    const char *socket = keeper->cdrom.sockets[number][other_socket(keeper, number)];
    if (keeper->cdrom.has_leftover[number])
        keeper->cdrom.has_leftover[number] =
            !disk_exports_ensure_ended(keeper->vm->directory, socket);
}

static bool free_other_socket(struct keeper *keeper, unsigned number, struct text *why)
{
    end_leftover(keeper, number);
    if (keeper->cdrom.has_leftover[number])
        text_fail(why, CODE_BUSY,
                  "lunfsd has not released the previous CD image yet; try again shortly");
    return !keeper->cdrom.has_leftover[number];
}

void keeper_cdrom_tick(struct keeper *keeper)
{
    for (unsigned number = 0; number < MACHINE_CDROMS_MAX; number++) {
        if (keeper->cdrom.has_leftover[number] && !keeper->cdrom.is_changing &&
            keeper_description_is_ours(keeper))
            end_leftover(keeper, number);
    }
}

// `file` is exported at the other socket, or is NULL. After a failure nothing has changed.
static bool record(struct keeper *keeper, unsigned number, const char *file, struct text *why)
{
    struct vm *vm = keeper->vm;
    struct machine_cdrom *drive = &vm->machine.cdroms[number];
    const char *before = drive->file;
    drive->file = file != NULL ? vm_keep(vm, file) : NULL;
    if (!vm_save(vm, vm->directory, why)) {
        vm_forget(vm, drive->file);
        drive->file = before;
        keeper->cdrom.has_leftover[number] = file != NULL;
        return false;
    }
    keeper->cdrom.has_leftover[number] = before != NULL;
    vm_forget(vm, before);
    drive->medium = vm_medium_identify(vm, number);
    drive->socket = other_socket(keeper, number);
    return true;
}

static void finish_change(struct keeper *keeper)
{
    unsigned number = keeper->cdrom.changed;
    keeper->cdrom.is_changing = false;
    end_leftover(keeper, number);
    control_socket_settle(keeper->control, REPORT_MEDIUM);
}

static void note_tray(struct keeper *keeper, unsigned number, uint64_t tray)
{
    bool has_moved = ((keeper->cdrom.trays[number] ^ tray) & TRAY_OPEN) != 0;
    keeper->cdrom.trays[number] = tray;
    if (!has_moved)
        return;
    struct json_object *data = json_object_new_object();
    json_add_text(data, "device", vm_cdrom_names[number]);
    json_add_flag(data, "tray-open", (tray & TRAY_OPEN) != 0);
    control_socket_announce(keeper->control, "DEVICE_TRAY_MOVED", data);
}

bool keeper_cdrom_hear(struct keeper *keeper, const struct message *report)
{
    if (report->what == REPORT_TRAY && report->index < MACHINE_CDROMS_MAX)
        note_tray(keeper, report->index, report->number);
    if (report->what == REPORT_MEDIUM && keeper->cdrom.is_changing)
        finish_change(keeper);
    return report->what == REPORT_TRAY || report->what == REPORT_MEDIUM;
}

// Until now the guest could have closed the tray again. A VM that was migrated or saved still can.
static void end_boot(struct keeper *keeper, unsigned number)
{
    bool is_changing = keeper->cdrom.is_changing && keeper->cdrom.changed == number;
    bool is_ejected = (keeper->cdrom.trays[number] & TRAY_OPEN) != 0 && !is_changing;
    TEXT(why, PATH_MAX + 200);
    keeper->cdrom.trays[number] = 0;
    if (is_changing)
        finish_change(keeper);
    if (!is_ejected || keeper->vm->machine.cdroms[number].file == NULL || keeper_has_left(keeper) ||
        keeper_move_is_under_way(&keeper->move))
        return;
    if (!free_other_socket(keeper, number, &why) || !record(keeper, number, NULL, &why)) {
        vm_log("the CD that the guest has ejected stays in the drive: %s", why.bytes);
        return;
    }
    end_leftover(keeper, number);
    vm_log("the guest has ejected its CD; the drive is empty from now on");
}

void keeper_cdrom_end_boot(struct keeper *keeper)
{
    for (unsigned number = 0; number < MACHINE_CDROMS_MAX; number++)
        end_boot(keeper, number);
}

// --- commands ------------------------------------------------------------------------------------

// The first drive, unless another is named. MACHINE_CDROMS_MAX: the name is unknown.
static unsigned find_drive(struct json_object *arguments)
{
    struct json_object *id = json_object_object_get(arguments, "id");
    const char *name =
        json_object_get_string(id != NULL ? id : json_object_object_get(arguments, "device"));
    unsigned number = 0;
    while (name != NULL && number < MACHINE_CDROMS_MAX && strcmp(name, vm_cdrom_names[number]) != 0)
        number++;
    return number;
}

// 0 if the medium can be changed now; else a negative code.
static int find_hindrance(const struct keeper *keeper, unsigned number,
                          struct json_object *arguments, const char **why)
{
    const struct machine_cdrom *drives = keeper->vm->machine.cdroms;
    struct json_object *force = json_object_object_get(arguments, "force");
    *why = "the VM has no CD-ROM drive; stop it, and add one with `lunvm set --cdrom`";
    if (!drives[0].is_present)
        return -CODE_NO_DEVICE;
    *why = drives[1].is_present
               ? "no such device: the CD-ROM drives are named cdrom and second-cdrom"
               : "no such device: the CD-ROM drive is named cdrom";
    if (number == MACHINE_CDROMS_MAX || !drives[number].is_present)
        return -CODE_NO_DEVICE;
    *why = "force must be true or false";
    if (force != NULL && !json_object_is_type(force, json_type_boolean))
        return -CODE_REQUEST;
    *why = "the VM is still starting or changing its CD; try again shortly";
    if (keeper_get_core(keeper).guest == GUEST_STARTING || keeper->cdrom.is_changing)
        return -CODE_BUSY;
    if (keeper->cdrom.trays[number] != TRAY_LOCKED || json_object_get_boolean(force))
        return 0;
    engine_order(&keeper->life, ORDER_OPEN_TRAY, number, 0);
    *why = "the guest has locked the tray, and was asked to open it; unmount the CD in the guest, "
           "or use --force";
    return -CODE_REFUSED;
}

static int change(struct keeper *keeper, unsigned number, const char *file, const char **why)
{
    const struct machine_cdrom *drive = &keeper->vm->machine.cdroms[number];
    struct text text = keeper_answer(keeper, why);
    if (!free_other_socket(keeper, number, &text))
        return -text.code;
    if (file != NULL &&
        (!vm_medium_check(file, &text) || !vm_access_grant(keeper->vm, file, &text) ||
         !export_medium(keeper, number, file, other_socket(keeper, number), &text))) {
        keeper->cdrom.has_leftover[number] = text.code == CODE_DAEMON_SLOW; // it may yet appear
        return -code_or(&text, CODE_EXPORT);
    }
    if (!record(keeper, number, file, &text)) {
        end_leftover(keeper, number);
        return -code_or(&text, CODE_CHANGE);
    }
    *why = "the VM process does not respond; the change takes effect when the VM is reset";
    keeper->cdrom.is_changing = true;
    keeper->cdrom.changed = number;
    return engine_order(&keeper->life, ORDER_MEDIUM, number * MACHINE_CDROM_SOCKETS + drive->socket,
                        drive->medium)
               ? REPORT_MEDIUM
               : -CODE_VM_SILENT;
}

int keeper_cdrom_eject(struct keeper *keeper, struct json_object *arguments, const char **why)
{
    unsigned number = find_drive(arguments);
    int error = find_hindrance(keeper, number, arguments, why);
    return error != 0 ? error : change(keeper, number, NULL, why);
}

int keeper_cdrom_change(struct keeper *keeper, struct json_object *arguments, const char **why)
{
    const char *file = json_text_or(arguments, "filename", NULL);
    *why = "expected the argument filename (the absolute path of a CD image)";
    if (file == NULL || *file != '/' || strlen(file) >= PATH_MAX)
        return -EINVAL;
    unsigned number = find_drive(arguments);
    int error = find_hindrance(keeper, number, arguments, why);
    return error != 0 ? error : change(keeper, number, file, why);
}

static struct json_object *describe(const struct keeper *keeper, unsigned number)
{
    const struct machine_cdrom *drive = &keeper->vm->machine.cdroms[number];
    uint64_t tray = keeper->cdrom.trays[number];
    struct json_object *row = json_object_new_object();
    json_add_text(row, "device", vm_cdrom_names[number]);
    json_add_flag(row, "removable", true);
    json_add_flag(row, "locked", (tray & TRAY_LOCKED) != 0);
    json_add_flag(row, "tray_open", (tray & TRAY_OPEN) != 0);
    if (drive->file != NULL) {
        struct json_object *inserted = json_add_object(row, "inserted");
        json_add_text(inserted, "file", drive->file);
        json_add_flag(inserted, "ro", true);
    }
    return row;
}

struct json_object *keeper_cdrom_describe(const struct keeper *keeper)
{
    struct json_object *drives = json_object_new_array();
    for (unsigned number = 0; number < MACHINE_CDROMS_MAX; number++) {
        if (keeper->vm->machine.cdroms[number].is_present)
            json_object_array_add(drives, describe(keeper, number));
    }
    return drives;
}
