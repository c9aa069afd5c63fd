// SPDX-License-Identifier: Apache-2.0
// A VM of a datastore as the source of an import.
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/text.h"
#include "hypervisor/storage/disk_survey.h"
#include "hypervisor/storage/import/readers/source_vm.h"
#include "hypervisor/storage/newer_state.h"
#include "hypervisor/storage/notes.h"
#include "hypervisor/storage/vmdk/keys.h"
#include "hypervisor/storage/vmfs/chain.h"
#include "hypervisor/storage/vmfs/disk.h"
#include "hypervisor/tool/import/import_run.h"
#include "hypervisor/tool/import/import_vmfs.h"
#include "hypervisor/tool/tool.h"

struct vm_source {
    struct datastore *datastore;
    char vmx[VMFS_PATH_BYTES];
};

static bool open_chain(void *context, const char *reference, bool skips_top,
                       struct vmdk_chain *chain, struct text *why)
{
    struct vm_source *source = context;
    return vmfs_chain_open(chain, &source->datastore->vmfs, source->vmx, reference, skips_top, why);
}

// A VM that runs has locked its description, or since ESXi 5 a file beside it.
static bool verify_stopped(void *context, struct text *why)
{
    struct vm_source *source = context;
    TEXT(path, VMFS_PATH_BYTES + 8);
    text_add(&path, "%s.lck", source->vmx);
    CLEANUP_VMFS_FILE struct vmfs_file *lock = vmfs_file_open(&source->datastore->vmfs, path.bytes);
    CLEANUP_VMFS_FILE struct vmfs_file *vmx = vmfs_file_open(&source->datastore->vmfs, source->vmx);
    if (vmx == NULL)
        text_fail(why, CODE_SOURCE, "%s", source->datastore->vmfs.error);
    else if (vmx->has_writer || (lock != NULL && lock->has_writer))
        text_fail(why, CODE_FILE_IN_USE,
                  "the VM still runs on VMware, because a host has locked %s; shut it down",
                  vmx->has_writer ? source->vmx : path.bytes);
    else
        return true;
    return false;
}

static bool survey(void *context, const char *reference, const struct disk_import *import,
                   struct disk_imported *found)
{
    CLEANUP_VMDK_CHAIN struct vmdk_chain chain = {0};
    if (!open_chain(context, reference, false, &chain, import->why))
        return false;
    if (vmdk_chain_is_readable(&chain))
        return vmdk_chain_load(&chain, 0, chain.count, import->why) &&
               disk_survey_chain(import, &chain, found, import->why);
    text_add(import->notes,
             NOTE_WARNING "%s is compressed, and is checked only when it is copied.\n", reference);
    return true;
}

// The files with a disk's data are too large to be loaded.
static bool may_be_descriptor(struct vmfs *vmfs, const char *path)
{
    CLEANUP_VMFS_FILE struct vmfs_file *file = vmfs_file_open(vmfs, path);
    return file == NULL || file->bytes <= VMFS_MIB;
}

// As newer_state_of_vmdk.
static struct newer_state find_newer_state(struct vmfs *vmfs, const struct vmfs_disk_file *top)
{
    struct newer_state newer = {.is_orphan = true};
    CLEANUP_FREE struct vmfs_entry *entries = NULL;
    const char *name = basename(top->path);
    char folder[VMFS_PATH_BYTES];
    size_t count = 0, bytes;
    text_copy(folder, (size_t)(name - top->path) + (name == top->path), top->path);
    CLEANUP_VMFS_FILE struct vmfs_file *directory = vmfs_file_open(vmfs, folder);
    if (directory == NULL || !vmfs_directory_list(directory, &entries, &count))
        return (struct newer_state){.unread = "the disk's folder"};
    for (size_t i = 0; i < count && newer.is_orphan; i++) {
        TEXT(path, 2 * VMFS_PATH_BYTES);
        if (!source_has_ending(entries[i].name, ".vmdk") || strcmp(entries[i].name, name) == 0)
            continue;
        text_add(&path, "%.*s%s", (int)(name - top->path), top->path, entries[i].name);
        CLEANUP_FREE char *text = vmfs_file_load(vmfs, path.bytes, &bytes);
        if (text == NULL && may_be_descriptor(vmfs, path.bytes))
            text_copy(newer.unread, sizeof(newer.unread), entries[i].name);
        if (text == NULL || !newer_state_names_parent(text, name))
            continue;
        text_copy(newer.name, sizeof(newer.name), entries[i].name);
        newer.is_orphan = vmdk_keys_id(text, "parentCID") != top->content_id;
    }
    return newer;
}

