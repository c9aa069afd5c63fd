// SPDX-License-Identifier: Apache-2.0
// Everything is written below the hidden directory of machine_directory_make, which gets the VM's
// name last. So an import that fails or is killed leaves no VM.
#include "hypervisor/operations/import/import.h"

#include <ctype.h>
#include <errno.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/cluster/starter.h"
#include "hypervisor/operations/import/import_plan.h"
#include "hypervisor/operations/import/import_warm.h"
#include "hypervisor/storage/import/import_drivers.h"
#include "hypervisor/storage/import/readers/charset.h"
#include "hypervisor/storage/import/source_chain.h"
#include "hypervisor/storage/notes.h"
#include "hypervisor/vm/catalog/vm_names.h"
#include "hypervisor/vm/files/vm_notes.h"
#include "hypervisor/vm/job/remains.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/vm_drives.h"

#define STAGING ".import"

enum { WHY_BYTES = 4 * PATH_MAX, NOTES_BYTES = 16 << 10, NAME_BYTES = 81 };

// --- the source and the target -------------------------------------------------------------------

static bool open_source(struct import_plan *plan, struct text *why)
{
    const struct import_wish *wish = plan->wish;
    const struct create_wish *create = &wish->create;
    struct source *source = plan->source;
    bool is_open =
        create->allowed == NULL || source_folder_set(&source->opener.allowed, create->allowed, why);
    source->stage = wish->stage;
    source->accepts_stale = create->accepts_stale;
    source->member_name = wish->takes_all ? NULL : wish->member;
    source->member_number = wish->takes_all ? plan->batch->member + 1 : 0;
    if (wish->store != NULL) {
        is_open = is_open && source_open_store(source, wish->store, why);
    } else if (wish->description != NULL) {
        is_open = is_open && source_open(source, wish->description, why);
    } else {
        for (unsigned i = 0; i < create->disk_count && is_open; i++)
            is_open = source_add_plain_disk(source, create->disks[i], create->format, why);
    }
    if (wish->takes_all && source->member_count > 0)
        plan->batch->count = source->member_count;
    return is_open;
}

// The source's name must not choose a directory, and should need no quotes in a shell.
static void derive_name(const char *original, char name[NAME_BYTES])
{
    size_t length = 0;
    for (const char *at = original; *at != '\0' && length + 1 < NAME_BYTES; at++) {
        bool is_letter = isalnum((unsigned char)*at) || (unsigned char)*at >= 0x80;
        if (is_letter || (length > 0 && strchr("._", *at) != NULL))
            name[length++] = *at;
        else if (length > 0 && name[length - 1] != '-')
            name[length++] = '-';
    }
    while (length > 0 && (name[length - 1] == '-' || !charset_is_utf8(name, length)))
        length--;
    name[length] = '\0';
    if (length == 0)
        text_copy(name, NAME_BYTES, "imported");
}

static bool has_parent(const char *directory)
{
    char name[NAME_MAX + 1];
    CLEANUP_CLOSE int parent = path_named_parent(directory, name);
    return parent != -ENOENT;
}

static bool has_volume(void)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    mount_type_list_volumes(&volumes);
    return volumes.count > 0;
}

// Also if an earlier VM of a dry run would have got it.
static bool is_taken(struct import_batch *batch, const char *directory)
{
    struct stat found;
    for (size_t i = 0; i < batch->targets.count; i++) {
        if (strcmp(batch->targets.each[i], directory) == 0)
            return true;
    }
    paths_add(&batch->targets, directory);
    return lstat(directory, &found) == 0;
}

