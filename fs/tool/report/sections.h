// SPDX-License-Identifier: Apache-2.0
// What goes into a bug report. Files that exist to hold secrets (keys, iSCSI and libvirt
// configuration, fence scripts) and the content of volumes never do.
#pragma once

#include <stddef.h>

#include "base/host/paths.h"
#include "fs/doctor/task.h"

struct host_facts;

struct sections {
    struct paths titles;
    struct task *tasks; // one for each title; its output is not redacted yet
};

// Collects all sections at once, for at most 20 s.
void sections_collect(struct sections *sections, const struct host_facts *host);
void sections_deinit(struct sections *sections);
// The secrets that this host's configuration holds, so that they can be recognized in logs.
void sections_learn_secrets(struct paths *secrets);
