// SPDX-License-Identifier: Apache-2.0
// The table of each subcommand is beside its code.
#include "hypervisor/tool/program/subcommands.h"

#include <fcntl.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "base/cli/report.h"
#include "base/host/child.h"
#include "base/host/program_find.h"
#include "hypervisor/operations/power/launch.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/events/command_rows.h"

extern const struct cli_command tool_engines_command, tool_export_command, tool_ft_command,
    tool_cluster_command, tool_metrics_command, tool_plan_command, tool_settings_command;
extern const struct cli_command tool_autostart_command, tool_disk_command, tool_protect_command,
    tool_reboot_command, tool_relocate_command;
extern const struct cli_command tool_alert_command, tool_history_command, tool_log_command,
    tool_monitor_command, tool_status_command, tool_tasks_command;
extern const struct cli_command tool_backup_job_command, tool_catalog_command, tool_place_command,
    tool_replicate_command;
extern const struct cli_command tool_overcommit_command, tool_trash_command;

static const struct cli_command host_command = {
    .name = "host",
    .summary = "List, empty and remove hosts, and run their services",
    .subcommands = CLI_COMMANDS(
        CLI_HEADING("Hosts of the cluster"), &tool_hosts_command, &tool_maintenance_command,
        &tool_drain_command, &tool_cpu_command, &tool_overcommit_command, &tool_host_remove_command,

        CLI_HEADING("This host"), &tool_passthrough_command, &tool_host_shutdown_command,
        &tool_host_start_command, &tool_service_command, &tool_listen_command,
        &tool_monitor_command, &tool_balance_command),
};

static const struct cli_command *const subcommands[] = {
    CLI_HEADING("Everyday"),
    &tool_status_command,
    &tool_list_command,
    &tool_show_command,
    &tool_create_command,
    &tool_start_command,
    &tool_stop_command,
    &tool_console_command,
    &tool_view_command,
    &tool_set_command,
    &tool_migrate_command,
    &tool_snapshot_command,
    &tool_delete_command,

    CLI_HEADING("Hosts, disks and NICs"),
    &host_command,
    &tool_disk_command,
    &tool_nic_command,

    CLI_HEADING("Copy, define and rename VMs"),
    &tool_import_command,
    &tool_export_command,
    &tool_clone_command,
    &tool_define_command,
    &tool_declare_command,
    &tool_rename_command,
    &tool_protect_command,
    &tool_trash_command,

    CLI_HEADING("Run VMs"),
    &tool_reboot_command,
    &tool_pause_command,
    &tool_resume_command,
    &tool_reset_command,
    &tool_save_command,
    &tool_restore_command,
    &tool_cancel_command,
    &tool_screenshot_command,
    &tool_sendkey_command,
    &tool_run_command,

    CLI_HEADING("Inspect VMs"),
    &tool_watch_command,
    &tool_addresses_command,
    &tool_history_command,
    &tool_log_command,
    &tool_tasks_command,
    &tool_users_command,
    &tool_metrics_command,
    &tool_alert_command,
    &tool_engines_command,

    CLI_HEADING("Change VMs"),
    &tool_edit_command,
    &tool_cdrom_command,
    &tool_notes_command,
    &tool_label_command,
    &tool_template_command,
    &tool_autostart_command,
    &tool_relocate_command,

    CLI_HEADING("High availability and load balancing"),
    &tool_cluster_command,
    &tool_ha_command,
    &tool_ft_command,
    &tool_rebalance_command,
    &tool_volume_command,
    &tool_settings_command,

    CLI_HEADING("Snapshots and backups"),
    &tool_backup_command,
    &tool_unpack_command,
    &tool_verify_command,
    &tool_backup_job_command,
    &tool_catalog_command,
    &tool_place_command,
    &tool_freeze_command,
    &tool_thaw_command,

    CLI_HEADING("A second site"),
    &tool_replicate_command,
    &tool_plan_command,

    // What the pages of 0.4.0 tell a reader to type.
    CLI_FORMER("hosts", &tool_hosts_command),
    CLI_FORMER("maintenance", &tool_maintenance_command),
    CLI_FORMER("cpu", &tool_cpu_command),
    CLI_FORMER("passthrough", &tool_passthrough_command),
    CLI_FORMER("listen", &tool_listen_command),
    CLI_FORMER("attach", &tool_attach_command),
    CLI_FORMER("move-storage", &tool_move_storage_command),
    // What its units run during a rolling upgrade.
    CLI_FORMER("balance", &tool_balance_command),
    CLI_FORMER("service", &tool_service_command),
    CLI_FORMER("host-shutdown", &tool_host_shutdown_command),
    CLI_FORMER("host-start", &tool_host_start_command),
    // What its lunvm-web runs until it is restarted.
    CLI_FORMER("drain", &tool_drain_command),
    CLI_FORMER("detach", &tool_detach_command),
    CLI_FORMER("resize", &tool_resize_command),
    CLI_FORMER("link", &tool_link_command),
    NULL,
};

