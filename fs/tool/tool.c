// SPDX-License-Identifier: Apache-2.0
// lunfs: looks at a lunfs volume, mounted or not, and tells the cluster what only people know.
#include "fs/client/tool.h"
#include "fs/tool/events/command_rows.h"

// The table of each subcommand is in the file that implements it.
extern const struct cli_command tool_allocate_command;
extern const struct cli_command tool_clone_command;
extern const struct cli_command tool_cluster_command;
extern const struct cli_command tool_defrag_command;
extern const struct cli_command tool_device_command;
extern const struct cli_command tool_df_command;
extern const struct cli_command tool_doctor_command;
extern const struct cli_command tool_du_command;
extern const struct cli_command tool_dump_command;
extern const struct cli_command tool_events_command;
extern const struct cli_command tool_export_command;
extern const struct cli_command tool_fence_command;
extern const struct cli_command tool_freeze_command;
extern const struct cli_command tool_encryption_command;
extern const struct cli_command tool_grow_command;
extern const struct cli_command tool_image_command;
extern const struct cli_command tool_adopt_command;
extern const struct cli_command tool_health_command;
extern const struct cli_command tool_holders_command;
extern const struct cli_command tool_info_command;
extern const struct cli_command tool_label_command;
extern const struct cli_command tool_io_control_command;
extern const struct cli_command tool_locks_command;
extern const struct cli_command tool_delta_command;
extern const struct cli_command tool_loop_command;
extern const struct cli_command tool_map_command;
extern const struct cli_command tool_metrics_command;
extern const struct cli_command tool_nodes_command;
extern const struct cli_command tool_probe_command;
extern const struct cli_command tool_protect_command;
extern const struct cli_command tool_qualify_command;
extern const struct cli_command tool_quota_command;
extern const struct cli_command tool_replicate_command;
extern const struct cli_command tool_report_command;
extern const struct cli_command tool_restart_command;
extern const struct cli_command tool_schedule_command;
extern const struct cli_command tool_scrub_command;
extern const struct cli_command tool_slots_command;
extern const struct cli_command tool_snapshot_command;
extern const struct cli_command tool_stat_command;
extern const struct cli_command tool_stats_command;
extern const struct cli_command tool_superblocks_command;
extern const struct cli_command tool_thaw_command;
extern const struct cli_command tool_top_command;
extern const struct cli_command tool_trim_command;
extern const struct cli_command tool_unreserve_command;
extern const struct cli_command tool_upgrade_command;
extern const struct cli_command tool_uuid_command;

static const struct cli_command *const subcommands[] = {
    CLI_HEADING("Show status"),
    &tool_info_command,
    &tool_nodes_command,
    &tool_health_command,
    &tool_df_command,
    &tool_map_command,
    &tool_locks_command,
    &tool_metrics_command,
    &tool_events_command,
    &tool_holders_command,
    &tool_stats_command,
    &tool_top_command,

    CLI_HEADING("Work with files and disk images"),
    &tool_allocate_command,
    &tool_clone_command,
    &tool_snapshot_command,
    &tool_delta_command,
    &tool_replicate_command,
    &tool_schedule_command,
    &tool_export_command,
    &tool_io_control_command,
    &tool_loop_command,
    &tool_stat_command,
    &tool_du_command,
    &tool_defrag_command,

    CLI_HEADING("Manage a volume"),
    &tool_grow_command,
    &tool_device_command,
    &tool_encryption_command,
    &tool_slots_command,
    &tool_quota_command,
    &tool_trim_command,
    &tool_label_command,
    &tool_uuid_command,
    &tool_adopt_command,
    &tool_superblocks_command,
    &tool_upgrade_command,
    &tool_protect_command,

    CLI_HEADING("Operate the cluster"),
    &tool_qualify_command,
    &tool_cluster_command,
    &tool_freeze_command,
    &tool_thaw_command,
    &tool_restart_command,
    &tool_fence_command,
    &tool_unreserve_command,

    CLI_HEADING("Diagnose"),
    &tool_doctor_command,
    &tool_report_command,
    &tool_scrub_command,
    &tool_probe_command,
    &tool_dump_command,
    &tool_image_command,
    NULL,
};

static const struct cli_program program = {
    .root =
        {
            .name = "lunfs",
            .summary = "Inspect and manage lunfs volumes",
            .notes = "MOUNT is a mount point on this node, or a file beneath it. DEVICE is a block "
                     "device, an image file, UUID=UUID or LABEL=LABEL.\n"
                     "Exit status: 0 success, 1 failure, 2 usage error, 3 no lunfs volume (probe) "
                     "or the offered disk is no longer available (export create), 4 damage (scrub) "
                     "or problems (doctor, qualify) were found, 5 some checks could not run "
                     "(doctor) or the LUN needs certain options (qualify).",
            .subcommands = subcommands,
        },
    .usage_exit_code = TOOL_EXIT_USAGE,
};

int main(int argc, char **argv)
{
    struct cli_call call;
    int exit_code = cli_parse(&program, argc, argv, &call);
    if (exit_code == CLI_CONTINUE) {
        command_event_begin(lunfs_command_rows, &call);
        exit_code = tool_report_nothing(&call, call.command->run(&call));
        // The daemon records the faults of a volume itself.
        command_event_note_cause(exit_code == TOOL_EXIT_USAGE ? COMMAND_CAUSE_INVALID
                                                              : COMMAND_CAUSE_MISMATCH);
        // What scrub and doctor find is not their failure.
        command_event_end(exit_code == TOOL_EXIT_OK || exit_code >= TOOL_EXIT_DAMAGED);
        cli_call_release(&call);
    }
    if (exit_code == TOOL_EXIT_FAILURE)
        return tool_target_failure_status();
    return exit_code == TOOL_EXIT_OK && !cli_flush_output("lunfs") ? TOOL_EXIT_FAILURE : exit_code;
}
