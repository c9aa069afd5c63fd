// SPDX-License-Identifier: Apache-2.0
// Everything is written below the hidden directory of machine_directory_make, which gets the VM's
// name last. So an import that fails or is killed leaves no VM.
#include "hypervisor/tool/import/import_run.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/storage/import/readers/charset.h"
#include "hypervisor/storage/import/source_chain.h"
#include "hypervisor/tool/import/import_command.h"
#include "hypervisor/tool/import/import_drivers.h"
#include "hypervisor/tool/import/import_options.h"
#include "hypervisor/tool/import/import_plan.h"
#include "hypervisor/tool/import/import_warm.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/tool/tool_create.h"
#include "hypervisor/vm/catalog/vm_names.h"
#include "hypervisor/vm/files/vm_notes.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/program.h"
#include "hypervisor/vm/vm_drives.h"

#define STAGING ".import"

enum { WHY_BYTES = 4 * PATH_MAX, NOTES_BYTES = 16 << 10, NAME_BYTES = 81 };

// --- the command line ----------------------------------------------------------------------------

static int check_batch_options(const struct import_plan *plan)
{
    const char *folder = cli_value(plan->options.call, "name");
    struct stat found;
    if (folder != NULL && (stat(folder, &found) != 0 || !S_ISDIR(found.st_mode)))
        return tool_refuse("with --select all, --name is an existing directory for the VMs");
    return TOOL_EXIT_OK;
}

