// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/tool/backup/backup_commands.h"

#include "hypervisor/tool/tool.h"

static int hand_over(const struct cli_call *call)
{
    return tool_become_helper("lunvm-backup", call);
}

#define SUBCOMMAND(word, number, words, sentence, ...)                                             \
    CLI_COMMAND(.name = (word), .id = (number), .operands = (words), .summary = (sentence),        \
                .options = {__VA_ARGS__}, .run = hand_over)

// --- places --------------------------------------------------------------------------------------

static const struct cli_option place_options[] = {
    {.name = "backup", .value = "DIRECTORY", .help = "A mounted directory for backups"},
    {.name = "restic",
     .value = "REPOSITORY",
     .help = "A repository of restic for backups: /DIRECTORY, sftp:USER@HOST:/DIRECTORY, "
             "s3:https://HOST/BUCKET or rest:https://HOST/PATH"},
    {.name = "datastore", .value = "DIRECTORY", .help = "A directory with VMs to import"},
    {.name = "vmfs", .value = "DEVICE", .help = "A VMFS LUN with VMs to import"},
    {.name = "site",
     .value = "ADDRESS",
     .help = "A cluster to replicate to: [USER@]HOST[,HOST...]:/VOLUME"},
    {.name = "ssh-config",
     .value = "FILE",
     .help = "With --site or SFTP: configuration file for ssh"},
    {.name = "key-file",
     .value = "FILE",
     .help = "With --restic: the repository's password (default: a new one, which is shown once)"},
    {.name = "credentials",
     .value = "FILE",
     .help = "Lines for AWS_ACCESS_KEY_ID= and AWS_SECRET_ACCESS_KEY=, or for "
             "RESTIC_REST_USERNAME= and RESTIC_REST_PASSWORD="},
    {.name = "ca-file",
     .value = "FILE",
     .help = "With S3 or REST: the certificate of a private CA"},
    {0},
};

static const struct cli_option append_options[] = {
    {.name = "append-only", .help = "Never delete backups there; the backup server expires them"},
    {0},
};

static const struct cli_option set_options[] = {
    {.name = "no-append-only", .help = "Let jobs and commands delete backups there again"},
    {0},
};

static const struct cli_option remove_options[] = {
    {.name = "forget-key", .help = "Confirm that you have your own copy of restic's key"},
    {0},
};

const struct cli_command tool_place_command = {
    .name = "place",
    .summary = "Register backup targets, import sources and other sites",
    .notes = "Backup jobs, the web console and the API use places by their names.",
    .examples = "lunvm place add vault --backup /mnt/vault\n"
                "lunvm place add far --restic sftp:backup@vault:/srv/lunvm\n"
                "lunvm place add esxi --datastore /mnt/datastore\n"
                "lunvm place add lyon --site lyon1,lyon2:/vm\n",
    .subcommands = CLI_COMMANDS(
        SUBCOMMAND("add", BACKUP_PLACE_ADD, "PLACE", "Register a place for the whole cluster",
                   place_options, append_options, tool_outcome_options),
        SUBCOMMAND("set", BACKUP_PLACE_SET, "PLACE", "Change a place for backups", append_options,
                   set_options, tool_outcome_options),
        SUBCOMMAND("remove", BACKUP_PLACE_REMOVE, "PLACE", "Forget a place, and keep its files",
                   remove_options, tool_outcome_options),
        SUBCOMMAND("list", BACKUP_PLACE_LIST, NULL, "List the places", cli_json_options),
        SUBCOMMAND("vms", BACKUP_PLACE_VMS, "PLACE",
                   "List the VMs that can be imported from a place", cli_json_options)),
};

const struct cli_command tool_replicate_command = {
    .name = "replicate",
    .id = BACKUP_REPLICATE,
    .operands = "NAME PLACE",
    .summary = "Keep a copy of a VM at a registered site",
    .notes = "It creates or changes a job of 'lunfs replicate'.",
    .examples = "lunvm replicate web lyon --interval 5min\n",
    .options = {CLI_OPTIONS({.name = "interval",
                             .value = "TIME",
                             .help = "Time between two transfers, at least 1min (default: 15min)"},
                            {.name = "keep",
                             .value = "N",
                             .help = "Older states that the site keeps (default: 4)"},
                            {.name = "bandwidth",
                             .value = "RATE",
                             .help = "Send at most this fast (0: no limit)"}),
                tool_outcome_options},
    .run = hand_over,
};

