// SPDX-License-Identifier: Apache-2.0
// One request in its worker, and the ways to answer it. A handler answers exactly once.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fs/protocol/event_post.h"
#include "hypervisor/manage/settings/user_layout.h"
#include "hypervisor/vm/vm_labels.h"
#include "hypervisor/web/api/limits.h"
#include "hypervisor/web/api/route.h"

struct json_object;

enum { CALLER_DOUBT_BYTES = 600 };

// A role on the VMs of a folder and its subfolders, or on those with a tag.
struct permission {
    enum role role;
    bool is_tag;
    char name[VM_FOLDER_BYTES];
};

struct caller {
    char user[USER_NAME_BYTES];
    char id[17];         // of a stored user; empty for an account of the host
    char stamp[17];      // that the user had when the session began
    enum role role;      // in the whole cluster
    enum role best_role; // on any VM
    struct permission permissions[WEB_PERMISSIONS_PER_CALLER];
    unsigned permission_count;
    const char *token, *session; // as presented; at most one
    const char *address;
    char csrf[65];                  // of the session
    char origin[96];                // for events: "web 192.0.2.7"
    bool must_enrol;                // a second factor is required, and the session's user has none
    bool is_unconfirmed;            // it is known only from this node's copy of the users
    bool is_degraded;               // the roles are lowered because no volume can confirm them
    char doubt[CALLER_DOUBT_BYTES]; // why not, if that is known
};

struct request {
    int channel;
    const char *programs; // the directory of lunvm and lunfs
    struct caller caller;
    struct route_match match;
    struct json_object *values;      // fields.h
    char vm[PATH_MAX];               // the directory of {vm}, or empty
    char vm_id[PERSISTENT_ID_BYTES]; // its ID; empty if it is no whole VM, or a hidden one
    bool is_new_vm;                  // {vm} does not exist, and the route declares it
    int64_t upload_bytes;
    const char *warnings; // the file for those of a task's command
};

// Sends the head of a reply (channel.h), and releases `head`, which may be NULL. `length` -1: the
// body lasts until the worker ends.
bool request_reply_head(struct request *request, int status, const char *type, int64_t length,
                        struct json_object *head);
void request_reply_bytes(struct request *request, const char *type, const char *bytes,
                         size_t length);
// Releases `value` and `head`. Without a value the reply has no body.
void request_reply_json(struct request *request, int status, struct json_object *value,
                        struct json_object *head);
// Replies {"error": ..., "code": ...}. Returns false, for the caller to return.
bool request_refuse(struct request *request, int status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
// The same with the sentence of `why`, and with its code if it has one.
bool request_refuse_why(struct request *request, int status, const struct text *why);
// The same for a failed system call on `path`.
bool request_refuse_errno(struct request *request, const char *path, int error);

// Records what the caller has done in the event history and the log. `path` selects the volume;
// NULL: all.
void request_record(const struct request *request, enum event_level level, const char *kind,
                    const char *path, const char *format, ...)
    __attribute__((format(printf, 5, 6)));
