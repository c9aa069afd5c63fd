// SPDX-License-Identifier: Apache-2.0
// lunfs metrics.
#include <limits.h>
#include <unistd.h>

#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/tool/metrics/metrics_server.h"
#include "fs/tool/metrics/scrape.h"
#include "fs/tool/metrics/volume_metrics.h"

static int run_server(const struct cli_call *call, const struct scrape_request *request)
{
    struct metrics_address address;
    TEXT(why, 512);
    if (request->is_json || request->refreshes || cli_has(call, "describe"))
        return cli_refuse(call, "--listen cannot be combined with other options");
    if (!metrics_address_parse(cli_value(call, "listen"), &address))
        return cli_refuse(call, "invalid address '%s' (examples: 7444, 192.0.2.1:7444, [::]:7444)",
                          cli_value(call, "listen"));
    return metrics_serve(&address, request, &why) ? TOOL_EXIT_OK
                                                  : tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
}

static int run_metrics(const struct cli_call *call)
{
    const struct scrape_request request = {
        .mount = call->operands[0],
        .is_json = cli_has(call, "json"),
        .refreshes = cli_has(call, "refresh"),
        .is_light = cli_has(call, "no-renewal"),
    };
    TEXT(why, PATH_MAX + 512);
    if (cli_has(call, "listen"))
        return run_server(call, &request);
    if (cli_has(call, "describe")) {
        metrics_describe(volume_metrics, VOLUME_METRIC_COUNT, request.is_json, stdout);
        return TOOL_EXIT_OK;
    }
    if (request.refreshes && geteuid() != 0)
        return tool_fail(TOOL_EXIT_FAILURE, "permission denied: run --refresh as root");
    return scrape_print(&request, stdout, &why) ? TOOL_EXIT_OK
                                                : tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
}

static const struct cli_option metrics_options[] = {
    {.name = "listen",
     .value = "[ADDRESS:]PORT",
     .help = "Serve the metrics over HTTP at /metrics (default address: 127.0.0.1)",
     .details = "There is no TLS and no login. The unit lunfs-metrics.service runs this without "
                "privileges."},
    {.name = "refresh",
     .help = "Measure the provisioned space now",
     .details = "This examines every file, and needs root. Otherwise the last figure is shown, and "
                "a call by root renews it in the background once an hour."},
    {.name = "no-renewal", .help = "Do not renew that figure in the background"},
    {.name = "describe", .help = "List the metrics with their types and meanings"},
    {0},
};

const struct cli_command tool_metrics_command = {
    .name = "metrics",
    .operands = "[MOUNT]",
    .summary = "Print or serve metrics for Prometheus",
    .notes = "Without MOUNT, it covers all volumes that this host has mounted or mounts at boot.",
    .examples = "lunfs metrics\n"
                "lunfs metrics --listen 192.0.2.1:7444\n",
    .options = {metrics_options, cli_json_options},
    .run = run_metrics,
};