// --- jobs ----------------------------------------------------------------------------------------

static const struct cli_option job_options[] = {
    {.name = "place", .value = "PLACE", .help = "Where the backups go"},
    {.name = "vm", .value = "NAME", .repeats = true, .help = "Back up this VM"},
    {.name = "tag", .value = "TAG", .repeats = true, .help = "Back up the VMs that have this tag"},
    {.name = "folder",
     .value = "FOLDER",
     .repeats = true,
     .help = "Back up the VMs in this folder and below it"},
    {.name = "all", .help = "Back up all VMs"},
    {.name = "library",
     .value = "on|off",
     .help = "Also back up the ISO and cloud images in library/ of each volume (default: off)"},
    {.name = "exclude-vm", .value = "NAME", .repeats = true, .help = "Leave this VM out"},
    {.name = "exclude-disk",
     .value = "NAME:DISK",
     .repeats = true,
     .help = "Leave this disk of a VM out"},
    {.name = "exclude-nothing", .help = "Remove the job's exclusions"},
    {.name = "interval", .value = "DURATION", .help = "Time between two runs (default: 1d)"},
    {.name = "at",
     .value = "TIME",
     .help = "When an interval begins, in UTC: 02:30, 'sat 02:30', or none (default: none)"},
    {.name = "keep",
     .value = "N",
     .help = "Keep the last backup of each of N intervals, and the N newest (default: 7)"},
    {.name = "keep-daily",
     .value = "N",
     .help = "Also keep the last backup of each of N days (default: 0)"},
    {.name = "keep-weekly",
     .value = "N",
     .help = "Also keep the last backup of each of N weeks (default: 0)"},
    {.name = "keep-monthly",
     .value = "N",
     .help = "Also keep the last backup of each of N months (default: 0)"},
    {.name = "full-every",
     .value = "N",
     .help = "Make every Nth backup a full one; with restic, read it back whole (default: 7)"},
    {.name = "compress",
     .value = "on|off",
     .help = "Compress the backups on a share with zstd (default: off)"},
    {.name = "verify", .value = "on|off", .help = "Read each backup back (default: on)"},
    {.name = "enabled", .value = "on|off", .help = "Run it on its schedule (default: on)"},
    {0},
};

static const struct cli_option run_options[] = {
    {.name = "full", .help = "Make full backups"},
    {.name = "vm", .value = "NAME", .help = "Back up only this VM; the job stays due"},
    {0},
};

static const struct cli_option prune_options[] = {
    {.name = "now",
     .help = "Also complete the deletions and the lower retention that could still be undone"},
    {0},
};

const struct cli_command tool_backup_job_command = {
    .name = "backup-job",
    .summary = "Back up VMs on a schedule, and delete old backups",
    .notes = "The hosts' service runs the jobs. In 'set', any of --vm, --tag, --folder and --all "
             "replaces the job's whole choice of VMs, and each --exclude option its own list.",
    .examples = "lunvm backup-job add nightly --place vault --tag prod --at 01:30 --keep 14\n"
                "lunvm backup-job run nightly\n",
    .subcommands = CLI_COMMANDS(
        SUBCOMMAND("add", BACKUP_JOB_ADD, "JOB", "Create a job", job_options, tool_outcome_options),
        SUBCOMMAND("set", BACKUP_JOB_SET, "JOB", "Change a job", job_options, tool_revision_options,
                   tool_outcome_options),
        SUBCOMMAND("remove", BACKUP_JOB_REMOVE, "JOB", "Remove a job, and keep its backups",
                   tool_outcome_options),
        SUBCOMMAND("unprotect", BACKUP_JOB_UNPROTECT, "NAME...",
                   "Confirm that VMs no longer need backups", tool_outcome_options),
        SUBCOMMAND("list", BACKUP_JOB_LIST, "[NAME]", "List the jobs, or those of one VM",
                   cli_json_options),
        SUBCOMMAND("run", BACKUP_JOB_RUN, "JOB", "Run a job now", run_options,
                   tool_outcome_options),
        SUBCOMMAND("prune", BACKUP_JOB_PRUNE, "JOB",
                   "Delete the backups that a job no longer keeps", prune_options,
                   tool_outcome_options),
        SUBCOMMAND("run-due", BACKUP_JOB_RUN_DUE, NULL, "Run the jobs that are due",
                   tool_outcome_options)),
};

