// SPDX-License-Identifier: Apache-2.0
// lunvm declare: compares a VM with its options, and calls the operations that make up the
// difference, as one job (hypervisor/operations/declared.h).
#include <string.h>
#include <sys/stat.h>

#include "base/cli/json.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/operations/declared.h"
#include "hypervisor/operations/recovery/recover.h"
#include "hypervisor/operations/settings/alter.h"
#include "hypervisor/operations/target.h"
#include "hypervisor/store/locks.h"
#include "hypervisor/tool/declare/declaration.h"
#include "hypervisor/tool/declare/steps.h"
#include "hypervisor/tool/declare/stored_call.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/tool/tool_cloud_init.h"
#include "hypervisor/vm/card_pool.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/catalog/vm_names.h"
#include "hypervisor/vm/files/vm_pending.h"

enum { WHY_BYTES = 3 * PATH_MAX };

struct declaring {
    struct tool_options options;
    const char *name;             // that the VM is to have, or its directory; or NULL
    char id[PERSISTENT_ID_BYTES]; // "" until it is known
    char directory[PATH_MAX];     // "" if there is no such VM
    bool is_dry;
    int failed_code; // of a step
};

static bool expects(const struct declaring *declaring, const char *word)
{
    return strcmp(cli_value(declaring->options.call, "expect") ?: "", word) == 0;
}

// --- which VM ------------------------------------------------------------------------------------

static int identify(struct declaring *declaring)
{
    const struct cli_call *call = declaring->options.call;
    const char *operand = call->operands[0], *id = cli_value(call, "id");
    char given[PERSISTENT_ID_BYTES];
    bool is_by_id = persistent_id_parse(operand, declaring->id);
    declaring->name = cli_value(call, "name") ?: is_by_id ? NULL : operand;
    if (cli_has(call, "expect") && !expects(declaring, "new") && !expects(declaring, "existing"))
        return tool_refuse("invalid --expect '%.60s': use new or existing",
                           cli_value(call, "expect"));
    if (id != NULL && !persistent_id_parse(id, given))
        return tool_refuse("invalid --id '%.60s': use a UUID, as uuidgen prints one", id);
    if (id != NULL && is_by_id && strcmp(given, declaring->id) != 0)
        return tool_refuse("the declaration has the ID %s, but the VM has %s", given, operand);
    if (declaring->name != NULL && *basename(declaring->name) == '\0')
        return tool_refuse("invalid name '%s': it is empty or ends in a slash", declaring->name);
    if (!is_by_id && declaring->name != NULL &&
        strcmp(basename(declaring->name), basename(operand)) != 0)
        return tool_refuse("%s: to rename a VM, give it by its ID", operand);
    if (id != NULL)
        text_copy(declaring->id, sizeof(declaring->id), given);
    return TOOL_EXIT_OK;
}

// True also if it is certain that there is no such VM.
static bool find(struct declaring *declaring, struct text *why)
{
    const char *operand = declaring->options.call->operands[0];
    struct persistent_id id;
    TEXT(problem, WHY_BYTES);
    if (*declaring->id != '\0') {
        if (vm_id_find(declaring->id, NULL, declaring->directory, &problem))
            return true;
    } else if (vm_name_resolve(operand, NULL, declaring->directory, &problem) &&
               vm_id_read_directory(declaring->directory, &id, &problem)) {
        text_copy(declaring->id, sizeof(declaring->id), id.text);
        return true;
    }
    *declaring->directory = '\0';
    if ((problem.code == CODE_NO_VM || problem.code == CODE_NO_FILE) &&
        !expects(declaring, "existing") && !cli_has(declaring->options.call, "print"))
        return true;
    text_fail(why, problem.code, "%s", problem.bytes);
    return false;
}

// `near` is as for vm_name_resolve.
static bool check_free(const char *name, const char *near, char directory[PATH_MAX],
                       struct text *why)
{
    struct stat found;
    if (!vm_name_foresee(name, near, directory, why))
        return false;
    if (strstr(directory, "/.") != NULL)
        text_fail(why, CODE_SETTING, "%s: a declared VM needs a path without hidden parts", name);
    else if (lstat(directory, &found) == 0)
        text_fail(why, CODE_EXISTS, "the name %s is in use", basename(name));
    else
        return true;
    return false;
}

// --- planning ------------------------------------------------------------------------------------

static bool plan_name(struct steps *steps, const struct vm *vm, const char *name, struct text *why)
{
    char directory[PATH_MAX];
    if (name == NULL || strcmp(basename(name), vm->name) == 0)
        return true;
    paths_add(&steps_add(steps, STEP_FILE, STEP_RENAME)->operands, basename(name));
    steps_note(steps, "name", vm->name, basename(name));
    return check_free(basename(name), vm->directory, directory, why);
}

