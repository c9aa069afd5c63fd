// SPDX-License-Identifier: Apache-2.0
// Requests to `lunvm listen` on another host, over the link of live migration:
//
//   "request"  {"what": "report", "measure_ms": N, "directory": D or null}  ─►
//              {"what": "start", "directory": D, "id": I, "force": B}
//              {"what": "restore", "eager": B, "bandwidth": RATE or null, and as for start}
//              {"what": "revert", "snapshot": S, "force": true, and as for restore}
//              {"what": "release", "directory": D}
//              {"what": "survey", "command": C}
//              {"what": a step of host_steps.h, "argument": A}
//              a request of record_answer.h or health.h
//                                                              ◄─  "working" ... every few seconds
//                                                              ◄─  "result", or "error"
//
// A listener that is older than the release before is refused with CODE_OTHER_RELEASE.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct json_object;
struct remarks;
struct section_stream;
struct start_order;
struct text;

enum { HOST_MEASURE_MS_MAX = 600000 };

// host_report.h; the caller's. NULL with a sentence in `why` if there is none.
struct json_object *host_request_report(const char *host, uint64_t measure_ms,
                                        const char *directory, struct text *why);

// vm_survey_answer of that host; the caller's. NULL if it does not answer.
struct json_object *host_request_survey(const char *host, const char *command);

// record_answer of that host; the caller's. NULL with a sentence in `why`.
struct json_object *host_request_record(const char *host, struct json_object *request,
                                        struct text *why);

// starter_run on that host. It always leaves Pacemaker to the caller, except in a revert. False
// with a sentence in `why`.
bool host_request_start(const char *host, const struct start_order *order,
                        const struct remarks *remarks, struct text *why);
// A step of host_steps.h on that host. False with a sentence in `why`.
bool host_request_step(const char *host, const char *step, const char *argument, struct text *why);
// stale_claims_release on that host, if it can be reached.
void host_request_release(const char *host, const char *directory);

// The result for a request of a higher layer, or NULL if it is unknown there too.
typedef struct json_object *host_request_answerer(struct json_object *request);
// The other end, after `peer` has got a section "request".
void host_request_serve(struct section_stream *peer, host_request_answerer *answer_other);

// A result that reports a failure has the members "error" and "code".
void host_request_add_error(struct json_object *result, const struct text *why);
int host_request_code_of(struct json_object *result);
