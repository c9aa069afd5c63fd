// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/backup/export.h"

#include <errno.h>
#include <fnmatch.h>

#include "base/cleanup.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/memory.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/disk_capacity.h"
#include "hypervisor/storage/export/ova_writer.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "hypervisor/vm/disk_exports.h"
#include "hypervisor/vm/files/new_file.h"
#include "hypervisor/vm/files/vm_notes.h"
#include "hypervisor/vm/hardware/topology.h"
#include "hypervisor/vm/vm_access.h"
#include "vhd/host/file_posix.h"
#include "vhd/host/name.h"

enum { WHY_BYTES = 3 * PATH_MAX, SECTOR_BYTES = 512 };

struct exporting {
    const struct vm *vm;  // as it is described in what is exported
    const char *snapshot; // or NULL
    struct vhd_image *images[MACHINE_DISKS_MAX];
    struct text *why;
};

// --- the disks -----------------------------------------------------------------------------------

static bool open_disk(struct exporting *exporting, unsigned index)
{
    const char *path = exporting->vm->disks[index];
    char kept[VM_PATH_BYTES];
    struct vhd_posix_opener opener;
    struct vhd_information information;
    TEXT(problem, WHY_BYTES);
    if (exporting->snapshot != NULL) {
        snapshot_path(exporting->vm, exporting->snapshot, vm_inside(exporting->vm, path), kept);
        path = kept;
    }
    if (vm_access_check(exporting->vm, path, exporting->why) == VM_ACCESS_DENIED)
        return false;
    vhd_posix_opener_init(&opener, 0);
    // A snapshot's files have other times than those that its VHD files record.
    int result = vhd_chain_open(
        &opener.opener, path, disk_is_image(path) ? vhd_format_of_name(path) : VHD_FORMAT_RAW,
        exporting->snapshot != NULL ? VHD_CHAIN_SAME_UUID : 0, &exporting->images[index], &problem);
    if (result < 0) {
        text_fail(exporting->why, result == -EBUSY ? CODE_FILE_IN_USE : CODE_IMAGE, "%s: %s", path,
                  problem.length > 0 ? problem.bytes : vhd_opener_error_text(result));
        return false;
    }
    vhd_image_information(exporting->images[index], &information);
    if (information.sector_bytes != SECTOR_BYTES)
        text_fail(exporting->why, CODE_IMAGE, "%s has %u-byte sectors, which a VMDK cannot have",
                  path, information.sector_bytes);
    return information.sector_bytes == SECTOR_BYTES;
}

// --- what an OVA lacks ---------------------------------------------------------------------------

// `handled` is a pattern for MEMBER=VALUE. All else is listed, also a setting that is added later.
static void add_other_members(struct paths *all, struct json_object *object, const char *handled,
                              const char *nic)
{
    json_object_object_foreach(object, member, value)
    {
        TEXT(setting, 200);
        TEXT(phrase, 200);
        text_add(&setting, "%s=%s", member, json_object_get_string(value));
        text_add(&phrase, "the setting %s%s%s", member, *nic != '\0' ? " of the NIC " : "", nic);
        if (fnmatch(handled, setting.bytes, FNM_EXTMATCH) != 0)
            paths_add(all, phrase.bytes);
    }
}

static void add_other_settings(struct paths *all, const struct vm *vm)
{
    static const char handled[] =
        // In the descriptor:
        "@(@(memory_bytes|memory_added_bytes|vcpus|sockets|cores|disks|disk_bus|cards|uuid|clock|"
        "hyperv|uefi|tpm|"
        // Put into words by add_omissions:
        "kernel|initrd|command_line|firmware|*cdrom|passthrough|threads|vsock|"
        "memory_reserved_bytes|memory_limit_bytes|memory_shares|"
        // The board, of which the other side has its own, and a default:
        "version|hardware|engine|machine_type|display|disk_slots|former_*)=*|on_disk_loss=pause)";
    CLEANUP_JSON struct json_object *description = vm_describe(vm);
    add_other_members(all, description, handled, "");
    for (unsigned i = 0; i < json_count(description, "cards"); i++) {
        struct json_object *nic = json_element(description, "cards", i);
        add_other_members(all, nic, "@(tap|bridge|vlan|mac|model|link|slot)=*",
                          json_text(nic, "mac"));
    }
}

