// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/moving/saved_state.h"

#include <string.h>

#include "base/host/paths.h"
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
    TEXT(ignored, 1); // a restore says why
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

// The disk that the state has at `index`. False if it has no offer of one there.
static bool name_offered(const struct vm *vm, const struct manifest *manifest, size_t index,
                         struct text *file)
{
    const char *name = json_object_get_string(json_element(manifest->description, "disks", index));
    if (name == NULL || manifest->generations[index] == 0)
        return false;
    text_add(file, "%s%s%s", *name == '/' ? "" : vm->directory, *name == '/' ? "" : "/", name);
    return true;
}

bool saved_state_needs(const struct vm *vm, const char *file, uint64_t generation)
{
    struct manifest manifest = {0};
    bool is_read = read_manifest(vm, &manifest), needs = !is_read && vm_is_saved(vm);
    for (size_t i = 0; is_read && !needs && i < MACHINE_DISKS_MAX; i++) {
        TEXT(offered, 2 * PATH_MAX);
        needs = manifest.generations[i] == generation && name_offered(vm, &manifest, i, &offered) &&
                path_is_same_file(offered.bytes, file);
    }
    manifest_deinit(&manifest);
    return needs;
}

static void release(const struct vm *vm, const char *file, uint64_t generation)
{
    static struct vm owner; // shares the VM's strings, and is not unloaded
    TEXT(ignored, 1);       // a claim that stays is reported by the disk's next user
    if (has_disk(vm, file) || disk_exports_find_claim(file) != generation)
        return;
    owner = *vm;
    owner.disks[0] = file;
    owner.disk_count = 1;
    disk_exports_prove_idle(&owner, &ignored);
    owner.disks[0] = NULL;
}

void saved_state_release_detached(struct vm *vm)
{
    struct manifest manifest = {0};
    bool is_read = read_manifest(vm, &manifest);
    for (size_t i = 0; is_read && i < MACHINE_DISKS_MAX; i++) {
        TEXT(file, 2 * PATH_MAX);
        if (name_offered(vm, &manifest, i, &file))
            release(vm, file.bytes, manifest.generations[i]);
    }
    manifest_deinit(&manifest);
}
