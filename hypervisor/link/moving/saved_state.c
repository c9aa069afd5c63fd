// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/moving/saved_state.h"

#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "hypervisor/link/moving/manifest.h"
#include "hypervisor/link/moving/state_file.h"
#include "hypervisor/vm/disk_exports.h"

// A state that cannot be read is left for restore to report.
static bool read_manifest(const struct vm *vm, struct manifest *manifest)
{
    char path[VM_PATH_BYTES];
    struct section_stream from;
    struct state_places places;
    TEXT(ignored, 1);
    vm_path(vm, VM_STATE, path);
    bool is_read =
        state_file_open(&from, path, &ignored) && state_file_get_head(&from, manifest, &places);
    section_stream_close(&from);
    return is_read;
}

bool saved_state_fits(const struct vm *vm, struct text *why)
{
    struct manifest manifest = {0};
    bool fits = !read_manifest(vm, &manifest) || manifest_fits(&manifest, vm, why);
    manifest_deinit(&manifest);
    return fits;
}

static bool has_disk(const struct vm *vm, const char *file)
{
    for (unsigned i = 0; i < vm->disk_count; i++) {
        if (strcmp(vm->disks[i], file) == 0)
            return true;
    }
    return false;
}

static void release(const struct vm *vm, const char *name, uint64_t generation)
{
    static struct vm owner; // shares the VM's strings, and is not unloaded
    TEXT(file, 2 * PATH_MAX);
    TEXT(ignored, 1);
    text_add(&file, "%s%s%s", *name == '/' ? "" : vm->directory, *name == '/' ? "" : "/", name);
    if (has_disk(vm, file.bytes) || disk_exports_find_claim(file.bytes) != generation)
        return;
    owner = *vm;
    owner.disks[0] = file.bytes;
    owner.disk_count = 1;
    disk_exports_prove_idle(&owner, &ignored);
    owner.disks[0] = NULL;
}

void saved_state_release_detached(struct vm *vm)
{
    struct manifest manifest = {0};
    struct json_object *disks =
        read_manifest(vm, &manifest) ? json_object_object_get(manifest.description, "disks") : NULL;
    size_t count = json_length(disks);
    for (size_t i = 0; i < count && i < MACHINE_DISKS_MAX; i++) {
        const char *name = json_object_get_string(json_object_array_get_idx(disks, i));
        if (name != NULL && manifest.generations[i] != 0)
            release(vm, name, manifest.generations[i]);
    }
    manifest_deinit(&manifest);
}
