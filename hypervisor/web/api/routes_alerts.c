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
    {FIELD("ehlo", TEXT, "Mail: the name in the greeting (default: the host's full name)")},
    {FIELD("user", TEXT, "Mail: the login; an empty one removes it")},
    {FIELD("password", CONTENT, "Mail: its password, which is never returned"),
     .option = "password-file"},
    {FIELD("url", CONTENT, "The URL, or PagerDuty's integration key; it is never returned"),
     .option = "url-file"},
    {FIELD("proxy", TEXT, "http://HOST:PORT or https://HOST:PORT; an empty one removes it")},
    {FIELD("proxy_login", CONTENT,
           "The proxy's USER:PASSWORD, which is never returned; not in one request with password "
           "or url"),
     .option = "proxy-login-file"},
    {0},
};

const struct route routes_alerts[] = {
    {ROUTE("GET", "/alerts", "listAlerts", ADMINISTRATOR, QUERY),
     .summary = "List the destinations of alerts, and the conditions that were announced",
     .command = "lunvm alert list --json", .schema = "Alerts"},
    {ROUTE("POST", "/alerts", "addAlert", ADMINISTRATOR, TASK),
     .summary = "Add a destination for mail, a service or a webhook",
     .command = "lunvm alert add --json {destination}",
     .title = "Add the destination {destination}",
     .fields = {ROUTE_FIELDS({FIELD("destination", TEXT, "Its name"), .is_required = true},
                             {FIELD("type", TEXT,
                                    "mail, webhook, teams, pagerduty or apprise (default: webhook "
                                    "with a URL, else mail)")}),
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
