// SPDX-License-Identifier: Apache-2.0
// Runs restic, 0.14 or later, on one repository. It gets the key and the credentials as files in
// memory, so they are in no process list, and none of the caller's RESTIC_ or AWS_ variables. What
// returns false has put one sentence into `why`.
#pragma once

#include <limits.h>

#include "base/host/child.h"

struct stop_request;

enum restic_backend { RESTIC_DIRECTORY, RESTIC_SFTP, RESTIC_S3, RESTIC_REST, RESTIC_UNKNOWN };

enum { RESTIC_OWNER_BYTES = 16 };

// No text is NULL; one that is not used is empty.
struct restic {
    const char *address, *key;
    const char *access_key, *secret_key; // of S3, or the user and password of a REST server
    const char *region, *ca_file;
    const char *ssh_config;    // of SFTP
    struct stop_request *stop; // or NULL
    // The open repository, or 0. restic creates missing directories, so after an unmount it would
    // go on writing below the mount point, and succeed.
    int directory;
    // Unless it is empty, the host name in each lock begins with it (restic_locks.h). Needs root.
    char owner[RESTIC_OWNER_BYTES];
    bool has_no_cache;
};

enum restic_backend restic_backend_of(const char *address);
// Adds the destination for ssh, from sftp:[USER@]HOST:PATH or sftp://[USER@]HOST[:PORT]/PATH. False
// if the address is invalid.
bool restic_add_login(const char *address, struct text *login);

// `directory` may be NULL. The child ends with this thread. Call child_release in any case.
bool restic_start(const struct restic *restic, const char *const *arguments, const char *directory,
                  struct child *child, struct text *why);
// Waits for its success. It is interrupted on a stop request, and after `limit_s` unless that is 0.
// The code is CODE_BUSY if a lock was in its way.
bool restic_wait(const struct restic *restic, struct child *child, unsigned limit_s,
                 struct text *why);

bool restic_run(const struct restic *restic, const char *const *arguments, unsigned limit_s,
                struct text *why);
// The JSON that it prints, which the caller releases, or NULL.
struct json_object *restic_ask(const struct restic *restic, const char *const *arguments,
                               unsigned limit_s, struct text *why);
// The repository's configuration, likewise. It proves that the repository answers to the key.
struct json_object *restic_read_config(const struct restic *restic, struct text *why);