// A dry run only tells that the VM runs, because its caller may be going to stop it.
static bool check_state(const struct steps *steps, const struct vm *vm, bool is_dry,
                        struct text *why)
{
    struct vm_runner runner;
    TEXT(obstacle, WHY_BYTES);
    if (!steps_change(steps, "disk") && !steps_change(steps, "net"))
        return true;
    vm_find_runner(vm, &runner);
    if (!runner.is_running && vm_is_saved(vm)) {
        text_fail(why, CODE_VM_SAVED,
                  "%s: the VM is saved; restore it before you change its disks or NICs", vm->name);
        return false;
    }
    if (!runner.is_running || steps->needs_stop == NULL)
        return true;
    text_add(&obstacle, "%s: the VM is running; stop it to %s", vm->name, steps->needs_stop);
    if (!is_dry)
        text_fail(why, CODE_VM_RUNNING, "%s", obstacle.bytes);
    else if (!tool_outcome_add("needs_stop", json_object_new_string(obstacle.bytes)))
        tool_say_warning("warning: %s", obstacle.bytes);
    return is_dry;
}

static int plan_with(struct steps *steps, const struct declaring *declaring, const struct vm *next,
                     struct vm *wanted)
{
    CLEANUP_PATHS struct paths nics = {.count = 0};
    TEXT(why, WHY_BYTES);
    if (!plan_disks(steps, next, &why) || !plan_nics(steps, next, &nics, &wanted->machine, &why) ||
        (steps_change(steps, "net") && !card_pool_check(wanted, vm_id_find, &why)))
        return tool_fail_why(CODE_CHANGE, &why);
    SETTINGS_WISH(wish);
    tool_settings_wish(&declaring->options, &wish);
    if (!settings_alter(wanted, &wish, &tool_remarks, &why))
        return tool_conclude(false, CODE_CHANGE, &why);
    return check_state(steps, next, declaring->is_dry, &why) &&
                   plan_settings(steps, next, wanted, &why) &&
                   (steps->count == 0 || vm_check_no_template(next, &why)) &&
                   plan_labels(steps, next, &why) && plan_name(steps, next, declaring->name, &why)
               ? TOOL_EXIT_OK
               : tool_fail_why(CODE_CHANGE, &why);
}

// A change that is pending counts as made.
static bool load_next(struct vm *next, const struct declaring *declaring, struct text *why)
{
    static struct vm vm;
    char directory[PATH_MAX];
    if (!vm_id_find(declaring->id, declaring->directory, directory, why) ||
        !vm_load(&vm, directory, why))
        return false;
    vm_id_remember(declaring->id, vm.directory);
    tool_outcome_add("pending_settings", vm_pending_list(&vm));
    bool is_loaded = vm_pending_next(next, &vm, why);
    text_copy(next->id, sizeof(next->id), declaring->id);
    vm_unload(&vm);
    return is_loaded;
}

static int plan(struct steps *steps, const struct declaring *declaring)
{
    static struct vm next, wanted;
    TEXT(why, WHY_BYTES);
    if (!load_next(&next, declaring, &why))
        return tool_fail_why(CODE_CHANGE, &why);
    bool is_derived = vm_derive(&wanted, &next, vm_describe(&next), &why);
    int status =
        is_derived ? plan_with(steps, declaring, &next, &wanted) : tool_fail_why(CODE_CHANGE, &why);
    if (is_derived)
        vm_unload(&wanted);
    vm_unload(&next);
    return status;
}

// --- acting --------------------------------------------------------------------------------------

static void report(const struct declaring *declaring, const struct steps *steps, bool is_new)
{
    tool_outcome_add("vm_id",
                     *declaring->id != '\0' ? json_object_new_string(declaring->id) : NULL);
    tool_outcome_add("created", json_object_new_boolean(is_new));
    tool_outcome_add("changed", json_object_new_boolean(steps->count > 0));
    if (tool_outcome_add("changes", json_object_get(steps->changes)))
        return;
    for (size_t i = 0; i < json_length(steps->changes) && !is_new; i++) {
        struct json_object *change = json_at(steps->changes, i);
        tool_say("%s: %s -> %s", json_text(change, "member"), json_text_or(change, "from", "none"),
                 json_text_or(change, "to", "none"));
    }
    if (is_new)
        tool_say("%s %s.", declaring->is_dry ? "Would create" : "Created", declaring->name);
    else if (steps->count == 0 || declaring->is_dry)
        tool_say("Nothing was changed.");
}

static int run_steps(struct declaring *declaring, const struct steps *steps)
{
    TEXT(why, WHY_BYTES);
    if (steps_run(steps, &why))
        return TOOL_EXIT_OK;
    declaring->failed_code = why.code;
    return tool_fail_why(CODE_CHANGE, &why);
}

