// SPDX-License-Identifier: Apache-2.0
#include "fs/protocol/setup/cluster_options.h"

#include "base/cli/value.h"

enum { TIMEOUT_MS_DEFAULT = 120000 };

const struct cli_option cluster_common_options[] = {
    {.name = "dry-run",
     .letters = "n",
     .help = "Run the checks and print the steps, but change nothing"},
    {.name = "timeout",
     .value = "TIME",
     .help =
         "How long to wait for corosync, for other hosts and for the mount (default: 2min each)"},
    {0},
};

const struct cli_option cluster_mount_options[] = {
    {.name = "options",
     .letters = "o",
     .value = "OPTIONS",
     .help = "Further mount options for the new fstab entry",
     .details = "Those given to init apply to all hosts, and those given to join to that host.",
     .repeats = true},
    {0},
};

const struct cli_option cluster_init_options[] = {
    {.name = "node",
     .value = "NAME[=ADDRESS]",
     .help = "A host of the new cluster; list all of them, including this one",
     .details = "Up to 8 addresses, separated by commas, make redundant corosync links. Without an "
                "address, NAME is resolved.",
     .repeats = true},
    {.name = "name", .value = "CLUSTER", .help = "Name of the new cluster (default: lunfs)"},
    {.name = "label", .letters = "L", .value = "LABEL", .help = "Label of the new volume"},
    {.name = "encrypt",
     .help = "Encrypt the new volume with LUKS2",
     .details = "The command prints a recovery key, which each joining host asks for."},
    {.name = "use-existing", .help = "Keep the lunfs volume that DEVICE already holds"},
    {.name = "force",
     .letters = "f",
     .help = "Format DEVICE even if it holds data",
     .details = "A volume that a host has mounted, or whose UUID is in this host's /etc/fstab, is "
                "never formatted."},
    {.name = "erase",
     .value = "LABEL|UUID",
     .help = "With --force: the label or UUID of what DEVICE holds",
     .details = "Other labelled data is then refused. Without it, the command asks on a terminal, "
                "and otherwise only names what it destroys."},
    {0},
};

const struct cli_option cluster_unlock_options[] = {
    {.name = "unlock",
     .value = "file|tpm|URL",
     .help = "How this host keeps the key of an encrypted volume",
     .details = "In a file, sealed by its TPM, or bound to the Tang server at URL, which ends in "
                "#THUMBPRINT. The default is file, and for a join what init was given."},
    {.name = "key-file",
     .value = "FILE",
     .help = "Read the recovery key or passphrase from FILE, or with - from standard input",
     .details =
         "For several volumes it has one in each line. A new volume gets it as its passphrase."},
    {0},
};

bool cluster_options_timeout(const struct cli_call *call, uint64_t *timeout_ms, struct text *why)
{
    static const struct value_rule rule = {
        .name = "--timeout", .example = "5min", .min = 1000, .max = 24 * 3600 * 1000};
    *timeout_ms = TIMEOUT_MS_DEFAULT;
    return !cli_has(call, "timeout") ||
           value_parse_duration(cli_value(call, "timeout"), &rule, timeout_ms, why);
}
