// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/cluster/host_request.h"

#include <limits.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/command_event.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/errors/outdated.h"
#include "hypervisor/errors/remarks.h"
#include "hypervisor/link/link.h"
#include "hypervisor/manage/cluster/background.h"
#include "hypervisor/manage/cluster/host_report.h"
#include "hypervisor/manage/cluster/stale_claims.h"
#include "hypervisor/manage/cluster/starter.h"
#include "hypervisor/manage/cluster/vm_survey.h"
#include "hypervisor/manage/records/record_answer.h"

enum { WORKING_EVERY_MS = 5000, WHY_BYTES = 2 * PATH_MAX };

static bool put_json(struct section_stream *stream, const char *name, struct json_object *object)
{
    const char *text = json_object_to_json_string_ext(object, JSON_C_TO_STRING_PLAIN);
    return strlen(text) <= SECTION_BYTES_MAX && section_put(stream, name, text, strlen(text));
}

void host_request_add_error(struct json_object *result, const struct text *why)
{
    json_add_text(result, "error", why->bytes);
    json_add_signed(result, "code", why->code);
}

int host_request_code_of(struct json_object *result)
{
    return code_of_number(json_number(result, "code"), CODE_HOST_REFUSED);
}

// --- asking --------------------------------------------------------------------------------------

// `is_refused`: the listener has answered with an error in place of a result.
static struct json_object *exchange(const char *host, struct json_object *request, bool *is_refused,
                                    struct text *why)
{
    struct section_stream stream;
    struct json_object *result = NULL;
    bool is_open = link_connect_any(&stream, host, why) && put_json(&stream, "request", request) &&
                   section_get(&stream);
    while (is_open && section_is(&stream, "working"))
        is_open = section_get(&stream);
    if (is_open && section_require(&stream, "result"))
        result = json_tokener_parse((const char *)stream.bytes);
    *is_refused = section_is(&stream, "error");
    link_close(&stream);
    return result;
}

static void refuse_outdated(const char *host, struct text *why)
{
    text_init(why, why->bytes, why->capacity);
    text_fail(why, CODE_OTHER_RELEASE, "%s: " OUTDATED_HOST, host);
}

// A listener does not tell its release, but "abilities" came with 0.4.0.
static bool check_release(const char *host, struct text *why)
{
    CLEANUP_JSON struct json_object *request = json_object_new_object();
    bool is_refused;
    json_add_text(request, "what", "abilities");
    CLEANUP_JSON struct json_object *answer = exchange(host, request, &is_refused, why);
    if (is_refused)
        refuse_outdated(host, why);
    return answer != NULL;
}

// Releases `request`. One that `has_effect` is not sent to a listener that is too old. For any
// other, the second connection is made only to explain a refusal.
static struct json_object *ask(const char *host, struct json_object *request, bool has_effect,
                               struct text *why)
{
    bool is_refused = false;
    TEXT(cause, 1); // only its code counts
    struct json_object *result =
        !has_effect || check_release(host, why) ? exchange(host, request, &is_refused, why) : NULL;
    json_object_put(request);
    if (is_refused && !has_effect && !check_release(host, &cause) &&
        cause.code == CODE_OTHER_RELEASE)
        refuse_outdated(host, why);
    return result;
}

struct json_object *host_request_report(const char *host, uint64_t measure_ms,
                                        const char *directory, struct text *why)
{
    struct json_object *request = json_object_new_object();
    json_add_text(request, "what", "report");
    json_add_number(request, "measure_ms", measure_ms);
    json_add_text(request, "directory", directory);
    CLEANUP_JSON struct json_object *report = ask(host, request, false, why);
    if (report == NULL || json_object_object_get_ex(report, "abilities", NULL))
        return json_object_get(report);
    refuse_outdated(host, why);
    return NULL;
}

struct json_object *host_request_survey(const char *host, const char *command)
{
    struct json_object *request = json_object_new_object();
    TEXT(ignored, 1); // the caller sees NULL for a host that has failed
    json_add_text(request, "what", "survey");
    json_add_text(request, "command", command);
    return ask(host, request, false, &ignored);
}

struct json_object *host_request_record(const char *host, struct json_object *request,
                                        struct text *why)
{
    return ask(host, json_object_get(request), false, why);
}

