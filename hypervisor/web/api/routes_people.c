// SPDX-License-Identifier: Apache-2.0
// Routes of users, their permissions and their credentials.
#include "hypervisor/web/api/route_table.h"

static const struct field fields_password[] = {
    {FIELD("password", TEXT, "8 to 256 bytes"), .is_required = true},
    {0},
};

static const struct field fields_role[] = {
    {FIELD("role", TEXT, "viewer, operator or administrator"), .is_required = true},
    {0},
};

static const struct field fields_scope[] = {
    {FIELD("folder", TEXT,
           "The VMs of this folder and its subfolders (default: the whole cluster)")},
    {FIELD("tag", TEXT, "Or the VMs with this tag")},
    {0},
};

static const struct field fields_proof[] = {
    {FIELD("password", TEXT, "The caller's present password"), .is_required = true},
    {FIELD("code", TEXT, "A one-time code, if the caller has a second factor")},
    {0},
};

const struct route routes_people[] = {
    {ROUTE("GET", "/users", "listUsers", ADMINISTRATOR, USERS),
     .summary = "List the stored users, and the accounts that have a role", .schema = "Users"},
    {ROUTE("POST", "/users", "createUser", ADMINISTRATOR, USERS),
     .summary = "Create a user for the whole cluster, and give it a first permission",
     .schema = "User",
     .fields = {ROUTE_FIELDS(
                    {FIELD("name", TEXT, "Letters, digits and . _ @ -"), .is_required = true},
                    {FIELD("role", TEXT, "viewer, operator or administrator (default: none)")}),
                fields_password, fields_scope}},
    {ROUTE("DELETE", "/users/{user}", "deleteUser", ADMINISTRATOR, USERS),
     .summary = "Delete a stored user, or the permissions, second factor and tokens of an account",
     .schema = "User"},
    {ROUTE("PUT", "/users/{user}/password", "setUserPassword", ADMINISTRATOR, USERS),
     .summary = "Set a stored user's password, which ends their sessions", .schema = "User",
     .fields = {fields_password}},
    {ROUTE("POST", "/users/{user}/disable", "disableUser", ADMINISTRATOR, USERS),
     .summary = "End a user's sessions, and refuse their logins and tokens", .schema = "User"},
    {ROUTE("POST", "/users/{user}/enable", "enableUser", ADMINISTRATOR, USERS),
     .summary = "Let a disabled user in again", .schema = "User"},
    {ROUTE("DELETE", "/users/{user}/totp", "resetUserTotp", ADMINISTRATOR, USERS),
     .summary = "Remove a user's second factor, which ends their sessions", .schema = "User"},
    {ROUTE("PUT", "/users/{user}/permissions", "grantPermission", ADMINISTRATOR, USERS),
     .summary = "Set a user's role in the cluster, on a folder or on a tag", .schema = "User",
     .fields = {fields_role, fields_scope}},
    {ROUTE("DELETE", "/users/{user}/permissions", "revokePermission", ADMINISTRATOR, USERS),
     .summary = "Take that role away", .schema = "User", .fields = {fields_scope}},

    {ROUTE("GET", "/account", "getAccount", VIEWER, ACCOUNT), .summary = "Show the caller's user",
     .schema = "User", .is_filtered = true},
    {ROUTE("PUT", "/account/password", "changePassword", VIEWER, ACCOUNT),
     .summary = "Change the password of the caller, who is a stored user", .schema = "User",
     .is_filtered = true,
     .fields = {fields_proof, ROUTE_FIELDS({FIELD("new_password", TEXT, "8 to 256 bytes"),
                                            .is_required = true})}},
    {ROUTE("POST", "/account/totp", "beginTotp", VIEWER, ACCOUNT), .is_for_enrolment = true,
     .summary = "Make a key for an authenticator app; it counts once it is confirmed",
     .schema = "TotpKey", .is_filtered = true, .fields = {fields_proof}},
    {ROUTE("PUT", "/account/totp", "confirmTotp", VIEWER, ACCOUNT), .is_for_enrolment = true,
     .summary = "Confirm that key in the same session, which ends the caller's other sessions",
     .schema = "User", .is_filtered = true,
     .fields = {ROUTE_FIELDS(
         {FIELD("code", TEXT, "The app's present code"), .is_required = true})}},
    {ROUTE("POST", "/account/totp/remove", "removeTotp", VIEWER, ACCOUNT),
     .summary = "Remove the caller's second factor", .schema = "User", .is_filtered = true,
     .fields = {fields_proof}},

    {ROUTE("GET", "/groups", "listGroups", ADMINISTRATOR, GROUPS),
     .summary = "List the groups that have a permission", .schema = "Groups"},
    {ROUTE("PUT", "/groups/{group}/permissions", "grantGroup", ADMINISTRATOR, GROUPS),
     .summary = "Set the role of a group's members in the cluster, on a folder or on a tag",
     .schema = "Group", .fields = {fields_role, fields_scope}},
    {ROUTE("DELETE", "/groups/{group}/permissions", "revokeGroup", ADMINISTRATOR, GROUPS),
     .summary = "Take that role away from a group", .schema = "Group", .fields = {fields_scope}},

    {ROUTE("GET", "/policy", "getPolicy", ADMINISTRATOR, POLICY),
     .summary = "Show the cluster's rule for logins", .schema = "Policy"},
    {ROUTE("PUT", "/policy", "setPolicy", ADMINISTRATOR, POLICY),
     .summary = "Make the second factor mandatory or optional", .schema = "Policy",
     .fields = {ROUTE_FIELDS(
         {FIELD("second_factor", TEXT, "required or optional"), .is_required = true})}},

    {ROUTE("GET", "/certificate", "getCertificate", ADMINISTRATOR, CERTIFICATE),
     .summary = "Show this host's TLS certificate", .schema = "Certificate"},
    {ROUTE("PUT", "/certificate", "setCertificate", ADMINISTRATOR, CERTIFICATE),
     .summary = "Check a certificate, and use it for this host's new connections",
     .schema = "Certificate",
     .fields = {ROUTE_FIELDS(
         {FIELD("certificate", CONTENT, "With its chain, in PEM format"), .is_required = true},
         {FIELD("key", CONTENT, "Its private key (default: in the same text)")},
         {FIELD("dry_run", FLAG, "Only check and show it")})}},
    {ROUTE("DELETE", "/certificate", "resetCertificate", ADMINISTRATOR, CERTIFICATE),
     .summary = "Return to this host's self-signed certificate", .schema = "Certificate"},
    {0},
};
