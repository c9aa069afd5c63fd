// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/disk_exports.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/cli/value_shares.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/protocol/detailed_status.h"
#include "fs/protocol/export_link.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/foreign_disk.h"
#include "hypervisor/vm/hardware/pci_places.h"
#include "hypervisor/vm/log/vm_log.h"
#include "hypervisor/vm/program.h"
#include "hypervisor/vm/vm_access.h"
#include "hypervisor/vm/vm_record.h"

// The one at our socket, whoever else has the file. `file` stands on the same volume.
static bool end_export(const char *file, const char *socket, struct text *why)
{
    const char *const arguments[] = {"lunfs", "export", "delete", file, "--socket", socket, NULL};
    return program_run_quietly(arguments, why);
}

// `file` is NULL if that socket has no leftover.
static void set_leftover(struct disk_exports *exports, const char *socket, const char *file)
{
    for (unsigned i = 0; i < MACHINE_DISKS_MAX; i++) {
        if (exports->sockets[i] != socket)
            continue;
        free(exports->leftovers[i]);
        exports->leftovers[i] = file != NULL ? strdup(file) : NULL;
    }
}

bool disk_exports_has_leftovers(const struct disk_exports *exports)
{
    return !memory_is_zero((const void *)exports->leftovers, sizeof(exports->leftovers));
}

static struct json_object *find_row(struct json_object *answer, const char *list,
                                    const char *socket)
{
    for (unsigned i = 0; i < json_count(answer, list); i++) {
        if (strcmp(json_text(json_element(answer, list, i), "socket"), socket) == 0)
            return json_element(answer, list, i);
    }
    return NULL;
}

// The row of the export at `socket`, the caller's; or NULL. `*is_sure` is false if lunfsd has not
// answered, or is still creating that export.
static struct json_object *find_export(const char *file, const char *socket, bool *is_sure)
{
    const char *const arguments[] = {"lunfs", "export", "list", file, "--json", NULL};
    CLEANUP_JSON struct json_object *answer = program_ask(arguments);
    *is_sure = answer != NULL && find_row(answer, "unfinished", socket) == NULL;
    return json_object_get(find_row(answer, "exports", socket));
}

// A missing socket proves nothing: lunfsd removes it for a restart or a rejoin, and keeps the
// export.
bool disk_exports_ensure_ended(const char *file, const char *socket)
{
    bool is_sure;
    TEXT(ignored, 1); // there may be no such export, and otherwise the caller tries again
    if (end_export(file, socket, &ignored))
        return true;
    CLEANUP_JSON struct json_object *row = find_export(file, socket, &is_sure);
    return is_sure && row == NULL;
}

void disk_exports_end_leftovers(struct disk_exports *exports)
{
    for (unsigned i = 0; i < MACHINE_DISKS_MAX; i++) {
        const char *file = exports->leftovers[i], *socket = exports->sockets[i];
        if (file != NULL && access(file, F_OK) != 0) // it may have been renamed with the VM
            file = exports->vm->directory;
        if (file != NULL && disk_exports_ensure_ended(file, socket))
            set_leftover(exports, socket, NULL);
    }
}

// A keeper that was just killed has left its exports, and which disk was at which socket is
// forgotten.
static void end_old_export(const struct vm *vm, const char *socket)
{
    const char *file = vm->directory;
    for (unsigned i = 0; access(socket, F_OK) == 0; i++) {
        const char *const arguments[] = {"lunfs",    "export", "delete", file,
                                         "--socket", socket,   NULL};
        TEXT(ignored, 1); // an export that stays makes the new one fail, which says why
        program_run_quietly(arguments, &ignored);
        if (i == vm->disk_count)
            return;
        file = vm->disks[i];
    }
}

static bool is_used(const struct disk_exports *exports, const char *socket)
{
    for (unsigned i = 0; i < exports->count; i++) {
        if (exports->used[i] == socket)
            return true;
    }
    return false;
}

// Not the one that was freed last: the guest may not have seen yet that its disk is gone.
static const char *choose_socket(struct disk_exports *exports)
{
    const struct machine_options *machine = &exports->vm->machine;
    if (pci_places_are_kept(machine))
        return exports->sockets[machine_disk_slot(machine, exports->count) - MACHINE_DISK_SLOT];
    do {
        exports->last = (exports->last + 1) % MACHINE_DISKS_MAX;
    } while (is_used(exports, exports->sockets[exports->last]));
    return exports->sockets[exports->last];
}