// --- the catalog ---------------------------------------------------------------------------------

static const struct cli_option recover_options[] = {
    {.name = "take-over", .help = "The original is gone: continue its jobs, alerts and rules"},
    {.name = "rehearse", .help = "Restore nothing that acts outside this cluster or starts VMs"},
    {.name = "dry-run", .help = "Only check, and list the VMs"},
    {.name = "list", .help = "Only list the generations of the settings"},
    {.name = "kit", .value = "FILE", .help = "Use the places in this output of 'catalog kit'"},
    {.name = "without",
     .value = "PLACE",
     .repeats = true,
     .help = "Do without this place, or the site with this host, which is lost"},
    {.name = "before",
     .value = "TIME",
     .help = "Use only older backups and settings, such as '2030-01-15 14:30' or '2d ago'"},
    {.name = "as-of",
     .value = "GENERATION",
     .help = "Use the settings with this number or ID, and exactly the backups that they name"},
    {.name = "key-file", .value = "FILE", .help = "The password of a repository of restic"},
    {.name = "credentials", .value = "FILE", .help = "With S3 or REST: as for 'place add'"},
    {.name = "ca-file",
     .value = "FILE",
     .help = "With S3 or REST: the certificate of a private CA"},
    {.name = "ssh-config", .value = "FILE", .help = "With SFTP: configuration file for ssh"},
    {.name = "volume",
     .value = "[OLD=]MOUNT",
     .repeats = true,
     .help = "The volume for the VMs of OLD, or of all volumes that are not mounted"},
    {.name = "vm",
     .value = "VM",
     .repeats = true,
     .help = "Restore only the VM with this name or ID"},
    {.name = "cluster",
     .value = "ID",
     .help = "One of several clusters in the place; none restores all VMs and no settings"},
    {.name = "generation",
     .value = "N",
     .help = "Use older settings with the newest backups; a number or an ID"},
    {.name = "users",
     .help = "Replace this cluster's own users and permissions",
     .details = "A rehearsal restores users only with this option, and never tokens."},
    {.name = "no-ha", .help = "Leave out the settings of high availability"},
    {.name = "ignore-space", .help = "Begin although the VMs may not fit"},
    {0},
};

static const struct cli_option expire_options[] = {
    {.name = "keep-within",
     .value = "DURATION",
     .help = "Keep all that is needed to recover to any time within this age (required)"},
    {.name = "keep-daily", .value = "N", .help = "Also keep the last backup of each of N days"},
    {.name = "keep-weekly", .value = "N", .help = "Also keep the last backup of each of N weeks"},
    {.name = "keep-monthly", .value = "N", .help = "Also keep the last backup of each of N months"},
    {.name = "key-file", .value = "FILE", .help = "The password of a repository of restic"},
    {.name = "restic",
     .value = "REPOSITORY",
     .help = "Delete through this address; DIRECTORY is a read-only mount of it"},
    {.name = "credentials", .value = "FILE", .help = "With --restic: credentials that can delete"},
    {.name = "ca-file", .value = "FILE", .help = "With --restic: the certificate of a private CA"},
    {.name = "dry-run", .help = "Delete nothing, and list when each backup has arrived"},
    {0},
};

static const struct cli_option guest_options[] = {
    {.name = "if-open", .help = "Fail unless the backup is open on this host"},
    {0},
};