static int open_source(struct import_plan *plan, const struct import_store *store)
{
    const struct tool_options *options = &plan->options;
    const struct cli_call *call = options->call;
    struct source *source = plan->source;
    TEXT(why, WHY_BYTES);
    bool is_open = options->allowed == NULL ||
                   source_folder_set(&source->opener.allowed, options->allowed, &why);
    bool has_vm = false;
    for (int i = 0; i < call->operand_count && options->disk_count == 0 && options->from == NULL;
         i++)
        has_vm = has_vm || import_is_whole_vm(call->operands[i]);
    if (store == NULL && (has_vm || options->disk_count > 0) && call->operand_count > 1)
        return tool_refuse("unexpected '%s': give one VM, and its new name with --name",
                           call->operands[1]);
    if (cli_has(call, "select") && !has_vm)
        return tool_refuse("--select is only for an OVF or OVA file");
    source->stage = cli_has(call, "warm")     ? SOURCE_RUNNING
                    : cli_has(call, "finish") ? SOURCE_STOPPED
                                              : SOURCE_COLD;
    source->accepts_stale = cli_has(call, "allow-stale");
    source->member_name = plan->batch->plans == NULL ? cli_value(call, "select") : NULL;
    source->member_number = plan->batch->plans != NULL ? plan->batch->member + 1 : 0;
    if (store != NULL) {
        is_open = is_open && source_open_store(source, store, &why);
    } else if (has_vm) {
        is_open = is_open && source_open(source, call->operands[0], &why);
    } else {
        for (unsigned i = 0; i < options->disk_count && is_open; i++)
            is_open = source_add_plain_disk(source, options->disks[i], options->from, &why);
        for (int i = 0; i < call->operand_count && options->disk_count == 0 && is_open; i++)
            is_open = source_add_plain_disk(source, call->operands[i], options->from, &why);
    }
    if (plan->batch->plans != NULL && source->member_count > 0)
        plan->batch->count = source->member_count;
    return is_open ? TOOL_EXIT_OK : tool_fail_why(CODE_IMPORT, &why);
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
    struct tool_options *options = &plan->options;
    char derived[NAME_BYTES], clean[PATH_MAX], *directory = options->directories[0];
    const char *name = cli_value(options->call, "name");
    TEXT(inside, PATH_MAX);
    TEXT(why, WHY_BYTES);
    derive_name(plan->source->vm.name, derived);
    if (name != NULL && plan->batch->plans != NULL) {
        text_add(&inside, "%s/%s", name, derived);
        name = inside.bytes;
    }
    // lunvm itself names a VM after its first disk without changing a character.
    if (name == NULL)
        name = options->disk_count > 0              ? options->call->operands[0]
               : import_needs_helper(options->call) ? derived
                                                    : plan->source->vm.name;
    options->disk_count = 0;
    options->target = directory;
    bool is_found = (plan->is_dry_run ? vm_name_foresee : vm_name_resolve)(name, plan->source->path,
                                                                           directory, &why);
    plan->has_target = is_found;
    if (!is_found)
        text_copy(directory, PATH_MAX, name);
    for (size_t end = strlen(directory); end > 1 && directory[end - 1] == '/';)
        directory[--end] = '\0';
    text_copy(plan->name, sizeof(plan->name), basename(directory));
    text_copy(clean, sizeof(clean), directory);
    charset_clean(clean, sizeof(clean), "");
    if (tool_is_given(options, "libvirt") && strcmp(clean, directory) != 0)
        import_plan_add_problem(
            plan, "%s: a path for libvirt must be UTF-8 without control characters", directory);
    if (!is_found && plan->is_dry_run && !has_volume())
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

// Says the lines from `start` on. Copying repeats what the inspection of a disk has noted.
static void say_notes(const struct text *notes, size_t start)
{
    for (const char *line = notes->bytes + start, *end; (end = strchr(line, '\n')) != NULL;
         line = end + 1) {
        if (memmem(notes->bytes, (size_t)(line - notes->bytes), line, (size_t)(end - line)) == NULL)
            tool_say_note(line, (size_t)(end - line));
    }
    fflush(stdout);
}

static void show_plan(struct import_plan *plan)
{
    import_plan_show(plan);
    say_notes(plan->source->notes, 0);
    plan->said_bytes = plan->source->notes->length;
}

// For a packed source, whose files only the unfinished VM has room for.
static bool finish_plan(struct import_plan *plan, const char *staging, struct text *why)
{
    import_plan_finish(plan, staging);
    show_plan(plan);
    for (size_t i = 0; i + 1 < plan->problems.count; i++)
        tool_fail(CODE_IMPORT, "%s", plan->problems.each[i]);
    if (plan->problems.count > 0)
        text_fail(why, plan->problem_code != 0 ? plan->problem_code : CODE_IMPORT, "%s",
                  plan->problems.each[plan->problems.count - 1]);
    return plan->problems.count == 0;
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
           (!plan->adds_drivers || add_drivers(plan, partial, why)) &&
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
    vm->machine.hardware.uefi = plan->options.machine.hardware.uefi;
    vm->machine.boot.firmware = plan->options.machine.boot.firmware;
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
    static struct vm vm;
    static struct vm_notes notes;
    TEXT(why, WHY_BYTES);
    if (plan->source->vm.notes[0] == '\0' || !vm_load(&vm, plan->options.target, &why))
        return;
    if (!vm_notes_parse(&notes, plan->source->vm.notes, &why) || !vm_notes_write(&vm, &notes, &why))
        tool_say_warning("Warning: the VM's description was not kept: %s", why.bytes);
    vm_unload(&vm);
}

static int carry_out(struct import_plan *plan)
{
    const char *target = plan->options.target;
    TEXT(why, WHY_BYTES);
    if (plan->is_for_libvirt) {
        if (!machine_directory_make(target, fill_for_libvirt, plan, &why))
            return tool_fail_why(CODE_IMPORT, &why);
        tool_say("Imported %s in %s. Define it with `virsh define %s/" IMPORT_DOMAIN "`.",
                 plan->name, target, target);
        return TOOL_EXIT_OK;
    }
    int status = tool_create_supplied(&plan->options, supply_disks, plan);
    if (status != TOOL_EXIT_OK)
        return status;
    keep_description(plan);
    tool_say("Imported VM %s in %s.", plan->name, target);
    if (plan->disks[0].bus == HARDWARE_BUS_AHCI)
        tool_say("It boots from an AHCI disk. virtio is faster: once the guest has the drivers, "
                 "switch with `lunvm set %s --disk-bus virtio`.",
                 plan->name);
    return TOOL_EXIT_OK;
}

// --- all steps -----------------------------------------------------------------------------------

// The member "state" of the JSON result says how far the import has come.
static int reach(const char *state)
{
    tool_outcome_add("state", json_object_new_string(state));
    return TOOL_EXIT_OK;
}

static int start(const struct import_plan *plan)
{
    TEXT(why, WHY_BYTES);
    fflush(stdout);
    if (!program_run_quietly(CHILD_ARGUMENTS("lunvm", "start", "--", plan->options.target), &why))
        return tool_fail(CODE_FAILED, "%s was imported, but has not started: %s", plan->name,
                         why.bytes);
    tool_say("Started %s.", plan->name);
    return reach("started");
}

static int act(struct import_plan *plan)
{
    tool_outcome_add("directory", json_object_new_string(plan->options.target));
    if (plan->is_dry_run)
        return reach("ready");
    bool is_first_stage = plan->source->stage == SOURCE_RUNNING;
    int status = is_first_stage ? import_warm_copy(plan) : carry_out(plan);
    if (status != TOOL_EXIT_OK)
        return status;
    say_notes(plan->source->notes, plan->said_bytes);
    if (is_first_stage && import_options_need_finish(plan->options.call))
        tool_say("The settings for the new VM were checked, but not stored. Give them again with "
                 "--finish.");
    reach(is_first_stage ? "copied" : "imported");
    status = tool_is_given(&plan->options, "start") ? start(plan) : TOOL_EXIT_OK;
    import_warm_conclude(plan); // after the start, which need not wait for it
    return status;
}

static bool is_running(const char *directory)
{
    static struct vm vm;
    struct vm_runner runner;
    TEXT(ignored, 1);
    if (!vm_load(&vm, directory, &ignored))
        return false;
    vm_find_runner(&vm, &runner);
    vm_unload(&vm);
    return runner.is_running && runner.error == 0;
}

// Does what the earlier --finish may have been killed before. The plan is not shown, because the VM
// has the settings of that command.
static int finish_again(const struct import_plan *plan)
{
    tool_outcome_add("directory", json_object_new_string(plan->options.target));
    tool_say("%s is imported already, and its source has not changed since. Its disks and settings "
             "stay as they are.",
             plan->name);
    int status = reach("imported");
    if (plan->is_dry_run)
        return status;
    if (tool_is_given(&plan->options, "start"))
        status = is_running(plan->options.target) ? reach("started") : start(plan);
    import_warm_conclude(plan);
    return status;
}

static int run(struct import_plan *plan, const struct import_store *store)
{
    TEXT(why, WHY_BYTES);
    int status = plan->batch->plans != NULL ? check_batch_options(plan) : TOOL_EXIT_OK;
    plan->is_dry_run = tool_is_given(&plan->options, "dry-run");
    if (status == TOOL_EXIT_OK)
        status = open_source(plan, store);
    if (status != TOOL_EXIT_OK)
        return status;
    choose_target(plan);
    if (!import_plan_make(plan, &why))
        return tool_refuse("%s", why.bytes);
    if (import_warm_is_finished(plan))
        return finish_again(plan);
    if (!plan->is_finished && plan->is_dry_run)
        import_plan_rehearse(plan);
    else if (!plan->is_finished && plan->problems.count > 0)
        import_plan_finish(plan, NULL);
    if (plan->is_finished)
        show_plan(plan);
    import_warm_inspect(plan);
    for (size_t i = 0; i < plan->problems.count; i++)
        status = tool_fail(plan->problem_code != 0 ? plan->problem_code : CODE_IMPORT, "%s",
                           plan->problems.each[i]);
    return status != TOOL_EXIT_OK ? status : act(plan);
}

static int run_member(const struct cli_call *call, const struct import_store *store,
                      struct import_batch *batch)
{
    CLEANUP_FREE struct import_plan *plan = memory_new(sizeof(*plan));
    TEXT(notes, NOTES_BYTES);
    // tool_parse would take the operands for disks, and name the VM after the first.
    struct cli_command command = *call->command;
    struct cli_call plain = *call;
    command.operands = NULL;
    plain.command = &command;
    int status = tool_parse(&plain, &plan->options);
    if (status != CLI_CONTINUE)
        return status;
    plan->source = source_new(&notes);
    plan->batch = batch;
    status = run(plan, store);
    source_free(plan->source);
    paths_deinit(&plan->strings);
    paths_deinit(&plan->problems);
    return status;
}

// A VM that fails does not keep the others of its vApp from being imported.
int import_run(const struct cli_call *call, const struct import_store *store)
{
    const char *selection = cli_value(call, "select");
    CLEANUP_JSON struct json_object *plans =
        selection != NULL && strcasecmp(selection, "all") == 0 ? json_object_new_array() : NULL;
    CLEANUP_JSON struct json_object *networks = json_object_new_array();
    struct import_batch batch = {.count = 1, .plans = plans, .networks = networks};
    int status = TOOL_EXIT_OK;
    for (; batch.member < batch.count && status != TOOL_EXIT_USAGE; batch.member++) {
        int of_member = run_member(call, store, &batch);
        status = of_member != TOOL_EXIT_OK ? of_member : status;
    }
    if (status == TOOL_EXIT_OK)
        import_networks_warn_of_unused(call, import_options_find_own(call), networks);
    if (cli_has(call, "in-list"))
        tool_outcome_add("networks_used", json_object_get(networks));
    paths_deinit(&batch.targets);
    paths_deinit(&batch.addresses);
    return status;
}