// A dry run needs no volume, and does not create the folder of its VMs.
static void choose_target(struct import_plan *plan)
{
    char derived[NAME_BYTES], clean[PATH_MAX], *directory = plan->directory;
    const char *name = plan->wish->name;
    TEXT(inside, PATH_MAX);
    TEXT(why, WHY_BYTES);
    derive_name(plan->source->vm.name, derived);
    if (name != NULL && plan->wish->takes_all) {
        text_add(&inside, "%s/%s", name, derived);
        name = inside.bytes;
    }
    if (name == NULL)
        name = plan->wish->keeps_name ? plan->source->vm.name : derived;
    bool is_found = (plan->wish->is_dry_run ? vm_name_foresee : vm_name_resolve)(
        name, plan->source->path, directory, &why);
    plan->has_target = is_found;
    if (!is_found)
        text_copy(directory, PATH_MAX, name);
    for (size_t end = strlen(directory); end > 1 && directory[end - 1] == '/';)
        directory[--end] = '\0';
    text_copy(plan->name, sizeof(plan->name), basename(directory));
    text_copy(clean, sizeof(clean), directory);
    charset_clean(clean, sizeof(clean), "");
    if (plan->wish->is_for_libvirt && strcmp(clean, directory) != 0)
        import_plan_add_problem(
            plan, "%s: a path for libvirt must be UTF-8 without control characters", directory);
    if (!is_found && plan->wish->is_dry_run && !has_volume())
        text_add(plan->source->notes, "No lunfs volume is mounted. The import needs one, and this "
                                      "dry run cannot check its space.\n");
    else if (!is_found)
        import_plan_add_problem(plan, "%s (see --name)", why.bytes);
    else if (is_taken(plan->batch, directory))
        import_plan_add_problem(plan, "%s already exists; choose another name with --name",
                                directory);
    else if (strchr(name, '/') != NULL && !has_parent(directory))
        import_plan_add_problem(plan, "%s: its parent directory does not exist", directory);
}

// --- the plan ------------------------------------------------------------------------------------

// Tells the lines that are new. Copying repeats what the inspection of a disk has noted.
static void tell_notes(struct import_plan *plan)
{
    const struct text *notes = plan->source->notes;
    for (const char *line = notes->bytes + plan->said_bytes, *end;
         (end = strchr(line, '\n')) != NULL; line = end + 1) {
        if (memmem(notes->bytes, (size_t)(line - notes->bytes), line, (size_t)(end - line)) == NULL)
            remark_note(plan->remarks, "%.*s", (int)(end - line), line);
    }
    plan->said_bytes = notes->length;
}

static void show_plan(struct import_plan *plan)
{
    plan->wish->show(plan->wish->context, plan);
    tell_notes(plan);
}

// All problems but the last get `earlier_code`.
static bool check_no_problem(const struct import_plan *plan, int earlier_code, struct text *why)
{
    const struct paths *problems = &plan->problems;
    for (size_t i = 0; i + 1 < problems->count; i++)
        remark_cause(plan->remarks, earlier_code, "%s", problems->each[i]);
    if (problems->count > 0)
        text_fail(why, plan->problem_code ?: CODE_IMPORT, "%s",
                  problems->each[problems->count - 1]);
    return problems->count == 0;
}

// For a packed source, whose files only the unfinished VM has room for.
static bool finish_plan(struct import_plan *plan, const char *staging, struct text *why)
{
    import_plan_finish(plan, staging);
    show_plan(plan);
    return check_no_problem(plan, CODE_IMPORT, why);
}

// --- copying -------------------------------------------------------------------------------------

static bool make_directory(const char *path, mode_t mode, struct text *why)
{
    int result = path_named_mkdir(path, mode);
    if (result < 0)
        text_fail(why, code_of_errno(result), "%s: %s", path, path_beneath_error_text(result));
    return result == 0;
}

static bool remove_directory(const char *path, struct text *why)
{
    char name[NAME_MAX + 1];
    CLEANUP_CLOSE int parent = path_named_parent(path, name);
    int result = parent < 0 ? parent : path_beneath_remove_tree(parent, name, NULL);
    if (result < 0)
        text_fail(why, code_of_errno(result), "%s: %s", path, path_beneath_error_text(result));
    return result == 0;
}

// libvirt needs absolute paths.
static bool resolve(const char *partial, char real[PATH_MAX], struct text *why)
{
    int result = path_named_resolve(partial, R_OK, real);
    if (result < 0)
        text_fail(why, code_of_errno(result), "%s: %s", partial, path_beneath_error_text(result));
    return result == 0;
}

static bool add_drivers(const struct import_plan *plan, const char *partial, struct text *why)
{
    char real[PATH_MAX];
    TEXT(domain, 2 * PATH_MAX);
    if (!resolve(partial, real, why))
        return false;
    text_add(&domain, "%s/" STAGING "/." IMPORT_DOMAIN, real);
    return import_write_domain(plan, real, domain.bytes, why) &&
           import_drivers_add(domain.bytes, plan->nic_count > 0, why);
}

// The copy can take hours, in which vSphere HA or a person may have started the VM.
static bool verify_still_stopped(const struct source *source, struct text *why)
{
    TEXT(problem, WHY_BYTES);
    if (source->accepts_stale || source_verify_stopped(source, &problem) ||
        problem.code != CODE_FILE_IN_USE)
        return true;
    text_fail(why, problem.code, "the source was started during the copy: %s", problem.bytes);
    return false;
}