static const struct cli_program program = {
    .root = {.name = "lunvm",
             .summary = "Run virtual machines on KVM from a lunfs volume",
             .notes =
                 "NAME and NEW are VMs: the name or the path of a directory on a volume. A new "
                 "name is created in vms/.\n"
                 "'add' and 'create' are the same everywhere, and so are 'remove' and 'delete'.\n"
                 "Exit status: 0 success, 1 failure, 2 usage error.",
             .subcommands = subcommands},
    .usage_exit_code = TOOL_EXIT_USAGE,
    .usage_suffix = CODE_SUFFIX_USAGE,
};

// A caller that asks for the result as JSON gets an object for a usage error too.
static bool wants_outcome(const struct cli_command *command, int argc, char **argv)
{
    bool has_option = false;
    for (size_t i = 0; i < CLI_OPTION_SETS_MAX; i++)
        has_option = has_option || command->options[i] == tool_outcome_options;
    for (int i = 1; has_option && i < argc && strcmp(argv[i], "--") != 0; i++) {
        if (strcmp(argv[i], "--json") == 0)
            return true;
    }
    return false;
}

// After an upgrade the caller's code is outdated, and only the installed lunvm may touch the VMs.
static int accept_request(const struct cli_request *request, struct cli_call *call)
{
    TEXT(why, PATH_MAX);
    child_reset_signals();
    prctl(PR_SET_NAME, request->name);
    launch_forbid();
    if (!cli_request_bind(request, &program, call, &why))
        return tool_refuse("%s", why.bytes);
    return call->command->needs_own_program || program_is_replaced()
               ? tool_become_helper(program.root.name, call)
               : CLI_CONTINUE;
}

int tool_main(int argc, char **argv, const struct cli_request *request)
{
    struct cli_call call;
    if (fcntl(STDIN_FILENO, F_GETFD) < 0) // a file that took its number could not go to a child
        (void)open("/dev/null", O_RDONLY);
    tool_declare_offer_completion(&program);
    cli_report_take();
    int status =
        request != NULL ? accept_request(request, &call) : cli_parse(&program, argc, argv, &call);
    if (status == CLI_CONTINUE && call.command == &tool_import_command)
        status = tool_import_hand_over(&call);
    if (status == CLI_CONTINUE && call.command == &tool_export_command)
        status = call.command->run(&call); // the helper records the event
    if (status == CLI_CONTINUE) {
        command_event_begin(lunvm_command_rows, &call);
        status = call.command->run(&call);
        command_event_end(status == TOOL_EXIT_OK);
        cli_call_release(&call);
    } else if (status == TOOL_EXIT_USAGE && wants_outcome(call.command, argc, argv)) {
        tool_outcome_keep();
    }
    return tool_outcome_end(status);
}
