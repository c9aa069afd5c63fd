// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/plan/remote.h"

#include <fcntl.h>
#include <fnmatch.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/jobs/ssh.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/mount_health.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/errors/outdated.h"
#include "hypervisor/errors/relay.h"
#include "hypervisor/manage/plan/copies.h"
#include "hypervisor/manage/plan/divergence.h"
#include "hypervisor/manage/plan/members.h"
#include "hypervisor/manage/plan/power.h"
#include "hypervisor/manage/plan/rehearsal.h"

enum { VERSION = 1, STALL_S = 120, LOOK_EVERY_S = 5 };

static const struct step {
    const char *name;
    unsigned limit_s; // A site whose volume hangs still answers ssh.
    // 0: the transfers and shutdowns have their own limits, and watch_volume covers the rest.
} steps[REMOTE_STEPS] = {
    [REMOTE_DEFINE] = {"define", 300}, [REMOTE_DELETE] = {"delete", 300},
    [REMOTE_REPORT] = {"report", 120}, [REMOTE_SEND] = {"send", 0},
    [REMOTE_RELEASE] = {"release", 0}, [REMOTE_POWER_OFF] = {"power-off", 30},
    [REMOTE_CHECK] = {"check", 300},
};

// --- the calling site ----------------------------------------------------------------------------

// The protocol does not tell a site's release. So a report, which changes nothing and precedes each
// transfer, is asked for together with the output of `lunvm --version`.
static bool is_outdated(const char *line)
{
    return fnmatch("lunvm* 0.[123].*", line, 0) == 0;
}

static struct json_object *make_refusal(const char *host)
{
    struct json_object *answer = json_object_new_object();
    TEXT(sentence, PLAN_WHY_BYTES);
    text_add(&sentence, "%s: " OUTDATED_HOST, host);
    json_add_text(answer, "error", sentence.bytes);
    json_add_signed(answer, "code", CODE_OTHER_RELEASE);
    return answer;
}

// Passes the notes on, and returns the final line, or NULL. Ignores what a login script prints.
static struct json_object *read_answer(const struct site *site, const char *host, FILE *stream)
{
    CLEANUP_FREE char *line = NULL;
    size_t capacity = 0;
    struct json_object *answer = NULL;
    while (answer == NULL && getline(&line, &capacity, stream) > 0) {
        CLEANUP_JSON struct json_object *message = json_tokener_parse(line);
        if (is_outdated(line))
            answer = make_refusal(host);
        else if (json_object_object_get(message, "note") != NULL)
            site_say(site, "[%s] %s", host, json_text(message, "note"));
        else if (json_object_is_type(message, json_type_object))
            answer = json_object_get(message);
    }
    // NOLINTNEXTLINE(clang-analyzer-unix.Malloc): it does not see CLEANUP_FREE
    return answer;
}

struct question {
    const struct site *site;
    struct json_object *answer; // of the host that has done or refused the step
};

static bool ask_host(struct ssh_session *session, void *context, struct text *why)
{
    struct question *question = context;
    struct code_set codes = {.count = 0};
    FILE *stream = fdopen(fcntl(session->from, F_DUPFD_CLOEXEC, 0), "r");
    CHECK(stream != NULL);
    CLEANUP_JSON struct json_object *answer = read_answer(question->site, session->host, stream);
    (void)fclose(stream);
    // The process that hangs on the volume keeps the session open.
    bool is_given_up = json_object_object_get(answer, "unavailable") != NULL;
    ssh_end(session, is_given_up);
    if (json_object_object_get(answer, "result") != NULL ||
        json_object_object_get(answer, "error") != NULL)
        question->answer = json_object_get(answer);
    else if (is_given_up)
        text_add(why, "%s", json_text(answer, "unavailable"));
    else if (session->ssh.status != 0 && !relay_child_errors(&session->ssh, &codes, why))
        text_add(why, "ssh failed or was killed");
    child_release(&session->ssh);
    return question->answer != NULL;
}

