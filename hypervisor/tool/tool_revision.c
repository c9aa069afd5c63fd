// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/tool/tool_revision.h"

const struct cli_option tool_revision_options[] = {
    {.name = "if-revision",
     .value = "REVISION",
     .help = "Change nothing unless this is still the revision that was read",
     .details =
         "'lunvm show --json' has those of the settings and the notes, 'lunvm ha status "
         "--json' that of the HA settings, and 'lunvm backup-job list --json' that of a job."},
    {0},
};
