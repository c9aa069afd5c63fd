// SPDX-License-Identifier: Apache-2.0
#include "fsck/options.h"

#include "base/cli/cli.h"
#include "fs/format/format.h"

_Static_assert(FORMAT_VERSION == 1, "version_note names the format");

static const struct cli_option own_options[] = {
    {.name = "no-changes",
     .letters = "n",
     .help = "Write nothing",
     .details = "The volume is checked as it would be after journal replay."},
    {.name = "preen",
     .letters = "pa",
     .help = "Skip the check if the volume was unmounted cleanly (for boot scripts)",
     .details = "Otherwise check and repair as by default."},
    {.name = "yes",
     .letters = "y",
     .help = "Make all repairs, including those that may lose data",
     .details = "Review the problems with -n first, and use --undo."},
    {.name = "force",
     .letters = "f",
     .help = "With -p: check even a volume that was unmounted cleanly"},
    {.name = "verbose",
     .letters = "v",
     .help = "Show every problem, not only the first 50 of each kind, and the totals"},
    {.name = "undo",
     .value = "FILE",
     .help = "Save the old contents of all changed blocks in FILE",
     .details = "FILE must not exist and must not be on the volume. It is written before the first "
                "change, and is not created if nothing changes. Cannot be used with -n."},
    {.name = "restore",
     .value = "FILE",
     .help = "Undo a repair, with the FILE that --undo wrote",
     .details =
         "Does nothing else. It is refused if FILE is for another volume, or if one of its blocks "
         "was written since, as by the next mount. An interrupted repair can be undone while the "
         "volume is still marked. An interrupted restore can be run again. The exit status is 1, "
         "because the volume was changed; it has its earlier problems again."},
    {.name = "hosts-fenced",
     .help = "Do not wait for writes of hosts that did not unmount",
     .details = "Use it only after you have powered those hosts off or cut them off from the LUN. "
                "Without it, a repair waits for the lease and the I/O bound that each of them "
                "published, and is refused if one of them had no bound."},
    {.name = "shrink",
     .help =
         "Shrink the volume to the size of a LUN that has shrunk; with -n, list what would be lost",
     .details = "Shows every problem, as -v does. See SHRUNK LUNS."},
    {.name = "scan",
     .help = "Search the whole LUN and list its volumes, even if it has a valid superblock"},
    {.name = "volume",
     .value = "ID",
     .help = "Check the volume that a search lists with this ID",
     .details = "A repair destroys any other volume on the LUN."},
    {0},
};

static const struct cli_program program = {
    .root =
        {
            .name = "fsck.lunfs",
            .operands = "DEVICE|FILE",
            .summary = "Check and repair a lunfs volume that no node has mounted",
            .notes =
                "By default only repairs that lose nothing are made: journal replay, counts and "
                "free space. Other problems are reported and need -y. No questions are asked.\n"
                "Exit status: 0 clean and unchanged, 1 repaired, 4 problems remain, 8 could not be "
                "checked (in use, unreadable, no lunfs volume), 16 usage error, 32 interrupted.",
            .examples = "fsck.lunfs /dev/mapper/san1\n"
                        "fsck.lunfs -n -v lun\n"
                        "fsck.lunfs -y --undo /root/undo /dev/mapper/san1\n"
                        "fsck.lunfs --restore /root/undo /dev/mapper/san1\n",
            .options = {own_options, cli_json_options},
        },
    .usage_exit_code = FSCK_EXIT_USAGE,
    .version_note = "lunfs format version 1",
};

static int take_call(const struct cli_call *call, struct fsck_options *options)
{
    bool restores = cli_has(call, "restore");
    *options = (struct fsck_options){
        .path = call->operands[0],
        .no_changes = cli_has(call, "no-changes"),
        .is_preen = cli_has(call, "preen"),
        .is_yes = cli_has(call, "yes") || restores,
        .is_forced = cli_has(call, "force"),
        .is_verbose = cli_has(call, "verbose"),
        .is_json = cli_has(call, "json"),
        .hosts_are_fenced = cli_has(call, "hosts-fenced"),
        .may_shrink = cli_has(call, "shrink"),
        .scans_all = cli_has(call, "scan"),
        .volume_id = cli_value(call, "volume"),
        .undo_path = cli_value(call, "undo"),
        .restore_path = cli_value(call, "restore"),
    };
    if (options->no_changes + options->is_preen + cli_has(call, "yes") + restores > 1)
        return cli_refuse(call, "only one of -n, -p, -y and --restore can be given");
    if (options->undo_path != NULL && (options->no_changes || restores))
        return cli_refuse(call, "--undo cannot be used with -n or --restore");
    if ((options->may_shrink || options->scans_all || options->volume_id != NULL) &&
        (options->is_preen || restores))
        return cli_refuse(call,
                          "--shrink, --scan and --volume cannot be used with -p or --restore");
    return CLI_CONTINUE;
}

int fsck_options_parse(int argc, char **argv, struct fsck_options *options)
{
    struct cli_call call;
    int status = cli_parse(&program, argc, argv, &call);
    if (status != CLI_CONTINUE)
        return status;
    status = take_call(&call, options);
    cli_call_release(&call);
    return status;
}
