// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/tool/export/export_run.h"

#include <errno.h>
#include <fnmatch.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "hypervisor/storage/disk_capacity.h"
#include "hypervisor/storage/export/ova_writer.h"
#include "hypervisor/storage/import/readers/source_vm.h"
#include "hypervisor/tool/tool.h"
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
    const char *path;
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
static void add_other_members(struct json_object *all, struct json_object *object,
                              const char *handled, const char *nic)
{
    json_object_object_foreach(object, member, value)
    {
        TEXT(setting, 200);
        TEXT(phrase, 200);
        text_add(&setting, "%s=%s", member, json_object_get_string(value));
        text_add(&phrase, "the setting %s%s%s", member, *nic != '\0' ? " of the NIC " : "", nic);
        if (fnmatch(handled, setting.bytes, FNM_EXTMATCH) != 0)
            json_append_text(all, phrase.bytes);
    }
}

static void add_other_settings(struct json_object *all, const struct vm *vm)
{
    static const char handled[] =
        // In the descriptor:
        "@(@(memory_bytes|memory_added_bytes|vcpus|sockets|cores|disks|disk_bus|cards|uuid|clock|"
        "hyperv|uefi|tpm|"
        // Put into words by show_omissions:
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

static void show_omissions(const struct exporting *exporting)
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
    struct json_object *all = json_object_new_array();
    for (size_t i = 0; i < sizeof(omissions) / sizeof(omissions[0]); i++) {
        if (omissions[i].applies)
            json_append_text(all, omissions[i].phrase);
    }
    add_other_settings(all, vm);
    bool is_kept = tool_outcome_add("not_carried_over", json_object_get(all));
    for (size_t i = 0; i < json_length(all) && !is_kept; i++)
        tool_say("Not carried over: %s", json_object_get_string(json_at(all, i)));
    json_object_put(all);
}

// --- the file ------------------------------------------------------------------------------------

static bool refuse_output(const struct exporting *exporting, int error)
{
    if (error == EEXIST)
        text_fail(exporting->why, CODE_EXISTS,
                  "%s already exists; remove it, or choose another name", exporting->path);
    else
        text_fail(exporting->why, code_of_errno(error), "%s: %s", exporting->path,
                  path_beneath_error_text(-error));
    return false;
}

static bool write_file(const struct exporting *exporting)
{
    static struct vm_notes notes;
    struct new_file file;
    struct stat found;
    if (lstat(exporting->path, &found) == 0) // not only after hours of copying
        return refuse_output(exporting, EEXIST);
    if (!vm_notes_read(exporting->vm, &notes, exporting->why))
        return false;
    bool is_written =
        (new_file_open(&file, exporting->path) || refuse_output(exporting, errno)) &&
        ova_write(file.descriptor, exporting->vm, notes.text, exporting->images, exporting->why) &&
        (new_file_publish(&file, false) || refuse_output(exporting, errno));
    new_file_close(&file);
    return is_written;
}

static int export_described(const struct vm *vm, const char *snapshot, const char *path)
{
    TEXT(why, WHY_BYTES);
    struct exporting exporting = {.vm = vm, .snapshot = snapshot, .path = path, .why = &why};
    bool is_done = true;
    for (unsigned i = 0; i < vm->disk_count && is_done; i++)
        is_done = open_disk(&exporting, i);
    is_done = is_done && write_file(&exporting);
    for (unsigned i = 0; i < vm->disk_count; i++)
        vhd_image_close(exporting.images[i]);
    if (!is_done)
        return tool_fail_why(CODE_FAILED, &why);
    show_omissions(&exporting);
    tool_say("Exported VM %s to %s.", vm->name, path);
    return TOOL_EXIT_OK;
}

// The lock keeps the VM from starting meanwhile. A saved one must keep the claims on its disks.
static int export_vm(struct vm *vm, const struct tool_options *options)
{
    static struct vm described;
    const char *snapshot = cli_value(options->call, "snapshot");
    TEXT(why, WHY_BYTES);
    if (strcmp(options->second, "-") == 0)
        return tool_refuse("an OVA cannot be written to standard output; name a file");
    // Other programs go by the ending, and would take the archive for a descriptor or a disk.
    if (source_has_ending(options->second, ".ovf") ||
        vhd_content_of_name(options->second) != VHD_CONTENT_RAW)
        return tool_refuse("%s: the file is an OVA archive, so end its name with .ova",
                           options->second);
    if (snapshot == NULL && vm_take_even_template(vm, &why) &&
        (vm_is_saved(vm) || disk_exports_prove_idle(vm, &why)))
        return export_described(vm, NULL, options->second);
    if (snapshot == NULL)
        return tool_fail(code_or(&why, CODE_FAILED), "%s%s", why.bytes,
                         why.code == CODE_VM_RUNNING ? "; stop it, or use --snapshot" : "");
    if (!snapshot_load(&described, vm, snapshot, &why))
        return tool_fail_why(CODE_SNAPSHOT, &why);
    int status = export_described(&described, snapshot, options->second);
    vm_unload(&described);
    return status;
}

int export_run(const struct cli_call *call)
{
    return tool_on_vm(call, export_vm);
}