// Something on the volume whose daemon serves the disk.
static const char *volume_of(const struct disk_exports *exports, unsigned index)
{
    return exports->is_foreign[index] ? exports->vm->directory : exports->vm->disks[index];
}

// Returns its exit status.
static int ask_lunfs(const char *disk, const char *const *arguments, struct text *why)
{
    TEXT(problem, 500);
    int status = program_run_for_status(arguments, &problem);
    if (status != 0)
        text_fail(why, code_or(&problem, CODE_EXPORT), "%s%s: %s", why->length > 0 ? "; " : "",
                  disk, problem.bytes);
    return status;
}

bool disk_exports_suspend(const struct disk_exports *exports, unsigned index, struct text *why)
{
    const char *const arguments[] = {
        "lunfs", "export", "delete", volume_of(exports, index), "--socket", exports->used[index],
        NULL};
    return ask_lunfs(exports->vm->disks[index], arguments, why) == 0;
}

static void explain_owner(const char *disk, int64_t node_id, struct text *why)
{
    text_fail(
        why, CODE_DISK_OWNED,
        "%s: the disk is in use: node %lld exports it. Stop the VM that uses it, or run "
        "`lunfs export delete FILE` on that node. If lunfsd has died there and that VM is off "
        "for good, release the disk from this node with `lunfs export create --force FILE`, "
        "then `lunfs export delete FILE`",
        disk, (long long)node_id);
}

static int64_t find_owner(const char *file);

// When another node owns the disk, lunfs advises its own option --force. That of lunvm does not
// take a disk over: the other node's guest may still be waiting for its daemon.
static bool serve(const char *disk, const char *const *arguments, struct text *why)
{
    TEXT(problem, PATH_MAX + 500);
    int status = ask_lunfs(disk, arguments, &problem);
    if (status == 0)
        return true;
    int64_t owner = status == DETAILED_STATUS_BUSY ? find_owner(disk) : 0;
    text_add(why, "%s", why->length > 0 ? "; " : "");
    if (owner != 0)
        explain_owner(disk, owner, why);
    else
        text_fail(why, problem.code, "%s", problem.bytes);
    return false;
}

// Also those that have their default values.
static void format_options(const struct hardware *hardware, struct disk_export_options *options)
{
    snprintf(options->shares, sizeof(options->shares), "--shares=%u",
             hardware->disk_shares != 0 ? hardware->disk_shares : VALUE_SHARES_NORMAL);
    snprintf(options->iops, sizeof(options->iops), "--iops=%u", hardware->limits.disk_iops);
    snprintf(options->rate, sizeof(options->rate), "--bandwidth=%" PRIu64,
             hardware->limits.disk_bytes_per_s);
}

static bool serve_foreign(const struct disk_exports *exports, const char *disk, const char *socket,
                          const char *serial, struct text *why)
{
    struct foreign_disk foreign;
    struct disk_export_options options;
    foreign_disk_name(&foreign, exports->vm, disk);
    format_options(&exports->vm->machine.hardware, &options);
    const char *const arguments[] = {
        "lunfs",     "export",        "create",         foreign.stand_in,
        "--socket",  socket,          "--foreign",      disk,
        "--changes", foreign.changes, "--while-locked", exports->folder,
        "--serial",  serial,          options.iops,     options.rate,
        NULL};
    int created = path_named_open(foreign.stand_in, O_RDONLY | O_CREAT | O_EXCL, 0600);
    bool is_new = created >= 0;
    if (is_new)
        close(created);
    if (ask_lunfs(disk, arguments, why) == 0)
        return true;
    if (is_new)
        path_named_unlink(foreign.stand_in);
    else if (disk_exports_find_claim(foreign.stand_in) != 0)
        text_add(why, " (%s)", foreign.stand_in);
    return false;
}

static size_t socket_number(const struct disk_exports *exports, unsigned index)
{
    return (size_t)(exports->used[index] - (const char *)exports->sockets) / VM_RUN_PATH_BYTES;
}

static bool note_serial(struct disk_exports *exports, unsigned index, struct text *why)
{
    return vm_record_find_serial(exports->vm, exports->vm->disks[index],
                                 exports->serials[socket_number(exports, index)], why);
}

void disk_exports_serial(const struct disk_exports *exports, unsigned index,
                         char serial[DISK_SERIAL_BYTES])
{
    TEXT(why, PATH_MAX + 200);
    if (vm_record_find_serial(exports->vm, exports->vm->disks[index], serial, &why))
        return;
    vm_log("%s", why.bytes);
    text_copy(serial, DISK_SERIAL_BYTES, exports->serials[socket_number(exports, index)]);
}