static const struct cli_option extract_options[] = {
    {.name = "output",
     .value = "FILE",
     .help = "Write to this new file (default: standard output)"},
    {.name = "tar", .help = "Write a directory as a tar archive"},
    {0},
};

static const struct cli_option open_options[] = {
    {.name = "idle",
     .value = "DURATION",
     .help = "Close it after so long without a request (default: 10min)"},
    {0},
};

static const struct cli_option restore_options[] = {
    {.name = "copy",
     .help = "Give it new MAC addresses and a new UUID, so that it can run beside the original"},
    {0},
};

static const struct cli_option delete_options[] = {
    {.name = "yes", .help = "Confirm that the backups are to be deleted"},
    {.name = "now", .help = "Free the space at once; it cannot be undone"},
    {.name = "no-series", .help = "Accept only the ID of a backup"},
    {.name = "with-increments", .help = "Also delete the backups that depend on this one"},
    {0},
};

const struct cli_command tool_catalog_command = {
    .name = "catalog",
    .summary = "List, verify and restore the backups of jobs",
    .notes = "PLACE is a registered name, or the path of a share. A SERIES is the backups "
             "that one job has made of one VM.",
    .examples = "lunvm catalog show vault web\n"
                "lunvm catalog restore vault 20300115T013002Z-9f3c1a2b web-monday --copy\n",
    .subcommands = CLI_COMMANDS(
        SUBCOMMAND("list", BACKUP_CATALOG_LIST, "PLACE", "List the series of a place",
                   cli_json_options),
        SUBCOMMAND("show", BACKUP_CATALOG_SHOW, "PLACE SERIES",
                   "List the backups of a series, or of the VMs with this name", cli_json_options),
        SUBCOMMAND("recover", BACKUP_CATALOG_RECOVER, "[ADDRESS...]",
                   "Restore the VMs and settings of a lost cluster", recover_options,
                   tool_outcome_options),
        SUBCOMMAND("kit", BACKUP_CATALOG_KIT, NULL,
                   "Print the addresses and keys that a recovery needs", NULL),
        SUBCOMMAND("expire", BACKUP_CATALOG_EXPIRE, "DIRECTORY",
                   "On the backup server: delete old backups of an append-only place",
                   expire_options, cli_json_options),
        SUBCOMMAND("set-aside", BACKUP_CATALOG_SET_ASIDE, "DIRECTORY TIME",
                   "On the backup server: hide all that has arrived since a time",
                   tool_outcome_options),
        SUBCOMMAND("files", BACKUP_CATALOG_FILES, "PLACE BACKUP [PATH]",
                   "List a guest's file systems, or a directory such as /sda1/etc", guest_options,
                   cli_json_options),
        SUBCOMMAND("extract", BACKUP_CATALOG_EXTRACT, "PLACE BACKUP PATH",
                   "Copy a guest's file or directory out of a backup", extract_options,
                   guest_options),
        SUBCOMMAND("open", BACKUP_CATALOG_OPEN, "PLACE BACKUP",
                   "Keep a backup ready for 'files' and 'extract'", open_options,
                   tool_outcome_options),
        SUBCOMMAND("close", BACKUP_CATALOG_CLOSE, "PLACE BACKUP",
                   "Close a backup that is open on this host", tool_outcome_options),
        SUBCOMMAND("verify", BACKUP_CATALOG_VERIFY, "PLACE BACKUP",
                   "Restore a backup without writing anything", tool_outcome_options),
        SUBCOMMAND("restore", BACKUP_CATALOG_RESTORE, "PLACE BACKUP NEW",
                   "Create a VM from a backup", restore_options, tool_salvage_options,
                   tool_outcome_options),
        SUBCOMMAND("undelete", BACKUP_CATALOG_UNDELETE, "PLACE SERIES",
                   "Keep the deleted backups of a series, or the chain of one backup",
                   tool_outcome_options),
        SUBCOMMAND("delete", BACKUP_CATALOG_DELETE, "PLACE SERIES",
                   "Delete all backups of a series, or the one backup with this ID", delete_options,
                   tool_outcome_options)),
};
