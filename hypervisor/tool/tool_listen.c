// SPDX-License-Identifier: Apache-2.0
// lunvm service and lunvm listen, and the check of what commands promise in their name.
#include <unistd.h>

#include "base/text.h"
#include "fs/protocol/promises/promise.h"
#include "hypervisor/service/service.h"
#include "hypervisor/tool/tool.h"

enum { WHY_BYTES = 600 };
enum { SERVICE, LISTEN };

void tool_check_promise(const char *ability, const char *path)
{
    TEXT(warning, WHY_BYTES);
    if (!promise_is_kept(ability, path, &warning))
        tool_warn("warning: %s", warning.bytes);
}

static int run_service(const struct cli_call *call)
{
    const struct service_config config = {.is_listener_only = call->command->id == LISTEN,
                                          .execute_helper = tool_execute_helper};
    TEXT(why, WHY_BYTES);
    if (!config.is_listener_only && geteuid() != 0)
        return tool_fail(CODE_PERMISSION, "permission denied: run as root");
    service_run(&config, &why);
    return tool_fail_why(CODE_HOST_STEP, &why);
}

// --- command line --------------------------------------------------------------------------------

const struct cli_command tool_service_command = {
    .name = "service",
    .id = SERVICE,
    .summary = "Run this host's service: listen, watch, and run the jobs that are due",
    .notes =
        "lunvm-listen.service runs this. It does all that 'lunvm host listen' does, and starts "
        "snapshot schedules, replication and backup jobs. It opens its port only while "
        "this host is in a cluster with a key. VMs and jobs keep running without it.",
    .examples = "systemctl enable --now lunvm-listen\n",
    .run = run_service,
};

const struct cli_command tool_listen_command = {
    .name = "listen",
    .id = LISTEN,
    .summary = "Accept incoming live migrations, as the service does, but run no jobs",
    .notes =
        "Also lets other nodes see this node's screens and load, and start VMs here, keeps "
        "the restart plan of high availability current, makes standbys for fault-tolerant "
        "VMs, and runs 'lunvm host monitor'. Runs until it is stopped. Migrated VMs keep running "
        "without it.",
    .examples = "lunvm host listen\n",
    .run = run_service,
};
