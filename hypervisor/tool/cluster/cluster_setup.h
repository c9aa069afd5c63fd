// SPDX-License-Identifier: Apache-2.0
// The steps that `lunvm cluster` adds to `lunfs cluster`. Each looks first and changes only what is
// missing, so a command that is repeated, or was killed, completes the work.
//
// The first host has no quorum, and so no volume, when its command ends. What concerns the whole
// cluster is therefore done by whichever command is the first that can:
//
//   h1: init   its services
//   h2: join   its services; the volume is mounted: the first login
//   h3: join   its services; all hosts are there: high availability
//
// A step that fails has reported why, and returns false.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "hypervisor/store/record.h"

enum { SETUP_WHY_BYTES = 4096 };

struct cluster_setup {
    bool is_dry_run, wants_ha, wants_console;
    uint64_t timeout_ms;
    const char *mount;
    struct json_object *actions; // the sentences of cluster_setup_announce
};

// Reports a change that is about to be made. False in a dry run: the caller then skips it.
bool cluster_setup_announce(struct cluster_setup *setup, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
// `input` may be NULL.
bool cluster_setup_run(const char *const *arguments, const char *input);
// Reports `why`, and returns false.
bool cluster_setup_fail(const struct text *why);

// What has been done for the whole cluster. It is not done again after an administrator has undone
// it.
struct setup_progress {
    struct json_object *stored;
    uint64_t version;
    char first_user[RECORD_NAME_BYTES]; // from before it is created
    bool has_login, has_ha;
};

void setup_progress_release(struct setup_progress *progress);
#define SETUP_PROGRESS(name)                                                                       \
    __attribute__((cleanup(setup_progress_release))) struct setup_progress name = {.stored = NULL}
// Except in a dry run, the commands of other hosts wait until `record` is closed.
bool setup_progress_take(const struct cluster_setup *setup, struct record *record,
                         struct setup_progress *progress);
bool setup_progress_store(struct record *record, const struct setup_progress *progress);

// host_services.c. The check changes nothing, and comes before the LUN is formatted.
bool host_services_check(const struct cluster_setup *setup);
bool host_services_start(struct cluster_setup *setup);
// For a cluster that only grows: acts as --no-console if this host's console is off.
void host_services_keep_console_off(struct cluster_setup *setup);
// These two need the volume.
bool first_login_create(struct cluster_setup *setup);
// Succeeds with a note while other hosts have yet to join.
bool first_ha_enable(struct cluster_setup *setup);
