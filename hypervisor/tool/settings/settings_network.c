// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/tool/settings/settings_network.h"

#include <string.h>

#include "base/cleanup.h"
#include "base/cli/json.h"
#include "base/cli/table.h"
#include "base/escape.h"
#include "base/json.h"
#include "hypervisor/link/members.h"
#include "hypervisor/link/network.h"
#include "hypervisor/link/nodes.h"
#include "hypervisor/operations/power/host_steps.h"
#include "hypervisor/store/store.h"
#include "hypervisor/tool/tool.h"

enum { PROBLEM_BYTES = 800 };

// A row for each host that is up, with its address and why this host cannot use that.
static bool survey(const struct network *network, bool probes, struct json_object *rows,
                   struct text *why)
{
    static struct nodes nodes;
    struct members members;
    if (*network->text == '\0')
        return true;
    if (!nodes_read(&nodes, why))
        return false;
    members_read(&members);
    for (unsigned i = 0; i < nodes.count; i++) {
        const struct node *node = &nodes.each[i];
        char address[INET6_ADDRSTRLEN] = "";
        TEXT(problem, PROBLEM_BYTES);
        if ((members.online >> i & 1) == 0)
            continue;
        if (network_ask(network, node->name, address, &problem) && probes)
            network_probe(network, node->name, address, &problem);
        struct json_object *row = json_append_object(rows);
        json_add_text(row, "host", node->name);
        json_add_text(row, "address", *address != '\0' ? address : NULL);
        json_add_flag(row, "is_first_link", strcmp(address, node->addresses[0]) == 0);
        json_add_text(row, "error", problem.length > 0 ? problem.bytes : NULL);
    }
    return true;
}

static void warn(struct json_object *rows)
{
    bool is_first_link = false;
    for (size_t i = 0; i < json_length(rows); i++) {
        const char *error = json_string(json_at(rows, i), "error");
        is_first_link = is_first_link || json_flag(json_at(rows, i), "is_first_link");
        if (error != NULL)
            tool_warn("warning: %s; migrations to that host use corosync's links", error);
    }
    if (is_first_link)
        tool_warn("warning: this is corosync's first link, which a migration can congest");
}

static int show(const struct cli_call *call, struct text *why)
{
    CLEANUP_JSON struct json_object *all = json_object_new_object();
    struct network network;
    struct cli_table table;
    if (!network_load(&network, why))
        return tool_fail_why(CODE_SETTINGS, why);
    json_add_text(all, "network", *network.text != '\0' ? network.text : NULL);
    struct json_object *rows = json_add_array(all, "hosts");
    if (!survey(&network, true, rows, why))
        return tool_fail_why(CODE_NO_CLUSTER, why);
    if (cli_has(call, "json")) {
        cli_json_print(all);
        return TOOL_EXIT_OK;
    }
    escape_printf("network: %s\n", json_text_or(all, "network", "none; corosync's links are used"));
    if (json_length(rows) == 0)
        return TOOL_EXIT_OK;
    cli_table_init(&table, "HOST\tADDRESS\tANSWERS");
    for (size_t i = 0; i < json_length(rows); i++) {
        struct json_object *row = json_at(rows, i);
        cli_table_add(&table, "%s", json_text(row, "host"));
        cli_table_add(&table, "%s", json_text_or(row, "address", "-"));
        cli_table_add(&table, "%s", json_string(row, "error") == NULL ? "yes" : "no");
    }
    cli_table_finish(&table, stdout);
    (void)fflush(stdout);
    warn(rows);
    return TOOL_EXIT_OK;
}

static bool check_hosts(const struct network *network, struct text *why)
{
    CLEANUP_JSON struct json_object *rows = json_object_new_array();
    if (!survey(network, false, rows, why))
        return false;
    for (size_t i = 0; i < json_length(rows); i++) {
        const char *error = json_string(json_at(rows, i), "error");
        if (error != NULL)
            text_fail(why, CODE_HOST_REFUSED, "%s; ", error);
        for (size_t j = 0; j < i && error == NULL; j++) {
            const char *address = json_text(json_at(rows, i), "address");
            if (strcmp(address, json_text(json_at(rows, j), "address")) == 0)
                text_fail(why, CODE_HOST_REFUSED, "%s and %s both have the address %s; ",
                          json_text(json_at(rows, j), "host"), json_text(json_at(rows, i), "host"),
                          address);
        }
    }
    if (why->length > 0)
        text_add(why, "nothing was changed; use --force to name the network anyway");
    return why->length == 0;
}

static int set(const struct cli_call *call, struct text *why)
{
    CLEANUP_JSON struct json_object *rows = json_object_new_array();
    struct network network;
    if (cli_has(call, "json"))
        tool_outcome_keep();
    if (!network_parse(call->operands[0], &network, why))
        return tool_refuse("%s", why->bytes);
    if ((!cli_has(call, "force") && !check_hosts(&network, why)) || !network_store(&network, why))
        return tool_fail_why(CODE_SETTINGS, why);
    if (!host_step_run_everywhere("network", "", why))
        tool_warn("warning: not every host uses the setting yet: %s", why->bytes);
    else if (survey(&network, true, rows, why))
        warn(rows);
    tool_say("Migrations and standbys use %s from now on. Those that have begun stay as they are.",
             *network.text != '\0' ? network.text : "corosync's links");
    return TOOL_EXIT_OK;
}

int settings_network(const struct cli_call *call)
{
    TEXT(why, STORE_WHY_BYTES);
    return call->operand_count == 0 ? show(call, &why) : set(call, &why);
}
