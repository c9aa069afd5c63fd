// SPDX-License-Identifier: Apache-2.0
// Routes of the alerts. A destination makes the hosts connect to any address, so all of them are
// for administrators.
#include "hypervisor/web/api/route_table.h"

static const struct field fields_destination[] = {
    {FIELD("level", TEXT, "Least level to send: info, warning (default) or error")},
    {FIELD("verify", SWITCH, "Check the receiver's certificate (default: on)")},
    {FIELD("to", TEXT, "Mail: the recipients, separated by commas")},
    {FIELD("from", TEXT, "Mail: the sender (default: the first recipient)")},
    {FIELD("server", TEXT, "Mail: HOST or HOST:PORT")},
    {FIELD("security", TEXT, "Mail: starttls (default), tls or none")},
    {FIELD("user", TEXT, "Mail: the login; an empty one removes it")},
    {FIELD("password", CONTENT, "Mail: its password, which is never returned"),
     .option = "password-file"},
    {FIELD("url", CONTENT, "A webhook's URL, which is never returned"), .option = "url-file"},
    {0},
};

const struct route routes_alerts[] = {
    {ROUTE("GET", "/alerts", "listAlerts", ADMINISTRATOR, QUERY),
     .summary = "List the destinations of alerts, and the conditions that were announced",
     .command = "lunvm alert list --json", .schema = "Alerts"},
    {ROUTE("POST", "/alerts", "addAlert", ADMINISTRATOR, TASK),
     .summary = "Add a destination for mail or a webhook",
     .command = "lunvm alert add --json {destination}",
     .title = "Add the destination {destination}",
     .fields = {ROUTE_FIELDS({FIELD("destination", TEXT, "Its name"), .is_required = true}),
                fields_destination}},
    {ROUTE("PATCH", "/alerts/{destination}", "changeAlert", ADMINISTRATOR, TASK),
     .summary = "Change a destination", .command = "lunvm alert set --json {destination}",
     .title = "Change the destination {destination}", .fields = {fields_destination}},
    {ROUTE("DELETE", "/alerts/{destination}", "removeAlert", ADMINISTRATOR, TASK),
     .summary = "Remove a destination, with what waits for it",
     .command = "lunvm alert remove --json {destination}",
     .title = "Remove the destination {destination}"},
    {ROUTE("POST", "/alerts/{destination}/test", "testAlert", ADMINISTRATOR, TASK),
     .summary = "Send a test from this host", .command = "lunvm alert test --json {destination}",
     .title = "Send a test to {destination}"},
    {0},
};
