// SPDX-License-Identifier: Apache-2.0
// The routes of the API. One table gives the front and the broker the role that each needs, gives
// the broker the command to run and the arguments to accept, and generates the OpenAPI document.
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>

#include "hypervisor/web/api/role.h"

#define API_PREFIX "/api/v1"

// A command runs as root, so every value that it could take for a path has a kind that confines it
// to the volumes (broker/places.h).
enum field_kind {
    FIELD_FLAG,
    FIELD_NUMBER,
    FIELD_TEXT,      // a string or a whole number; never opened as a file
    FIELD_SWITCH,    // the same, or a boolean for "on" and "off"
    FIELD_CONTENT,   // a long string, which the command reads from a file
    FIELD_SSH_KEY,   // a public key, or "none"
    FIELD_NEW_VM,    // a name, or a new directory
    FIELD_VM_DISK,   // the same, a colon, and a disk's name or ID
    FIELD_DIRECTORY, // one that exists
    FIELD_FILE,      // a regular file, which is only read
    FIELD_IMAGE,     // a regular file that is named like a disk or CD image
    FIELD_DISK,      // an image, or the size of a new disk
    FIELD_OWN_DISK,  // an image, or a word that the command looks up among the VM's disks
    FIELD_CD,        // an image, "empty" or "none"
    FIELD_SOURCE,    // a VM in the place that the field "place" names, or else one on a volume
    FIELD_NEW_OVA,
    FIELD_NEW_IMAGE,
    FIELD_NEW_BACKUP,
};

struct field {
    const char *name; // NULL ends a set
    enum field_kind kind;
    const char *help;
    const char *option;   // NULL: the name, with dashes for underscores
    const char *if_empty; // what an empty array stands for in a declaration
    bool is_required;
    bool repeats;            // an array, or one value
    bool concerns_other_vms; // so it needs the route's role in the whole cluster
};

enum handler {
    HANDLER_QUERY, // the reply is the JSON that the command prints
    HANDLER_TASK,  // the command runs as a task
    HANDLER_LOGIN,
    HANDLER_SESSION,
    HANDLER_LOGOUT,
    HANDLER_TOKENS,
    HANDLER_TOKEN_CREATE,
    HANDLER_TOKEN_REVOKE,
    HANDLER_STATUS,
    HANDLER_STREAM,
    HANDLER_INVENTORY,
    HANDLER_TASKS,
    HANDLER_TASK_SHOW,
    HANDLER_TASK_CANCEL,
    HANDLER_FILES,
    HANDLER_UPLOAD,
    HANDLER_DOWNLOAD,
    HANDLER_EXTRACT,
    HANDLER_UPLOAD_CHECK,
    HANDLER_DIRECTORY_CREATE,
    HANDLER_FILE_DELETE,
    HANDLER_SCREENSHOT,
    HANDLER_SCREEN,
    HANDLER_SERIAL,
    HANDLER_METRICS,
    HANDLER_OPENAPI,
    HANDLER_USERS,
    HANDLER_GROUPS,
    HANDLER_POLICY,
    HANDLER_CERTIFICATE,
    HANDLER_ACCOUNT,
    HANDLER_COUNT,
};

enum { ROUTE_FIELD_SETS = 8, ROUTE_PARAMETERS = 2, ROUTE_NAME_BYTES = 32 };

struct route {
    const char *method; // NULL ends a table
    const char *path;   // "/api/v1/vms/{vm}"
    const char *id;     // the operationId
    enum role role;
    enum handler handler;
    const char *summary;
    // "lunvm clone --json {vm} {name}". A word in braces is an operand: a parameter of the path, or
    // a field. All other fields become options.
    const char *command;
    const char *title;  // of the task, with such words: "Clone {vm} to {name}"
    const char *schema; // of the reply, in schemas/
    const struct field *fields[ROUTE_FIELD_SETS];
    unsigned cache_s; // callers share the output of an expensive query for so long
    bool is_rationed; // ... or longer if it is slow, and also after a change (query_cache.h)
    bool is_filtered; // the role on some VMs suffices, and the handler shows only those (access.h)
    bool declares;    // {vm} is created if there is none (broker/declaring.h)
    bool is_cancellable;   // SIGINT makes the command undo its work
    bool is_for_enrolment; // open to a session that must first set up a second factor
    bool is_for_emergency; // it can end a hang, so a host's copy of the users suffices (rule 110)
};

#define ROUTE_FIELDS(...) ((const struct field[]){__VA_ARGS__, {0}})

extern const struct route routes_monitor[], routes_alerts[];
extern const struct route routes_service[], routes_cluster[], routes_storage[], routes_vms[];
extern const struct route routes_people[], routes_filing[], routes_inventory[];
extern const struct route routes_import[], routes_protection[], routes_tolerance[];

// The route with this index, counted over all tables; NULL after the last.
const struct route *route_at(size_t index);
// The same for the route's fields.
const struct field *route_field_at(const struct route *route, size_t index);
const struct field *route_find_field(const struct route *route, const char *name);
// Whether the fields are members of a JSON body. Otherwise they are parameters of the query.
bool route_has_body(const struct route *route);
// Whether it accepts ?wait=.
bool route_can_wait(const struct route *route);
bool route_is_websocket(const struct route *route);

// Where the caller needs the route's role. An administrator's route may reach beyond its VM, so it
// has SCOPE_VM only if it `is_filtered`.
enum scope {
    SCOPE_CLUSTER,
    SCOPE_VM,       // on {vm}
    SCOPE_FILTERED, // on any VM
};
enum scope route_scope(const struct route *route);
// Whether it can set a VM's folder and tags.
bool route_files_vm(const struct route *route);

struct route_match {
    const struct route *route;
    size_t parameter_count;
    struct {
        char name[ROUTE_NAME_BYTES];
        char value[PATH_MAX]; // decoded, and not empty
    } parameters[ROUTE_PARAMETERS];
    char allowed[64]; // the methods of this path, for the header Allow
};

// `path` is still percent-encoded. Returns 0, or the HTTP status 404 or 405.
int route_find(const char *method, const char *path, struct route_match *match);
// NULL if the path has no such parameter.
const char *route_parameter(const struct route_match *match, const char *name);

// Decodes `length` bytes. False if an escape is invalid or a zero byte, or the result does not fit.
bool percent_decode(const char *from, size_t length, char *to, size_t capacity);
