// SPDX-License-Identifier: Apache-2.0
// From the options of `lunvm import` to its wish, and from its outcome to the output.
#include "hypervisor/tool/import/import_run.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

#include "base/json.h"
#include "hypervisor/operations/import/import.h"
#include "hypervisor/tool/import/import_command.h"
#include "hypervisor/tool/import/import_options.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/tool/tool_create.h"
#include "hypervisor/vm/vm_drives.h"

enum { WHY_BYTES = 4 * PATH_MAX };

static struct import_chosen find_chosen(const struct cli_call *call)
{
    struct import_chosen chosen = {.vcpus = cli_has(call, "vcpus"),
                                   .topology = cli_has(call, "sockets") || cli_has(call, "cores") ||
                                               cli_has(call, "threads"),
                                   .uuid = cli_has(call, "uuid"),
                                   .tpm = cli_has(call, "tpm"),
                                   .uefi = cli_has(call, "uefi"),
                                   .kernel = cli_has(call, "kernel"),
                                   .firmware = cli_has(call, "firmware"),
                                   .disk_bus = cli_has(call, "disk-bus"),
                                   .nics = cli_has(call, "net")};
    for (unsigned i = 0; i < MACHINE_CDROMS_MAX; i++)
        chosen.cdroms[i] = cli_has(call, vm_cdrom_names[i]);
    return chosen;
}

static void take_settings(const struct tool_options *options, struct import_wish *wish)
{
    const struct cli_call *call = options->call;
    int own = import_options_find_own(call);
    tool_create_wish(options, &wish->create);
    wish->create.accepts_stale = cli_has(call, "allow-stale");
    wish->chosen = tool_create_chosen(call);
    wish->also_chosen = find_chosen(call);
    for (int i = 0; i < call->given_count; i++) {
        const struct cli_given *given = &call->given[i];
        if (strcmp(given->option->name, "disk-file") == 0)
            paths_add(&wish->disk_files, given->value);
        if (strcmp(given->option->name, "network") == 0)
            paths_add(&wish->networks, given->value);
        if (i < own)
            wish->shared_network_count = wish->networks.count;
    }
}

// Returns the exit status.
static int take_operands(const struct tool_options *options, struct import_wish *wish)
{
    const struct cli_call *call = options->call;
    struct stat found;
    bool has_vm = false;
    if (wish->takes_all && wish->name != NULL &&
        (stat(wish->name, &found) != 0 || !S_ISDIR(found.st_mode)))
        return tool_refuse("with --select all, --name is an existing directory for the VMs");
    for (int i = 0; i < call->operand_count && options->disk_count == 0 && options->from == NULL;
         i++)
        has_vm = has_vm || import_is_whole_vm(call->operands[i]);
    if (wish->store == NULL && (has_vm || options->disk_count > 0) && call->operand_count > 1)
        return tool_refuse("unexpected '%s': give one VM, and its new name with --name",
                           call->operands[1]);
    if (cli_has(call, "select") && !has_vm)
        return tool_refuse("--select is only for an OVF or OVA file");
    if (has_vm) {
        wish->description = call->operands[0];
    } else if (options->disk_count > 0) {
        wish->name = wish->name ?: call->operands[0];
    } else {
        wish->create.disks = (const char *const *)call->operands;
        wish->create.disk_count = (unsigned)call->operand_count;
    }
    return TOOL_EXIT_OK;
}

// Hours can pass between two notes, so each is flushed.
static void print_remark(void *context, enum remark_kind kind, int code, const char *sentence)
{
    (void)context;
    if (kind == REMARK_NOTE)
        tool_say_note(sentence, strlen(sentence));
    else
        tool_remarks.take(tool_remarks.context, kind, code, sentence);
    (void)fflush(stdout); // the end of the command reports a failure
}

static int run_member(const struct cli_call *call, const struct import_wish *wish,
                      struct import_batch *batch)
{
    static const char *const states[] = {[IMPORT_READY] = "ready",
                                         [IMPORT_COPIED] = "copied",
                                         [IMPORT_IMPORTED] = "imported",
                                         [IMPORT_STARTED] = "started"};
    struct import_outcome outcome = {.state = IMPORT_UNFINISHED};
    TEXT(why, WHY_BYTES);
    bool is_done = import_vm(wish, batch, &outcome, &(struct remarks){.take = print_remark}, &why);
    if (*outcome.directory != '\0')
        tool_outcome_add("directory", json_object_new_string(outcome.directory));
    if (outcome.warm != NULL)
        tool_outcome_add("warm", outcome.warm);
    tool_create_report(&outcome.created, outcome.is_created);
    if (outcome.state == IMPORT_COPIED && import_options_need_finish(call))
        tool_say("The settings for the new VM were checked, but not stored. Give them again with "
                 "--finish.");
    if (outcome.state != IMPORT_UNFINISHED)
        tool_outcome_add("state", json_object_new_string(states[outcome.state]));
    return tool_conclude(is_done, CODE_IMPORT, &why);
}

// A VM that fails does not keep the others of its vApp from being imported.
static int run_batch(const struct cli_call *call, const struct import_wish *wish,
                     struct json_object *networks)
{
    struct import_batch batch = {.count = 1, .networks = networks};
    int status = TOOL_EXIT_OK;
    for (; batch.member < batch.count && status != TOOL_EXIT_USAGE; batch.member++) {
        int of_member = run_member(call, wish, &batch);
        status = of_member != TOOL_EXIT_OK ? of_member : status;
    }
    if (status == TOOL_EXIT_OK)
        import_options_warn_of_networks(call, import_options_find_own(call), networks);
    paths_deinit(&batch.targets);
    paths_deinit(&batch.addresses);
    return status;
}

// tool_parse would take the operands for disks, and name the VM after the first.
static int parse(const struct cli_call *call, struct tool_options *options,
                 struct import_wish *wish)
{
    struct cli_command command = *call->command;
    struct cli_call plain = *call;
    command.operands = NULL;
    plain.command = &command;
    int status = tool_parse(&plain, options);
    options->call = call;
    if (status != CLI_CONTINUE)
        return status;
    take_settings(options, wish);
    return take_operands(options, wish);
}

int import_run(const struct cli_call *call, const struct import_store *store)
{
    const char *selection = cli_value(call, "select");
    bool takes_all = selection != NULL && strcasecmp(selection, "all") == 0;
    CLEANUP_JSON struct json_object *plans = takes_all ? json_object_new_array() : NULL;
    CLEANUP_JSON struct json_object *networks = json_object_new_array();
    struct tool_options options;
    struct import_wish wish = {.store = store,
                               .member = selection,
                               .takes_all = takes_all,
                               .stage = cli_has(call, "warm")     ? SOURCE_RUNNING
                                        : cli_has(call, "finish") ? SOURCE_STOPPED
                                                                  : SOURCE_COLD,
                               .name = cli_value(call, "name"),
                               .keeps_name = !import_needs_helper(call), // as lunvm itself does
                               .boot_disk = cli_value(call, "boot-disk"),
                               .is_dry_run = cli_has(call, "dry-run"),
                               .is_for_libvirt = cli_has(call, "libvirt"),
                               .adds_drivers = cli_has(call, "virt-v2v"),
                               .starts = cli_has(call, "start"),
                               .show = import_plan_show,
                               .context = plans};
    int status = parse(call, &options, &wish);
    if (status == TOOL_EXIT_OK)
        status = run_batch(call, &wish, networks);
    if (cli_has(call, "in-list"))
        tool_outcome_add("networks_used", json_object_get(networks));
    paths_deinit(&wish.disk_files);
    paths_deinit(&wish.networks);
    return status;
}
