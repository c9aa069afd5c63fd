// SPDX-License-Identifier: Apache-2.0
// `lunvm plan test`: runs clones of the newest replicated states on this host, on isolated
// networks. The replicas are only read. The caller has taken the plan (site_take).
#pragma once

#include "hypervisor/manage/plan/site.h"

// `check` is a shell command, or NULL; it runs in the directory of the clones once they have
// started. They are removed afterwards, unless it `keeps` them and all went well. If this process
// is killed, a child removes them.
bool rehearsal_run(const struct site *site, const char *check, bool keeps, struct text *why);
// Powers off and removes what a test has left, if anything.
bool rehearsal_clean(const struct site *site, struct text *why);
// The same in a disaster. It asks no other volume, and leaves the files if a VM may use one.
bool rehearsal_clean_urgently(const struct site *site, struct text *why);
// The directory of the clones; true if it exists.
bool rehearsal_find(const struct site *site, char directory[PATH_MAX]);