bool disk_exports_resume(struct disk_exports *exports, unsigned index, struct text *why)
{
    const char *disk = exports->vm->disks[index], *socket = exports->used[index];
    char serial[DISK_SERIAL_BYTES];
    struct disk_export_options options;
    disk_exports_choose_options(&exports->vm->machine.hardware, index, &options);
    enum vm_access access = vm_access_check(exports->vm, disk, why);
    if (access == VM_ACCESS_DENIED)
        return false;
    disk_exports_serial(exports, index, serial);
    const char *const arguments[] = {"lunfs",
                                     "export",
                                     "create",
                                     disk,
                                     "--socket",
                                     socket,
                                     "--while-locked",
                                     exports->folder,
                                     "--serial",
                                     serial,
                                     DISK_EXPORT_OPTIONS(options),
                                     NULL};
    // The daemon opens a foreign disk by its path, which a user must not be able to redirect.
    exports->is_foreign[index] = access == VM_ACCESS_GRANTED && mount_type_is_foreign(disk) &&
                                 !mount_type_is_foreign(exports->vm->directory);
    return exports->is_foreign[index] ? serve_foreign(exports, disk, socket, serial, why)
                                      : serve(disk, arguments, why);
}

bool disk_exports_add(struct disk_exports *exports, struct text *why)
{
    // A VM also starts on a full volume. Unrecorded disks then have their default numbers.
    TEXT(ignored, 1); // reading the numbers below reports any damage
    vm_record_note_serials(exports->vm, &ignored);
    disk_exports_end_leftovers(exports);
    exports->used[exports->count] = choose_socket(exports);
    bool is_done = note_serial(exports, exports->count, why) &&
                   disk_exports_resume(exports, exports->count, why);
    if (is_done)
        set_leftover(exports, exports->used[exports->count], NULL);
    else if (why->code == CODE_DAEMON_SLOW) // lunfsd goes on creating it
        set_leftover(exports, exports->used[exports->count], volume_of(exports, exports->count));
    exports->count += is_done;
    // The export may have waited for `lunvm disk delete`.
    if (is_done && access(exports->vm->disks[exports->count - 1], F_OK) != 0 && errno == ENOENT) {
        text_fail(why, CODE_NO_FILE, "%s has just been deleted",
                  exports->vm->disks[exports->count - 1]);
        disk_exports_remove(exports, exports->count - 1);
        return false;
    }
    return is_done;
}

static bool has_daemon(const char *path)
{
    const char *const arguments[] = {"lunfs", "export", "list", path, "--json", NULL};
    TEXT(ignored, 1); // the failure is the answer
    return program_run_quietly(arguments, &ignored);
}

bool disk_exports_can_serve(const char *path, struct text *why)
{
    bool is_writable = access(path, W_OK) == 0;
    bool is_denied = !is_writable && errno == EACCES;
    bool is_foreign = mount_type_is_foreign(path);
    bool can = is_writable && !is_foreign && has_daemon(path);
    if (is_denied || (!can && is_writable && !is_foreign && geteuid() != 0))
        text_fail(why, CODE_PERMISSION, "%s: permission denied: run as root", path);
    else if (!can)
        text_fail(why, CODE_NO_VOLUME,
                  "%s is not on a lunfs volume that is mounted read-write on this node", path);
    return can;
}

static void prepare(struct disk_exports *exports, const struct vm *vm)
{
    *exports = (struct disk_exports){.vm = vm, .last = MACHINE_DISKS_MAX - 1};
    vm_run_path(vm, "", exports->folder);
    for (unsigned i = 0; i < MACHINE_DISKS_MAX; i++) {
        char name[16];
        snprintf(name, sizeof(name), "disk%u", i);
        vm_run_path(vm, name, exports->sockets[i]);
        end_old_export(vm, exports->sockets[i]);
        TEXT(link, PATH_MAX); // of a device that has outlived its volume's mount
        text_add(&link, "%s" EXPORT_LINK_SUFFIX, exports->sockets[i]);
        unlink(link.bytes);
    }
}