bool host_request_start(const char *host, const struct start_order *order,
                        const struct remarks *remarks, struct text *why)
{
    struct json_object *request = json_object_new_object(), *error = NULL;
    json_add_text(request, "what",
                  order->snapshot != NULL ? "revert"
                  : order->restores       ? "restore"
                                          : "start");
    json_add_text(request, "snapshot", order->snapshot);
    json_add_text(request, "directory", order->directory);
    json_add_text(request, "id", order->id);
    json_add_flag(request, "force", order->wish.is_forced);
    json_add_flag(request, "eager", order->wish.reading.is_eager);
    json_add_text(request, "bandwidth", order->wish.reading.bandwidth);
    struct json_object *result = ask(host, request, true, why);
    if (json_object_object_get_ex(result, "error", &error))
        text_fail(why, host_request_code_of(result), "%s: %s", host, json_object_get_string(error));
    bool has_started = result != NULL && error == NULL;
    if (has_started)
        command_event_note_host(host);
    for (unsigned i = 0; i < json_count(result, "warnings"); i++) {
        const char *warning = json_object_get_string(json_element(result, "warnings", i));
        if (warning != NULL)
            remark_problem(remarks, "%s", warning);
    }
    json_object_put(result);
    return has_started;
}

bool host_request_step(const char *host, const char *step, const char *argument, struct text *why)
{
    struct json_object *request = json_object_new_object(), *error = NULL;
    json_add_text(request, "what", step);
    json_add_text(request, "argument", argument);
    struct json_object *result = ask(host, request, true, why);
    if (json_object_object_get_ex(result, "error", &error))
        text_fail(why, host_request_code_of(result), "%s", json_object_get_string(error));
    bool is_done = result != NULL && error == NULL;
    json_object_put(result);
    return is_done;
}

void host_request_release(const char *host, const char *directory)
{
    struct json_object *request = json_object_new_object();
    TEXT(ignored, 1); // a claim that stays is reported by whatever needs the disk
    json_add_text(request, "what", "release");
    json_add_text(request, "directory", directory);
    json_object_put(ask(host, request, true, &ignored));
}

// --- serving -------------------------------------------------------------------------------------

// `what` is "start", "restore" or "revert".
static struct json_object *start(struct json_object *request, const char *what)
{
    bool reverts = strcmp(what, "revert") == 0;
    const struct start_order order = {
        .directory = json_text(request, "directory"),
        .id = json_text(request, "id"),
        .snapshot = reverts ? json_text(request, "snapshot") : NULL,
        .restores = strcmp(what, "restore") == 0,
        .wish = {.skips_ha = !reverts,
                 .is_forced = json_flag(request, "force"),
                 .reading = {.is_eager = json_flag(request, "eager"),
                             .bandwidth = json_text_or(request, "bandwidth", NULL)}}};
    struct json_object *result = json_object_new_object();
    CLEANUP_PATHS struct paths warnings = {.count = 0};
    TEXT(why, WHY_BYTES);
    if (order.directory[0] != '/')
        json_add_text(result, "error", "the request does not name a VM's directory");
    else if (!json_object_object_get_ex(request, "id", NULL))
        json_add_text(result, "error",
                      "the request is of " OUTDATED_RELEASE "; upgrade its host to 0.4.0 first");
    else if (!starter_run(&order, NULL, &warnings, &why))
        host_request_add_error(result, &why);
    struct json_object *all = json_add_array(result, "warnings");
    for (size_t i = 0; i < warnings.count; i++)
        json_append_text(all, warnings.each[i]);
    return result;
}

struct order {
    const char *text;
    host_request_answerer *answer_other;
};

static struct json_object *work(const void *context)
{
    const struct order *order = context;
    struct json_object *request = json_tokener_parse(order->text);
    const char *what = json_text_or(request, "what", NULL);
    uint64_t measure_ms = json_number(request, "measure_ms");
    if (what != NULL && strcmp(what, "report") == 0 && measure_ms <= HOST_MEASURE_MS_MAX)
        return host_report_make(measure_ms, json_text_or(request, "directory", NULL));
    if (what != NULL && strcmp(what, "survey") == 0)
        return vm_survey_answer(json_text_or(request, "command", NULL));
    if (what != NULL && strcmp(what, "release") == 0) {
        stale_claims_release(json_text_or(request, "directory", NULL));
        return json_object_new_object();
    }
    if (what != NULL && record_answer_exists(what))
        return record_answer(request);
    bool starts = what != NULL && (strcmp(what, "start") == 0 || strcmp(what, "restore") == 0 ||
                                   strcmp(what, "revert") == 0);
    return starts ? start(request, what) : order->answer_other(request);
}

void host_request_serve(struct section_stream *peer, host_request_answerer *answer_other)
{
    struct background job;
    background_begin(&job, work, &(struct order){(const char *)peer->bytes, answer_other});
    while (!background_wait(&job, clock_now_ms(CLOCK_MONOTONIC) + WORKING_EVERY_MS) &&
           section_say(peer, "working"))
        continue;
    struct json_object *result = background_end(&job, 0);
    if (result != NULL)
        put_json(peer, "result", result);
    else
        section_stream_fail(peer, "its request is unknown");
    json_object_put(result);
}
