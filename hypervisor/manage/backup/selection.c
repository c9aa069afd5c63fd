// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/backup/selection.h"

#include <errno.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/backup/library.h"
#include "hypervisor/manage/host/cpu_baseline.h"
#include "hypervisor/store/store.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/catalog/vm_names.h"
#include "hypervisor/vm/vm_glance.h"

enum { PROBLEM_BYTES = PATH_MAX + 256 };

void selection_release(struct candidates *all)
{
    for (size_t i = 0; i < all->count; i++) {
        free(all->each[i].directory);
        free(all->each[i].problem);
    }
    free(all->each);
    *all = (struct candidates){.count = 0};
}

static bool add_found(struct candidates *all, const struct vm *vm, struct text *why)
{
    struct candidate found = {.directory = NULL};
    TEXT(problem, PROBLEM_BYTES);
    if (!vm_id_read(vm, &found.id, why))
        return false;
    layout_string_set(&found.directory, vm->directory);
    if (!vm_labels_read(vm, &found.labels, &problem))
        layout_string_set(&found.problem, problem.bytes);
    all->each = memory_resize(all->each, all->count + 1, sizeof(*all->each));
    all->each[all->count++] = found;
    return true;
}

bool selection_add(struct candidates *all, const char *directory, struct text *why)
{
    struct vm vm;
    return vm_find(&vm, directory, why) && add_found(all, &vm, why);
}

static bool add_at_a_glance(struct candidates *all, struct vm_glance *glance, const char *directory,
                            struct text *why)
{
    struct vm vm;
    TEXT(ignored, 1); // a VM whose description cannot be read is still a candidate
    if (!vm_glance_load(glance, &vm, directory, &ignored))
        return selection_add(all, directory, why);
    bool is_added = add_found(all, &vm, why);
    vm_unload(&vm);
    return is_added;
}

bool selection_survey(struct candidates *all, struct text *why)
{
    CLEANUP_PATHS struct paths directories = {.count = 0};
    struct vm_glance glance = {.reach = VM_GLANCE_NO_FILES};
    bool is_whole = vm_names_list(NULL, &directories, why);
    for (size_t i = 0; is_whole && i < directories.count; i++) {
        TEXT(problem, PROBLEM_BYTES);
        is_whole = add_at_a_glance(all, &glance, directories.each[i], &problem) ||
                   (access(directories.each[i], F_OK) != 0 && errno == ENOENT);
        if (!is_whole)
            text_fail(why, problem.code, "%s", problem.bytes);
    }
    vm_glance_end(&glance);
    return is_whole;
}

struct candidate *selection_find(const struct candidates *all, const char *id)
{
    for (size_t i = 0; i < all->count; i++) {
        if (strcmp(all->each[i].id.text, id) == 0)
            return &all->each[i];
    }
    return NULL;
}

bool selection_locate(struct candidate *vm, struct text *why)
{
    char directory[PATH_MAX];
    TEXT(problem, PROBLEM_BYTES);
    if (!vm_id_find(vm->id.text, vm->directory, directory, &problem)) {
        text_fail(why, problem.code, "%s",
                  problem.code == CODE_NO_VM ? "the VM was deleted during the run" : problem.bytes);
        return false;
    }
    vm_id_remember(vm->id.text, directory);
    layout_string_set(&vm->directory, directory);
    return true;
}

// --- what release 0.3.0 has recorded -------------------------------------------------------------

// On another volume it has been moved there, or its volume has another mount point, or it is a
// copy.
bool selection_is_meant(const struct candidate *vm, const char *directory)
{
    char mount[PATH_MAX];
    STORE(store);
    STORE_FACTS(facts);
    TEXT(ignored, 1); // the volumes are listed even so
    if (cpu_volume_of(vm->directory, mount) && path_is_within(directory, mount))
        return true;
    store_open(&store, &ignored);
    const struct store_volume *volume = store_find_volume(&store, mount);
    return volume != NULL && store_ask(volume, &facts) && !facts.is_copy;
}

static const struct candidate *find_meant(const struct candidates *all, const struct job_vm *entry)
{
    for (size_t i = 0; i < all->count; i++) {
        if (strcmp(all->each[i].id.first, entry->identity) == 0 &&
            selection_is_meant(&all->each[i], entry->directory))
            return &all->each[i];
    }
    return NULL;
}

void selection_describe(const struct candidate *vm, struct job_vm *entry)
{
    text_copy(entry->id, sizeof(entry->id), vm->id.text);
    text_copy(entry->identity, sizeof(entry->identity), vm->id.first);
    layout_string_set(&entry->directory, vm->directory);
}

bool selection_settle(const struct layout_list *vms, const struct candidates *all)
{
    bool has_changed = false;
    for (size_t i = 0; i < vms->count; i++) {
        struct job_vm *entry = job_vm_at(vms, i);
        const struct candidate *vm =
            entry->id[0] != '\0' ? selection_find(all, entry->id) : find_meant(all, entry);
        if (vm == NULL || (entry->id[0] != '\0' && strcmp(entry->directory, vm->directory) == 0))
            continue;
        selection_describe(vm, entry);
        has_changed = true;
    }
    return has_changed;
}

// --- choosing ------------------------------------------------------------------------------------

bool selection_needs_labels(const struct job_settings *settings)
{
    return settings->tags.count + settings->folders.count > 0;
}

bool selection_includes(const struct job_settings *settings, const struct candidate *vm)
{
    if (library_is_stand_in(vm->directory, NULL))
        return settings->has_library;
    if (job_vm_find(&settings->excluded_vms, vm->id.text) != NULL)
        return false;
    bool is_included = settings->all || job_vm_find(&settings->vms, vm->id.text) != NULL;
    for (unsigned i = 0; !is_included && i < vm->labels.tag_count; i++)
        is_included = paths_have(&settings->tags, vm->labels.tags[i]);
    return is_included || paths_find_holder(&settings->folders, vm->labels.folder) != NULL;
}

bool selection_add_named(struct candidates *vms, const char *name, struct text *why)
{
    char directory[PATH_MAX];
    return vm_name_resolve(name, NULL, directory, why) && selection_add(vms, directory, why);
}
