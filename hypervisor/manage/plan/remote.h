// SPDX-License-Identifier: Apache-2.0
// Has the other site do a step: `ssh HOST lunvm plan serve`, on the first host that answers.
//
//   standard input    {"version": 1, "name", "site", "step", "plan", "report"}
//   standard output   a line {"note": SENTENCE} for each progress report, and then one of
//                     {"result": VALUE}, {"error": SENTENCE, "code": N} or, from a host whose
//                     volume is missing or stalled, {"unavailable": SENTENCE}
//
// The request has the whole plan, so that sites with different plans do nothing. If a host fails
// during a step, the next host repeats it.
#pragma once

#include "hypervisor/manage/plan/site.h"

enum remote_step {
    REMOTE_DEFINE,
    REMOTE_DELETE,
    REMOTE_REPORT,
    REMOTE_SEND,      // transfers its primaries while the VMs run
    REMOTE_RELEASE,   // shuts the VMs down, and hands the members over
    REMOTE_POWER_OFF, // gives up after a short time
    REMOTE_CHECK,     // only what REMOTE_RELEASE checks first
    REMOTE_STEPS,
};

// For any step but REMOTE_REPORT.
bool remote_call(const struct site *site, enum remote_step step, struct text *why);
// REMOTE_DEFINE, after which the other site's jobs send to where the members are now.
bool remote_redirect(const struct site *site, struct text *why);
// The other site's copies_report, which the caller releases. In both reports, members that have
// diverged are measured (divergence.h).
struct json_object *remote_report(const struct site *site, struct json_object *own,
                                  struct text *why);
// The other end, on standard input and output.
void remote_serve(void);