// A step can undo a setting: detaching a disk shifts the list of buses, for example.
static int settle(struct declaring *declaring)
{
    STEPS(rest, declaring->options.call, declaring->id);
    STEPS(left, declaring->options.call, declaring->id);
    int status = plan(&rest, declaring);
    if (status != TOOL_EXIT_OK || rest.count == 0)
        return status;
    status = run_steps(declaring, &rest) ?: plan(&left, declaring);
    if (status != TOOL_EXIT_OK || left.count == 0)
        return status;
    return tool_fail(CODE_CHANGE, "%s: '%s' was changed, but still differs from the declaration",
                     basename(declaring->directory), json_text(json_at(left.changes, 0), "member"));
}

static int run_as_job(struct declaring *declaring, const struct steps *steps)
{
    VM_JOB(job);
    TEXT(why, WHY_BYTES);
    struct json_object *stored = stored_call_make(steps->call, &why);
    if (stored != NULL)
        json_add_text(stored, "name", declaring->name);
    if (stored == NULL || !declared_begin(&job, declaring->id, stored, &why))
        return tool_fail_why(CODE_CHANGE, &why);
    int status = run_steps(declaring, steps) ?: settle(declaring);
    if (declared_end(&job, declaring->failed_code))
        tool_warn("the service or the next command will try the rest of the declaration");
    return status;
}

static int change(struct declaring *declaring)
{
    STEPS(steps, declaring->options.call, declaring->id);
    int status = plan(&steps, declaring);
    if (status == TOOL_EXIT_OK && steps.count > 0 && expects(declaring, "new"))
        return tool_fail(CODE_EXISTS, "%s: the VM exists already, with other settings",
                         declaring->options.call->operands[0]);
    if (status == TOOL_EXIT_OK && steps.count > 0 && !declaring->is_dry)
        status = run_as_job(declaring, &steps);
    if (status == TOOL_EXIT_OK)
        report(declaring, &steps, false);
    return status;
}

// What the creation has not given it.
static int complete_new(struct declaring *declaring)
{
    JOB_LOCK(lock);
    STEPS(rest, declaring->options.call, declaring->id);
    TEXT(why, WHY_BYTES);
    if (!target_lock(&lock, declaring->directory, JOB_EXCLUSIVE, &why))
        return tool_fail_why(CODE_CHANGE, &why);
    int status = plan(&rest, declaring);
    return status != TOOL_EXIT_OK || rest.count == 0 ? status : run_as_job(declaring, &rest);
}

// A dry run passes its option on.
static int create(struct declaring *declaring)
{
    struct persistent_id id = {.text = ""};
    STEPS(steps, declaring->options.call, declaring->name);
    TEXT(why, WHY_BYTES);
    if (declaring->name == NULL)
        return tool_fail(CODE_NO_VM, "%s: no VM has this ID; give a name to create it",
                         declaring->id);
    if (!check_free(declaring->name, ".", declaring->directory, &why) ||
        !plan_creation(&steps, declaring->id, &why) || !steps_run(&steps, &why) ||
        (!declaring->is_dry && !vm_id_read_directory(declaring->directory, &id, &why)))
        return tool_fail_why(CODE_CHANGE, &why);
    if (!declaring->is_dry)
        text_copy(declaring->id, sizeof(declaring->id), id.text);
    int status = declaring->is_dry ? TOOL_EXIT_OK : complete_new(declaring);
    if (status == TOOL_EXIT_OK)
        report(declaring, &steps, true);
    return status;
}

static int print(struct declaring *declaring)
{
    static struct vm next;
    TEXT(why, WHY_BYTES);
    if (declaring->options.call->given_count > 1)
        return tool_refuse("--print prints JSON, and takes no other option");
    if (!find(declaring, &why) || !load_next(&next, declaring, &why))
        return tool_fail_why(CODE_FAILED, &why);
    CLEANUP_JSON struct json_object *declaration = declaration_read(&next, &why);
    vm_unload(&next);
    if (declaration == NULL)
        return tool_fail_why(CODE_FAILED, &why);
    cli_json_print(declaration);
    return TOOL_EXIT_OK;
}

// The key keeps two declarations from creating the same VM. An abandoned job may rename or
// delete it.
static bool find_in_turn(struct declaring *declaring, struct store_lock *key, struct job_lock *lock,
                         struct text *why)
{
    if (declaring->is_dry)
        return find(declaring, why);
    bool is_by_id = *declaring->id != '\0';
    if (!store_lock_take_key(key, is_by_id ? declaring->id : basename(declaring->name), why) ||
        !find(declaring, why))
        return false;
    if (*declaring->directory == '\0')
        return true;
    recover_before_change(declaring->directory, &tool_remarks);
    if (!find(declaring, why))
        return false;
    return *declaring->directory == '\0' ||
           (is_by_id
                ? target_lock_by_id(lock, declaring->id, declaring->directory, JOB_EXCLUSIVE, why)
                : target_lock(lock, declaring->directory, JOB_EXCLUSIVE, why));
}

