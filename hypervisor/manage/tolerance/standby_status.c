// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/tolerance/standby_status.h"

#include "base/json.h"
#include "base/text.h"
#include "hypervisor/link/nodes.h"
#include "hypervisor/manage/cluster/background.h"
#include "hypervisor/manage/cluster/host_request.h"
#include "hypervisor/manage/cluster/vm_survey.h"
#include "hypervisor/manage/tolerance/standby.h"

enum { HOST_MS = 10000, WHY_BYTES = 2000 };

static struct json_object *ask_host(const void *host)
{
    return host_request_survey(host, SURVEY_TOLERANCE);
}

// Why the service of the VM's host has made no standby yet.
static void explain(const struct vm *vm, const struct vm_runner *runner, struct text *reason)
{
    static struct nodes nodes;
    if (!nodes_read(&nodes, reason))
        return;
    unsigned node = nodes_find_host(&nodes, runner->node);
    CLEANUP_JSON struct json_object *survey =
        node != NODES_MAX ? background_run(ask_host, nodes.each[node].name, HOST_MS) : NULL;
    CLEANUP_JSON struct json_object *answer = vm_survey_find(survey, vm, runner->node);
    if (survey == NULL)
        text_add(
            reason,
            "`lunvm host listen` on %s makes its standbys, but does not answer or is of an earlier "
            "release",
            runner->node);
    else if (answer == NULL)
        text_add(reason, "%s does not know that it is fault tolerant; repeat `lunvm ft enable`",
                 runner->node);
    else
        text_add(reason, "%s", json_text_or(answer, "problem", "a host is being chosen"));
}

static void add_figures(struct json_object *status, struct json_object *answer)
{
    static const char *const names[] = {
        "since_s",     "left_bytes",      "epochs",        "sent_bytes", "pause_us",
        "commit_us",   "pause_median_us", "pause_max_us",  "losses",     "copied_bytes",
        "dirty_bytes", "compared_bytes",  "repaired_pages"};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
        json_add_number(status, names[i], json_number(answer, names[i]));
    json_add_text(status, "last_loss", json_text_or(answer, "last_loss", NULL));
}

struct json_object *standby_status_describe(const struct vm *vm)
{
    struct json_object *status = json_object_new_object();
    struct vm_tolerance wish;
    struct vm_runner runner;
    TEXT(reason, WHY_BYTES);
    TEXT(obstacle, WHY_BYTES);
    TEXT(silence, WHY_BYTES);
    vm_tolerance_read(vm, &wish, &reason);
    vm_find_runner(vm, &runner);
    standby_check_vm(vm, &obstacle);
    CLEANUP_JSON struct json_object *answer =
        runner.is_running ? standby_query(vm, &silence) : NULL;
    bool is_unknown = wish.is_enabled && runner.is_running && answer == NULL;
    if (is_unknown)
        text_add(&reason, "%s", silence.bytes);
    else if (wish.is_enabled && !runner.is_running)
        text_add(&reason, "the VM is not running");
    else if (wish.is_enabled && standby_is_in_state(answer, "off"))
        explain(vm, &runner, &reason);

    json_add_text(status, "name", vm->name);
    json_add_text(status, "directory", vm->directory);
    json_add_flag(status, "enabled", wish.is_enabled);
    json_add_text(status, "preferred_standby", wish.host[0] != '\0' ? wish.host : NULL);
    json_add_number(status, "timeout_ms", wish.timeout_ms);
    json_add_flag(status, "compress", wish.compresses);
    json_add_text(status, "unsupported", obstacle.length > 0 ? obstacle.bytes : NULL);
    json_add_text(status, "state",
                  is_unknown || standby_is_in_state(answer, "standby")
                      ? "unknown"
                      : json_text_or(answer, "state", "off"));
    json_add_text(status, "reason", reason.length > 0 ? reason.bytes : NULL);
    json_add_text(status, "host", runner.is_running ? runner.node : NULL);
    json_add_text(status, "standby", json_text_or(answer, "standby", NULL));
    add_figures(status, answer);
    return status;
}

void standby_status_summarize(const struct vm *vm, struct json_object *object)
{
    TEXT(ignored, 1); // a VM that is off or does not answer is shown without a standby
    if (!vm_tolerance_may_be_enabled(vm))
        return;
    CLEANUP_JSON struct json_object *answer = standby_query(vm, &ignored);
    json_add_flag(object, "fault_tolerant", true);
    json_add_text(object, "standby",
                  standby_is_in_state(answer, "ready") ? json_text(answer, "standby") : NULL);
}