static struct json_object *call(const struct site *site, enum remote_step step,
                                struct json_object *report, struct text *why)
{
    enum plan_side side = plan_other_side(site->side);
    const struct plan_address *address = &site->plan->sites[side];
    CLEANUP_JSON struct json_object *request = json_object_new_object();
    struct question question = {.site = site};
    struct ssh_session session;
    TEXT(problems, PLAN_WHY_BYTES);
    json_add_number(request, "version", VERSION);
    json_add_text(request, "name", site->name);
    json_add_text(request, "site", plan_side_names[side]);
    json_add_text(request, "step", steps[step].name);
    json_object_object_add(request, "plan", json_object_get(site->plan->json));
    json_object_object_add(request, "report", json_object_get(report));
    struct ssh_call ssh = {
        .hosts = address->hosts,
        .host_count = address->host_count,
        .user = address->user,
        .config = address->ssh_config,
        .command = "lunvm plan serve",
        .input_text = json_object_to_json_string_ext(request, JSON_C_TO_STRING_PLAIN),
        .limit_s = steps[step].limit_s,
    };
    if (step == REMOTE_REPORT)
        ssh.command = "lunvm --version; lunvm plan serve";
    ssh_call(&ssh, &session, ask_host, &question, &problems);
    CLEANUP_JSON struct json_object *answer = question.answer;
    struct json_object *result = json_object_object_get(answer, "result");
    if (answer == NULL)
        text_fail(why, CODE_SITE_SILENT, "the %s site does not answer (%s)", plan_side_names[side],
                  problems.bytes);
    else if (result == NULL)
        text_fail(why, code_of_number(json_number(answer, "code"), CODE_NONE), "at the %s site: %s",
                  plan_side_names[side], json_text(answer, "error"));
    return json_object_get(result);
}

bool remote_call(const struct site *site, enum remote_step step, struct text *why)
{
    CLEANUP_JSON struct json_object *result = call(site, step, NULL, why);
    return result != NULL;
}

static bool check_report(const struct site *site, struct json_object *report, struct text *why)
{
    if (json_object_is_type(report, json_type_array) &&
        json_object_array_length(report) == site->plan->member_count)
        return true;
    text_fail(why, CODE_OTHER_RELEASE, "the other site has sent an invalid report");
    return false;
}

bool remote_redirect(const struct site *site, struct text *why)
{
    CLEANUP_JSON struct json_object *own = copies_report(site, why);
    CLEANUP_JSON struct json_object *result =
        own != NULL ? call(site, REMOTE_DEFINE, own, why) : NULL;
    return result != NULL;
}

struct json_object *remote_report(const struct site *site, struct json_object *own,
                                  struct text *why)
{
    CLEANUP_JSON struct json_object *other = call(site, REMOTE_REPORT, own, why);
    if (other == NULL || !check_report(site, other, why))
        return NULL;
    members_note_peers(site, other);
    divergence_measure(site, own, other);
    return json_object_get(other);
}

// --- the site that is called ---------------------------------------------------------------------

// Takes `value` over.
static void reply(const char *kind, struct json_object *value, int code)
{
    CLEANUP_JSON struct json_object *message = json_object_new_object();
    json_object_object_add(message, kind, value);
    if (code != CODE_NONE)
        json_add_signed(message, "code", code);
    (void)puts(json_object_to_json_string_ext(message, JSON_C_TO_STRING_PLAIN));
    (void)fflush(stdout);
}

static void send_note(const char *sentence)
{
    reply("note", json_object_new_string(sentence), CODE_NONE);
}

static bool check_side(const struct site *site, enum plan_side side, struct text *why)
{
    if (site->side != side)
        text_fail(why, CODE_WRONG_SITE,
                  "this is the %s site of a plan named %s; check the hosts, or use another name",
                  plan_side_names[site->side], site->name);
    return site->side == side;
}

// Takes `plan` over.
static bool serve_define(struct site *site, struct plan *plan, enum plan_side side,
                         struct text *why)
{
    if (!site_exists(site->name) ||
        (site_take(site, why) && check_side(site, side, why) && rehearsal_clean(site, why))) {
        members_inherit(plan, site->plan, false);
        return site_store(site, plan, side, why);
    }
    plan_free(plan);
    return false;
}

// `other` is the report of a site whose members have moved, or NULL.
static bool serve_redirect(const struct site *site, struct json_object *other, struct text *why)
{
    if (other == NULL || !check_report(site, other, why))
        return other == NULL;
    members_note_peers(site, other);
    return copies_redirect(site, why);
}

static bool serve_delete(struct site *site, enum plan_side side, struct text *why)
{
    return !site_exists(site->name) || (site_take(site, why) && check_side(site, side, why) &&
                                        rehearsal_clean(site, why) && site_remove(site, why));
}

static bool open_same_plan(struct site *site, struct json_object *request, enum plan_side side,
                           bool locks, struct text *why)
{
    if (!(locks ? site_take(site, why) : site_load(site, why)) || !check_side(site, side, why))
        return false;
    if (json_object_equal(site->plan->json, json_object_object_get(request, "plan")))
        return true;
    text_fail(why, CODE_PLAN_INVALID,
              "the two sites have different versions of the plan; run `lunvm plan define`");
    return false;
}

