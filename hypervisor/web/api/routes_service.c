// SPDX-License-Identifier: Apache-2.0
// Routes of the service itself: logins, tokens, tasks and events.
#include "hypervisor/web/api/route_table.h"

const struct route routes_service[] = {
    {ROUTE("POST", "/session", "login", NONE, LOGIN), .summary = "Log in with a password",
     .schema = "Session",
     .fields = {ROUTE_FIELDS(
         {FIELD("user", TEXT, "A stored user, or an account of this host"), .is_required = true},
         {FIELD("password", TEXT, "Its password"), .is_required = true},
         {FIELD("code", TEXT, "A one-time code, if the user has a second factor")})}},
    {ROUTE("GET", "/session", "getSession", VIEWER, SESSION), .is_for_enrolment = true,
     .is_filtered = true, .summary = "Show the caller's user and role", .schema = "Session"},
    {ROUTE("DELETE", "/session", "logout", VIEWER, LOGOUT), .is_for_enrolment = true,
     .is_filtered = true, .summary = "Log out"},

    {ROUTE("GET", "/tokens", "listTokens", VIEWER, TOKENS), .is_filtered = true,
     .summary = "List the caller's API tokens, or all for an administrator", .schema = "Tokens"},
    {ROUTE("POST", "/tokens", "createToken", VIEWER, TOKEN_CREATE), .is_filtered = true,
     .summary = "Create an API token; needs a login with a password", .schema = "NewToken",
     .fields = {ROUTE_FIELDS(
         {FIELD("name", TEXT, "What the token is for"), .is_required = true},
         {FIELD("role", TEXT, "viewer (default), operator or administrator; at most the caller's")},
         {FIELD("expires_days", NUMBER, "Days until it expires (default: 90)")},
         {FIELD("never_expires", FLAG, "It does not expire; excludes expires_days")})}},
    {ROUTE("DELETE", "/tokens/{id}", "revokeToken", VIEWER, TOKEN_REVOKE), .is_filtered = true,
     .summary = "Revoke one of the caller's API tokens, or any for an administrator"},

    {ROUTE("GET", "/status", "getStatus", VIEWER, STATUS), .is_filtered = true,
     .summary = "Show whether this node can use its volumes", .schema = "Status"},
    {ROUTE("GET", "/stream", "stream", VIEWER, STREAM), .is_filtered = true,
     .summary = "Stream the server-sent events 'status', 'task' and 'event'",
     .fields = {ROUTE_FIELDS({FIELD("vms", FLAG, "Also 'vms', with the changes of /inventory")})}},
    {ROUTE("GET", "/events", "listEvents", VIEWER, QUERY), .is_filtered = true,
     .summary = "List the cluster's events", .command = "lunfs events --json", .schema = "Events",
     .fields = {ROUTE_FIELDS(
         {FIELD("last", NUMBER, "Only so many of the newest")},
         {FIELD("since", TEXT, "Only from this time on, or of this period")},
         {FIELD("vm", TEXT, "Only with this VM name or ID")},
         {FIELD("vm_id", TEXT,
                "Only of this VM; with vm, also older events with that name and no ID")},
         {FIELD("kind", TEXT, "Only kinds that begin with this")})}},

    {ROUTE("GET", "/tasks", "listTasks", VIEWER, TASKS), .is_filtered = true,
     .summary = "List this node's tasks, newest first", .schema = "Tasks"},
    {ROUTE("GET", "/tasks/{id}", "getTask", VIEWER, TASK_SHOW), .is_filtered = true,
     .summary = "Show a task of any host", .schema = "Task"},
    {ROUTE("POST", "/tasks/{id}/cancel", "cancelTask", OPERATOR, TASK_CANCEL), .is_filtered = true,
     .summary = "Cancel a task that the caller's role could have started", .schema = "Task"},

    {ROUTE("GET", "/openapi.json", "getOpenApi", VIEWER, OPENAPI), .is_filtered = true,
     .summary = "Get this document", .schema = "OpenApi"},
    {.method = "GET",
     .path = "/metrics",
     .id = "getMetrics",
     .role = ROLE_VIEWER,
     .handler = HANDLER_METRICS,
     .summary = "Get this node's metrics in the text format of Prometheus"},
    {0},
};