bool disk_exports_expect(struct disk_exports *exports, struct vm *vm,
                         const struct machine_slots *slots, struct text *why)
{
    prepare(exports, vm);
    for (unsigned i = 0; i < MACHINE_DISKS_MAX; i++)
        vm->machine.disks[i] = exports->sockets[i];
    for (; exports->count < vm->disk_count; exports->count++)
        exports->used[exports->count] =
            exports->sockets[slots->disks[exports->count] - MACHINE_DISK_SLOT];
    vm->machine.disk_count = exports->count;
    for (unsigned i = 0; i < exports->count; i++) {
        if (!note_serial(exports, i, why))
            return false;
    }
    return true;
}

bool disk_exports_begin(struct disk_exports *exports, const struct vm *vm, struct text *why)
{
    prepare(exports, vm);
    while (exports->count < vm->disk_count) {
        if (!disk_exports_add(exports, why))
            return false;
    }
    return true;
}

struct disk_export_claim disk_exports_read_claim(const char *file)
{
    const char *const arguments[] = {"lunfs", "stat", file, "--json", "--no-extents", NULL};
    bool may_ask = access(file, F_OK) == 0 && !mount_type_is_foreign(file) &&
                   (geteuid() == 0 || has_daemon(file));
    CLEANUP_JSON struct json_object *answer = may_ask ? program_ask(arguments) : NULL;
    return (struct disk_export_claim){.node_id = json_signed(answer, "disk_of_node"),
                                      .generation = json_number(answer, "disk_generation"),
                                      .is_offered = json_flag(answer, "disk_is_offered"),
                                      .is_unknown = may_ask && answer == NULL};
}

// The ID of the node that owns the disk, or 0.
static int64_t find_owner(const char *file)
{
    return disk_exports_read_claim(file).node_id;
}

uint64_t disk_exports_find_claim(const char *file)
{
    const struct disk_export_claim claim = disk_exports_read_claim(file);
    if (claim.is_unknown)
        return UINT64_MAX;
    return claim.node_id == 0 ? 0 : claim.generation != 0 ? claim.generation : UINT64_MAX;
}

// `cause` is why the disk could not be exported, which is not what the user has asked for.
static void explain_busy(const char *disk, const struct text *cause, struct text *why)
{
    int64_t node_id = find_owner(disk);
    if (node_id == 0)
        text_fail(why, cause->code, "%s", cause->bytes);
    else
        explain_owner(disk, node_id, why);
}

static bool take_and_leave(struct vm *vm, unsigned index, struct text *why)
{
    struct disk_exports exports;
    bool is_idle = vm_settle_here(vm, why);
    if (is_idle) {
        prepare(&exports, vm);
        exports.used[index] = exports.sockets[index];
        is_idle =
            disk_exports_resume(&exports, index, why) && disk_exports_suspend(&exports, index, why);
    }
    close(vm->here);
    vm->here = -1;
    return is_idle;
}

// One that is missing or broken, and nobody's, is no hindrance: it may be why they are replaced.
bool disk_exports_prove_idle(struct vm *vm, struct text *why)
{
    for (unsigned i = 0; i < vm->disk_count; i++) {
        struct foreign_disk foreign;
        TEXT(ignored, 1); // the refusal is the answer
        if (vm_access_check(vm, vm->disks[i], &ignored) == VM_ACCESS_DENIED)
            continue; // this VM has never run on it
        foreign_disk_name(&foreign, vm, vm->disks[i]);
        const char *claimed = access(foreign.stand_in, F_OK) == 0 ? foreign.stand_in : vm->disks[i];
        TEXT(cause, PATH_MAX + 600);
        if (disk_exports_find_claim(claimed) != 0 && !take_and_leave(vm, i, &cause)) {
            explain_busy(vm->disks[i], &cause, why);
            return false;
        }
    }
    return true;
}

void disk_exports_name(const struct disk_exports *exports, struct machine_options *machine)
{
    unsigned count = exports->count;
    machine->disk_count = count;
    if (pci_places_are_kept(machine)) {
        for (unsigned i = 0; i < MACHINE_DISKS_MAX; i++)
            machine->disks[i] = exports->sockets[i];
        return;
    }
    memcpy(machine->disks, exports->used, count * sizeof(exports->used[0]));
    for (unsigned i = 0; i < MACHINE_DISKS_MAX; i++) {
        if (!is_used(exports, exports->sockets[i]))
            machine->disks[count++] = exports->sockets[i];
    }
}