static bool copy_disks(struct import_plan *plan, const char *partial, struct text *why)
{
    struct source *source = plan->source;
    CLEANUP_SOURCE_STAMPS struct source_stamps stamps = {0};
    TEXT(staging, 2 * PATH_MAX);
    text_add(&staging, "%s/" STAGING, partial);
    if (!make_directory(staging.bytes, 0700, why) ||
        (!plan->is_finished && !finish_plan(plan, staging.bytes, why)))
        return false;
    bool is_warm = source->stage == SOURCE_STOPPED;
    if (is_warm && !import_warm_supply(plan, partial, why))
        return false;
    source_stamps_take(&stamps, source);
    for (unsigned i = 0; i < source->vm.disk_count; i++) {
        TEXT(problem, WHY_BYTES);
        if (is_warm && source_has_chain(source, i))
            continue;
        if (!source_copy_disk(source, i, staging.bytes, partial, &plan->disks[i].file, &problem)) {
            text_fail(why, problem.code, "disk %s: %s", source->vm.disks[i].label, problem.bytes);
            return false;
        }
    }
    return verify_still_stopped(source, why) && source_stamps_verify(&stamps, source, why) &&
           (!plan->wish->adds_drivers || add_drivers(plan, partial, why)) &&
           remove_directory(staging.bytes, why);
}

static bool supply_disks(void *context, const char *partial, struct vm *vm, struct text *why)
{
    struct import_plan *plan = context;
    if (!copy_disks(plan, partial, why))
        return false;
    for (unsigned i = 0; i < plan->source->vm.disk_count; i++) {
        vm->disks[vm->disk_count++] = plan->disks[i].file.name;
        vm_set_disk_bus(&vm->machine.hardware, i, plan->disks[i].bus);
    }
    vm->machine.hardware.uefi = plan->create.machine.hardware.uefi;
    vm->machine.boot.firmware = plan->create.machine.boot.firmware;
    return true;
}

static bool fill_for_libvirt(void *context, const char *partial, struct text *why)
{
    struct import_plan *plan = context;
    char real[PATH_MAX];
    TEXT(directory, 2 * PATH_MAX);
    TEXT(domain, 2 * PATH_MAX);
    if (!make_directory(partial, 0755, why) || !resolve(partial, real, why) ||
        !copy_disks(plan, partial, why))
        return false;
    text_add(&directory, "%.*s/%s", (int)(strrchr(real, '/') - real), real, plan->name);
    text_add(&domain, "%s/" IMPORT_DOMAIN, partial);
    return import_write_domain(plan, directory.bytes, domain.bytes, why);
}

static void keep_description(const struct import_plan *plan)
{
    struct vm vm;
    CLEANUP_FREE struct vm_notes *notes = memory_new(sizeof(*notes));
    TEXT(why, WHY_BYTES);
    if (plan->source->vm.notes[0] == '\0')
        return;
    bool is_loaded = vm_load(&vm, plan->directory, &why);
    if (!is_loaded || !vm_notes_parse(notes, plan->source->vm.notes, &why) ||
        !vm_notes_write(&vm, notes, &why))
        remark_note(plan->remarks, NOTE_WARNING "the VM's description was not kept: %s", why.bytes);
    if (is_loaded)
        vm_unload(&vm);
}

static bool make_for_libvirt(struct import_plan *plan, struct text *why)
{
    if (!remains_make_directory(plan->directory, fill_for_libvirt, plan, why))
        return false;
    remark_note(plan->remarks,
                "Imported %s in %s. Define it with `virsh define %s/" IMPORT_DOMAIN "`.",
                plan->name, plan->directory, plan->directory);
    return true;
}

static bool make_vm(struct import_plan *plan, struct text *why)
{
    plan->create.supply = supply_disks;
    plan->create.supply_context = plan;
    plan->outcome->is_created =
        create_run(&plan->create, &plan->outcome->created, plan->remarks, why);
    if (!plan->outcome->is_created) {
        text_set_code(why, CODE_FAILED);
        return false;
    }
    keep_description(plan);
    remark_note(plan->remarks, "Imported VM %s in %s.", plan->name, plan->directory);
    if (plan->disks[0].bus == HARDWARE_BUS_AHCI)
        remark_note(plan->remarks,
                    "It boots from an AHCI disk. virtio is faster: once the guest has the drivers, "
                    "switch with `lunvm set %s --disk-bus virtio`.",
                    plan->name);
    return true;
}