static struct newer_state find_newer_state_of(void *context, const char *reference)
{
    struct vm_source *source = context;
    struct vmfs *vmfs = &source->datastore->vmfs;
    struct vmfs_disk disk;
    struct newer_state newer = {.unread = "the disk's descriptor"};
    if (vmfs_disk_list(&disk, vmfs, source->vmx, reference))
        newer = find_newer_state(vmfs, disk.files);
    vmfs_disk_close(&disk);
    return newer;
}

static bool inspect(void *context, const char *reference, const struct disk_import *import,
                    struct disk_imported *found)
{
    struct vm_source *source = context;
    struct vmfs *vmfs = &source->datastore->vmfs;
    struct vmfs_disk disk;
    bool is_open = vmfs_disk_open(&disk, vmfs, source->vmx, reference);
    found->bytes = disk.bytes;
    found->image_count = disk.image_count;
    // ESXi can write to a datastore that shows no heartbeat.
    bool is_in_use = is_open && disk.has_writer && !import->accepts_stale &&
                     !source->datastore->are_hosts_fenced;
    if (!is_open)
        text_fail(import->why, CODE_SOURCE, "%s", vmfs->error);
    else if (is_in_use)
        text_fail(import->why, CODE_FILE_IN_USE,
                  "%s is locked for writing by an ESXi host; shut its VM down, or give "
                  "--hosts-fenced if that host has crashed and is off",
                  disk.files[0].path);
    else if (disk.is_locked)
        text_add(import->notes,
                 NOTE_WARNING
                 "%s was in use when its host stopped, so it is at best as after a "
                 "power failure: its newest blocks may be missing even if they were flushed.\n",
                 disk.files[0].path);
    bool is_valid = is_open && !is_in_use &&
                    newer_state_check(find_newer_state(vmfs, disk.files), disk.files[0].path,
                                      import->accepts_stale, import->notes, import->why) &&
                    survey(context, reference, import, found);
    if (disk.image_count > 1) // the chain is copied before it is merged
        found->space_bytes_max += disk.data_bytes;
    vmfs_disk_close(&disk);
    return is_valid;
}

static bool fetch_file(struct datastore *datastore, const struct vmfs_disk_file *file,
                       const char *folder)
{
    TEXT(path, 3 * PATH_MAX);
    text_add(&path, "%s/%s", folder, file->name);
    CLEANUP_CLOSE int copy = path_named_open(path.bytes, O_WRONLY | O_CREAT | O_EXCL, 0600);
    if (copy < 0)
        return vmfs_fail(&datastore->vmfs, "%s: %s", path.bytes, path_beneath_error_text(copy));
    if (file->descriptor == NULL && !datastore_copy(datastore, file->path, copy))
        return false;
    // A write error may show only here.
    if ((file->descriptor != NULL && dprintf(copy, "%s", file->descriptor) < 0) || fsync(copy) != 0)
        return vmfs_fail(&datastore->vmfs, "%s: cannot write the copy: %s", file->path,
                         strerror(errno));
    return true;
}

static bool fetch(void *context, const char *reference, const char *folder, char name[NAME_MAX + 1],
                  struct text *why)
{
    struct vm_source *source = context;
    struct vmfs *vmfs = &source->datastore->vmfs;
    struct vmfs_disk disk;
    bool is_fetched = vmfs_disk_open(&disk, vmfs, source->vmx, reference);
    for (size_t i = 0; i < disk.file_count && is_fetched; i++)
        is_fetched = fetch_file(source->datastore, &disk.files[i], folder);
    if (is_fetched)
        text_copy(name, NAME_MAX + 1, disk.files[0].name);
    else
        text_fail(why, CODE_SOURCE, "%s", vmfs->error);
    vmfs_disk_close(&disk);
    return is_fetched;
}

int datastore_import_vm(struct datastore *datastore, const struct cli_call *call)
{
    struct vm_source source = {.datastore = datastore};
    struct import_store store = {.context = &source,
                                 .inspect = inspect,
                                 .fetch = fetch,
                                 .open_chain = open_chain,
                                 .verify_stopped = verify_stopped,
                                 .find_newer_state = find_newer_state_of};
    TEXT(label, 2 * VMFS_PATH_BYTES);
    if (!datastore_find_vm(datastore, call->operands[1], source.vmx))
        return datastore_fail(datastore);
    CLEANUP_FREE char *vmx = vmfs_file_load(&datastore->vmfs, source.vmx, &store.vmx_bytes);
    if (vmx == NULL)
        return datastore_fail(datastore);
    text_add(&label, "/vmfs/volumes/%s/%s", datastore->vmfs.uuid, source.vmx);
    store.label = label.bytes;
    store.vmx = vmx;
    return import_run(call, &store);
}