static void add_omissions(struct paths *all, const struct exporting *exporting)
{
    const struct vm *vm = exporting->vm;
    const struct machine_options *machine = &vm->machine;
    const struct hardware *hardware = &machine->hardware;
    bool has_memory = exporting->snapshot != NULL
                          ? snapshot_has(vm, exporting->snapshot, SNAPSHOT_STATE)
                          : vm_is_saved(vm);
    const struct {
        bool applies;
        const char *phrase;
    } omissions[] = {
        {machine->boot.kernel != NULL,
         "the kernel and initrd: the guest needs a boot loader on its disk"},
        {machine->boot.firmware != NULL, "the firmware file"},
        {has_memory, "the saved memory: the guest boots as after a power failure"},
        {hardware->uefi != HARDWARE_UEFI_OFF,
         "UEFI variables: the firmware starts EFI/BOOT/BOOTX64.EFI"},
        {hardware->has_tpm != 0, "the contents of the TPM: the guest cannot unseal its disk keys"},
        {machine->cdroms[0].file != NULL || machine->cdroms[1].file != NULL, "CD images"},
        {hardware->passed_count > 0, "pass-through devices"},
        {topology_of(hardware, machine->vcpu_count).threads > 1, "threads, which become cores"},
        {machine->vsock_cid != 0, "the vsock device"},
        {vm->memory.reserved_bytes != 0 || vm->memory.limit_bytes != 0 || vm->memory.shares != 0,
         "the memory reservation, limit and shares"},
    };
    for (size_t i = 0; i < sizeof(omissions) / sizeof(omissions[0]); i++) {
        if (omissions[i].applies)
            paths_add(all, omissions[i].phrase);
    }
    add_other_settings(all, vm);
}

// --- the file ------------------------------------------------------------------------------------

static bool write_to(void *context, int file, struct text *why)
{
    struct exporting *exporting = context;
    CLEANUP_FREE struct vm_notes *notes = memory_new(sizeof(*notes));
    return vm_notes_read(exporting->vm, notes, why) &&
           ova_write(file, exporting->vm, notes->text, exporting->images, why);
}

static bool export_described(const struct vm *vm, const struct export_wish *wish,
                             struct paths *omissions, struct text *why)
{
    struct exporting exporting = {.vm = vm, .snapshot = wish->snapshot, .why = why};
    bool is_done = true;
    for (unsigned i = 0; i < vm->disk_count && is_done; i++)
        is_done = open_disk(&exporting, i);
    is_done = is_done && new_file_write(wish->path, write_to, &exporting, why);
    for (unsigned i = 0; i < vm->disk_count; i++)
        vhd_image_close(exporting.images[i]);
    if (is_done)
        add_omissions(omissions, &exporting);
    return is_done;
}

static bool export_snapshot(const struct vm *vm, const struct export_wish *wish,
                            struct paths *omissions, struct text *why)
{
    CLEANUP_FREE struct vm *described = memory_new(sizeof(*described));
    if (!snapshot_load(described, vm, wish->snapshot, why)) {
        text_set_code(why, CODE_SNAPSHOT);
        return false;
    }
    bool is_done = export_described(described, wish, omissions, why);
    vm_unload(described);
    return is_done;
}

// The lock keeps the VM from starting meanwhile. A saved one must keep the claims on its disks.
bool export_ova(struct vm *vm, const struct export_wish *wish, struct paths *omissions,
                struct text *why)
{
    if (wish->snapshot != NULL)
        return export_snapshot(vm, wish, omissions, why);
    if (vm_take_even_template(vm, why) && (vm_is_saved(vm) || disk_exports_prove_idle(vm, why)))
        return export_described(vm, wish, omissions, why);
    if (why->code == CODE_VM_RUNNING)
        text_add(why, "; stop it, or use --snapshot");
    return false;
}