static struct json_object *serve_report(const struct site *site, struct json_object *other,
                                        struct text *why)
{
    struct json_object *own = check_report(site, other, why) ? copies_report(site, why) : NULL;
    if (own != NULL)
        divergence_measure(site, own, other);
    return own;
}

// Takes `plan` over.
static struct json_object *serve_step(struct json_object *request, enum remote_step step,
                                      struct plan *plan, enum plan_side side, struct text *why)
{
    CLEANUP_SITE struct site site;
    bool is_done;
    site_init(&site, json_text(request, "name"), send_note);
    if (step != REMOTE_DEFINE)
        plan_free(plan);
    switch (step) {
    case REMOTE_DEFINE:
        is_done = serve_define(&site, plan, side, why) &&
                  serve_redirect(&site, json_object_object_get(request, "report"), why);
        break;
    case REMOTE_DELETE:
        is_done = serve_delete(&site, side, why);
        break;
    case REMOTE_REPORT:
        return open_same_plan(&site, request, side, false, why)
                   ? serve_report(&site, json_object_object_get(request, "report"), why)
                   : NULL;
    case REMOTE_SEND:
        is_done = open_same_plan(&site, request, side, true, why) && copies_send(&site, false, why);
        break;
    case REMOTE_RELEASE:
        is_done = open_same_plan(&site, request, side, true, why) &&
                  copies_check_users(&site, why) && power_stop_in_order(&site, false, why) &&
                  copies_hand_over(&site, why);
        break;
    case REMOTE_CHECK:
        is_done =
            open_same_plan(&site, request, side, false, why) && copies_check_users(&site, why);
        break;
    default: // It must work while a step hangs, and with a plan that was changed in the emergency.
        is_done = site_load(&site, why) && check_side(&site, side, why) &&
                  power_stop_in_order(&site, true, why);
    }
    return is_done ? json_object_new_boolean(true) : NULL;
}

// Gives the step up if the volume hangs meanwhile, so that the caller tries the next host.
static void watch_volume(const char *volume)
{
    pid_t parent = getpid();
    struct child watcher;
    if (child_fork(&watcher, &(struct child_options){.death_signal = SIGKILL}) != 0 ||
        watcher.pid != 0) {
        child_detach(&watcher);
        child_release(&watcher);
        return;
    }
    for (unsigned stalled_s = 0;; sleep(LOOK_EVERY_S)) {
        TEXT(why, PLAN_WHY_BYTES);
        stalled_s = mount_health_check_path(volume, &why) ? 0 : stalled_s + LOOK_EVERY_S;
        if (stalled_s <= STALL_S)
            continue;
        reply("unavailable", json_object_new_string(why.bytes), why.code);
        kill(parent, SIGKILL);
        _exit(EXIT_FAILURE);
    }
}

void remote_serve(void)
{
    CLEANUP_JSON struct json_object *request = json_object_from_fd(STDIN_FILENO);
    bool is_recovery = strcmp(json_text(request, "site"), plan_side_names[PLAN_RECOVERY]) == 0;
    enum plan_side side = is_recovery ? PLAN_RECOVERY : PLAN_PROTECTED;
    enum remote_step step = 0;
    struct plan *plan = NULL;
    TEXT(why, PLAN_WHY_BYTES);
    while (step < REMOTE_STEPS && strcmp(steps[step].name, json_text(request, "step")) != 0)
        step++;
    if (step == REMOTE_STEPS ||
        json_object_get_int(json_object_object_get(request, "version")) != VERSION)
        text_fail(&why, CODE_OTHER_RELEASE,
                  "the request is not understood; install the same release at both sites");
    else
        plan = plan_parse(json_text(request, "plan"), &why);
    if (plan == NULL || !mount_health_check_path(plan->sites[side].volume, &why) ||
        !site_check_volume(plan, side, &why)) {
        plan_free(plan);
        reply("unavailable", json_object_new_string(why.bytes), why.code);
        return;
    }
    if (step == REMOTE_SEND || step == REMOTE_RELEASE)
        watch_volume(plan->sites[side].volume);
    struct json_object *result = serve_step(request, step, plan, side, &why);
    reply(result != NULL ? "result" : "error",
          result != NULL ? result : json_object_new_string(why.bytes),
          result != NULL ? CODE_NONE : why.code);
}