// The comparison and each step read these files anew.
static int check_inputs(const struct cli_call *call)
{
    struct stat found;
    for (const struct cli_given *given = call->given; given < call->given + call->given_count;
         given++) {
        const char *name = given->option->name;
        if ((strcmp(name, "user-data") == 0 || strcmp(name, "ssh-key") == 0) &&
            stat(given->value, &found) == 0 && S_ISFIFO(found.st_mode))
            return tool_refuse("--%s %s: give a file, not a pipe", name, given->value);
    }
    return TOOL_EXIT_OK;
}

static int run_declare(const struct cli_call *call)
{
    static struct declaring declaring;
    STORE_LOCK(key);
    JOB_LOCK(lock);
    TEXT(why, WHY_BYTES);
    declaring.is_dry = cli_has(call, "dry-run");
    int status = tool_parse(call, &declaring.options);
    if (status != CLI_CONTINUE)
        return status;
    status = check_inputs(call) ?: identify(&declaring);
    if (status != TOOL_EXIT_OK)
        return status;
    if (cli_has(call, "print"))
        return print(&declaring);
    if (!find_in_turn(&declaring, &key, &lock, &why))
        return tool_fail_why(CODE_CHANGE, &why);
    return *declaring.directory != '\0' ? change(&declaring) : create(&declaring);
}

static const struct cli_program *own_program;

static bool complete(const struct vm *vm, struct json_object *stored)
{
    static struct declaring declaring;
    STEPS(holder, NULL, vm->id);
    TEXT(why, WHY_BYTES);
    struct step *options = steps_add(&holder, STEP_SET, STEP_DECLARE);
    if (!stored_call_read(stored, options, &why))
        return tool_fail_why(CODE_CHANGE, &why) == TOOL_EXIT_OK;
    const struct cli_call call = {.program = own_program,
                                  .command = &tool_declare_command,
                                  .given = options->given,
                                  .given_count = options->given_count,
                                  .operands = options->operands.each,
                                  .operand_count = 1};
    declaring.name = json_string(stored, "name");
    text_copy(declaring.id, sizeof(declaring.id), vm->id);
    text_copy(declaring.directory, sizeof(declaring.directory), vm->directory);
    if (!tool_interpret(&call, &declaring.options, &tool_remarks, &why))
        return tool_fail_why(CODE_CHANGE, &why) == TOOL_EXIT_OK;
    STEPS(steps, &call, declaring.id);
    return (plan(&steps, &declaring) ?: run_steps(&declaring, &steps) ?: settle(&declaring)) == TOOL_EXIT_OK;
}

void tool_declare_offer_completion(const struct cli_program *program)
{
    own_program = program;
    declared_set_completer(complete);
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_option declare_options[] = {
    {.name = "print", .help = "Print the VM's declaration as JSON"},
    {.name = "dry-run", .help = "Show what would change, and change nothing"},
    {.name = "name", .value = "NEW", .help = "The VM's name, or the directory of a new VM"},
    {.name = "id", .value = "UUID", .help = "The VM's ID, if VM is its name"},
    {.name = "expect",
     .value = "new|existing",
     .help = "Fail rather than change a VM that exists, or rather than create one"},
    {.name = "disk",
     .value = "SIZE|FILE|NAME=SIZE|none",
     .repeats = true,
     .help = "A disk; those that are left out are detached, and keep their data"},
    {.name = "net",
     .value = "NIC|none",
     .repeats = true,
     .help = "A NIC, as for create; those that are left out are removed"},
    {.name = "image", .value = "FILE", .help = "The first disk of a new VM is a copy of this"},
    {.name = "folder", .value = "A/B", .help = "The VM's folder; / is none"},
    {.name = "tag",
     .value = "TAG",
     .repeats = true,
     .help = "A tag, or '' for none; those that are left out are removed"},
    {0},
};

const struct cli_command tool_declare_command = {
    .name = "declare",
    .operands = "VM",
    .summary = "Create or change a VM so that it has these settings",
    .notes = "VM is an ID or a name. If there is no such VM, it is created with that ID or name. "
             "A repeat changes nothing, and what is not given stays as it is. What a running VM "
             "cannot take waits for its next boot.",
    .examples = "lunvm declare web --memory 4G --disk 40G --disk 1T --net bridge=br0\n"
                "lunvm declare web --print\n",
    .options = {declare_options, tool_hardware_options, tool_setting_options, tool_import_options,
                tool_policy_options, tool_cloud_init_options, tool_outcome_options},
    .run = run_declare,
};