// --- all steps -----------------------------------------------------------------------------------

static bool is_running(const char *directory)
{
    struct vm vm;
    struct vm_runner runner;
    TEXT(ignored, 1); // the start then says why
    if (!vm_load(&vm, directory, &ignored))
        return false;
    vm_find_runner(&vm, &runner);
    vm_unload(&vm);
    return runner.is_running && runner.error == 0;
}

static bool start(const struct import_plan *plan, struct text *why)
{
    TEXT(cause, WHY_BYTES);
    if (!starter_run(&(struct start_order){.directory = plan->directory}, NULL, NULL, &cause)) {
        text_fail(why, CODE_FAILED, "%s was imported, but has not started: %s", plan->name,
                  cause.bytes);
        return false;
    }
    remark_note(plan->remarks, "Started %s.", plan->name);
    return true;
}

static bool conclude(const struct import_plan *plan, bool runs_already, struct text *why)
{
    bool is_started = plan->wish->starts && (runs_already || start(plan, why));
    plan->outcome->state = is_started ? IMPORT_STARTED : IMPORT_IMPORTED;
    import_warm_conclude(plan); // after the start, which need not wait for it
    return is_started || !plan->wish->starts;
}

static bool act(struct import_plan *plan, struct text *why)
{
    text_copy(plan->outcome->directory, PATH_MAX, plan->directory);
    if (plan->wish->is_dry_run) {
        plan->outcome->state = IMPORT_READY;
        return true;
    }
    bool is_first_stage = plan->source->stage == SOURCE_RUNNING;
    if (!(is_first_stage               ? import_warm_copy
          : plan->wish->is_for_libvirt ? make_for_libvirt
                                       : make_vm)(plan, why))
        return false;
    tell_notes(plan);
    if (!is_first_stage)
        return conclude(plan, false, why);
    plan->outcome->state = IMPORT_COPIED;
    return true;
}

// Does what the earlier --finish may have been killed before. The plan is not shown, because the VM
// has the settings of that command.
static bool finish_again(const struct import_plan *plan, struct text *why)
{
    text_copy(plan->outcome->directory, PATH_MAX, plan->directory);
    plan->outcome->state = IMPORT_IMPORTED;
    remark_note(plan->remarks,
                "%s is imported already, and its source has not changed since. Its disks and "
                "settings stay as they are.",
                plan->name);
    return plan->wish->is_dry_run ||
           conclude(plan, plan->wish->starts && is_running(plan->directory), why);
}

static bool make_plan(struct import_plan *plan, struct text *why)
{
    TEXT(problem, WHY_BYTES);
    bool is_open = open_source(plan, &problem);
    if (is_open)
        choose_target(plan);
    if (is_open && import_plan_make(plan, &problem))
        return true;
    text_fail(why, is_open ? CODE_USAGE : problem.code, "%s", problem.bytes);
    return false;
}

static bool run(struct import_plan *plan, struct text *why)
{
    if (!make_plan(plan, why))
        return false;
    if (import_warm_is_finished(plan))
        return finish_again(plan, why);
    if (!plan->is_finished && plan->wish->is_dry_run)
        import_plan_rehearse(plan);
    else if (!plan->is_finished && plan->problems.count > 0)
        import_plan_finish(plan, NULL);
    if (plan->is_finished)
        show_plan(plan);
    import_warm_inspect(plan);
    return check_no_problem(plan, plan->problem_code ?: CODE_IMPORT, why) && act(plan, why);
}

bool import_vm(const struct import_wish *wish, struct import_batch *batch,
               struct import_outcome *outcome, const struct remarks *remarks, struct text *why)
{
    CLEANUP_FREE struct import_plan *plan = memory_new(sizeof(*plan));
    TEXT(notes, NOTES_BYTES);
    *plan = (struct import_plan){.wish = wish,
                                 .outcome = outcome,
                                 .remarks = remarks,
                                 .create = wish->create,
                                 .source = source_new(&notes),
                                 .batch = batch};
    plan->create.target = plan->directory;
    plan->create.disk_count = 0; // they are supplied
    bool is_done = run(plan, why);
    source_free(plan->source);
    paths_deinit(&plan->strings);
    paths_deinit(&plan->problems);
    return is_done;
}