void disk_exports_remove(struct disk_exports *exports, unsigned index)
{
    const char *file = volume_of(exports, index), *socket = exports->used[index];
    TEXT(why, 500);
    bool has_ended = end_export(file, socket, &why);
    if (has_ended && exports->is_foreign[index])
        foreign_disk_remove(exports->vm, exports->vm->disks[index]);
    if (!has_ended && access(socket, F_OK) == 0) // else it may just have been handed over
        vm_log("%s", why.bytes);
    if (!has_ended)
        set_leftover(exports, socket, file);
    for (exports->count--; index < exports->count; index++) {
        exports->used[index] = exports->used[index + 1];
        exports->is_foreign[index] = exports->is_foreign[index + 1];
    }
}

void disk_exports_end(struct disk_exports *exports)
{
    while (exports->count > 0)
        disk_exports_remove(exports, exports->count - 1);
    // These end with the lock of the folder.
    for (unsigned i = 0; i < MACHINE_DISKS_MAX; i++)
        set_leftover(exports, exports->sockets[i], NULL);
}

bool disk_exports_resize(const struct disk_exports *exports, const char *file, const char *size)
{
    const char *const arguments[] = {"lunfs", "export", "resize", file, "--size", size, NULL};
    for (unsigned i = 0; i < exports->count; i++) {
        if (strcmp(exports->vm->disks[i], file) == 0)
            return program_run(arguments);
    }
    return false;
}

static struct json_object *count_one(struct json_object *row)
{
    static const struct {
        const char *name, *of_lunfs;
    } members[] = {{"file", "file"},
                   {"reads", "lane_reads"},
                   {"writes", "lane_writes"},
                   {"read_bytes", "lane_read_bytes"},
                   {"write_bytes", "lane_write_bytes"},
                   {"waiting_for_space", "waiting_for_space"}};
    struct json_object *one = json_object_new_object();
    for (size_t i = 0; i < sizeof(members) / sizeof(members[0]); i++)
        json_object_object_add(one, members[i].name,
                               json_object_get(json_object_object_get(row, members[i].of_lunfs)));
    return one;
}

struct json_object *disk_exports_count(const struct disk_exports *exports, const bool *is_full)
{
    struct json_object *counts = json_object_new_array();
    for (unsigned i = 0; i < exports->count; i++) {
        struct json_object *row = disk_exports_find(exports, i);
        if (row != NULL && is_full[i] && json_number(row, "waiting_for_space") == 0)
            json_add_number(row, "waiting_for_space", 1);
        if (row != NULL)
            json_object_array_add(counts, count_one(row));
        json_object_put(row);
    }
    return counts;
}

struct json_object *disk_exports_find(const struct disk_exports *exports, unsigned index)
{
    bool is_sure;
    return find_export(volume_of(exports, index), exports->used[index], &is_sure);
}

void disk_exports_choose_options(const struct hardware *hardware, unsigned index,
                                 struct disk_export_options *options)
{
    unsigned count = 0;
    *options = (struct disk_export_options){.each = {NULL}};
    format_options(hardware, options);
    if (hardware->engine == HARDWARE_ENGINE_QEMU &&
        hardware_disk_bus(hardware, index) != HARDWARE_BUS_VIRTIO)
        options->each[count++] = "--also-block";
    if (hardware->disk_shares != 0)
        options->each[count++] = options->shares;
    if (hardware->limits.disk_iops != 0)
        options->each[count++] = options->iops;
    if (hardware->limits.disk_bytes_per_s != 0)
        options->each[count] = options->rate;
}

static bool tune(const struct disk_exports *exports, bool sets_limits, struct text *why)
{
    struct disk_export_options options;
    format_options(&exports->vm->machine.hardware, &options);
    for (unsigned i = 0; i < exports->count; i++) {
        struct foreign_disk foreign;
        foreign_disk_name(&foreign, exports->vm, exports->vm->disks[i]);
        const char *file = exports->is_foreign[i] ? foreign.stand_in : exports->vm->disks[i];
        const char *const arguments[] = {"lunfs",        "export",
                                         "set",          file,
                                         "--socket",     exports->used[i],
                                         options.shares, sets_limits ? options.iops : NULL,
                                         options.rate,   NULL};
        if ((sets_limits || !exports->is_foreign[i]) && !program_run_quietly(arguments, why))
            return false;
    }
    return true;
}

bool disk_exports_set_shares(const struct disk_exports *exports, struct text *why)
{
    return tune(exports, false, why);
}

bool disk_exports_set_limits(const struct disk_exports *exports, struct text *why)
{
    return tune(exports, true, why);
}
