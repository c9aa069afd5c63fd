// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/cluster/vm_state.h"

#include <string.h>

#include "base/host/clock.h"
#include "base/host/node_name.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/engine/engine.h"
#include "hypervisor/link/control_call.h"
#include "hypervisor/link/vm_presence.h"
#include "hypervisor/manage/cluster/background.h"
#include "hypervisor/manage/cluster/vm_survey.h"
#include "hypervisor/manage/host/local_vms.h"
#include "hypervisor/vm/status/run_status.h"
#include "hypervisor/vm/vm.h"

enum { QUICK_MS = 500, ANSWER_MS = 5000, BUSY_S_MAX = 30 };

struct question {
    const struct vm *vm;
    const char *command;
};

struct json_object *vm_state_query(const struct vm *vm, const char *command)
{
    struct json_object *answer = NULL;
    TEXT(ignored, 1); // the caller says that it does not answer, or asks again
    int socket = vm_connect(vm, "control", &ignored);
    return socket >= 0 && control_call(socket, command, NULL, &answer, &ignored) ? answer : NULL;
}

static struct json_object *ask(const void *context)
{
    const struct question *question = context;
    return vm_state_query(question->vm, question->command);
}

// The VM's host knows the last status of a supervisor that is busy.
struct json_object *vm_state_ask(struct json_object *survey, const struct vm *vm, const char *host,
                                 const char *command)
{
    const struct question question = {vm, command};
    char folder[VM_RUN_PATH_BYTES];
    if (vm_survey_knows(survey, vm, host))
        return vm_survey_find(survey, vm, host);
    vm_run_path(vm, "", folder);
    struct json_object *answer =
        strcmp(command, "query-status") == 0 && node_name_is_own(host)
            ? local_vm_describe(folder, clock_now_ms(CLOCK_MONOTONIC) + QUICK_MS)
            : background_run(ask, &question, QUICK_MS);
    CLEANUP_JSON struct json_object *late =
        answer == NULL && survey == NULL ? vm_survey_take(command) : NULL;
    if (vm_survey_knows(late, vm, host))
        return vm_survey_find(late, vm, host);
    return answer != NULL ? answer : background_run(ask, &question, ANSWER_MS);
}

static void add_unfinished(struct json_object *answer, struct text *trouble)
{
    static const struct {
        const char *name, *phrase;
    } kinds[] = {
        {"thaw", "its file systems may be frozen, and are thawed as soon as its agent answers"},
        {"reset", "it was reset, and boots as soon as its disks answer"},
        {"description",
         "its vm.json is out of date, and is written as soon as the volume allows it"},
        {"limit", "its host could not apply one of its limits; see `lunvm log`"},
        {"detach", "a detach is pending until the guest releases the device"},
    };
    if (json_number(answer, "waiting_seconds") > 0)
        text_add(trouble, "its supervisor has waited for a volume for %llu s",
                 json_number(answer, "waiting_seconds"));
    if (json_flag(answer, "frozen"))
        text_add(trouble, "%sits file systems are frozen until `lunvm thaw`",
                 trouble->length > 0 ? "; " : "");
    for (unsigned i = 0; i < json_count(answer, "pending"); i++) {
        const char *name = json_object_get_string(json_element(answer, "pending", i));
        for (size_t k = 0; name != NULL && k < sizeof(kinds) / sizeof(kinds[0]); k++) {
            if (strcmp(name, kinds[k].name) == 0)
                text_add(trouble, "%s%s", trouble->length > 0 ? "; " : "", kinds[k].phrase);
        }
    }
    for (unsigned i = 0; i < json_count(answer, "detaching"); i++) {
        const char *id = json_object_get_string(json_element(answer, "detaching", i)) ?: "";
        text_add(trouble, "%s%s", i == 0 ? ": " : ", ", basename(id));
    }
}

void vm_state_find(struct json_object *survey, const struct vm *vm, struct vm_runner *runner,
                   struct text *state, struct text *trouble)
{
    bool lacks_lock = vm_presence_find(vm, runner);
    if (!runner->is_running) {
        text_add(state, vm_is_saved(vm) ? "saved" : "off");
        return;
    }
    CLEANUP_JSON struct json_object *answer =
        vm_state_ask(survey, vm, runner->node, "query-status");
    const char *status = json_string(answer, "status");
    unsigned long long silent_s = json_number(answer, "silent_seconds");
    bool is_mute = status == NULL || json_number(answer, "busy_seconds") >= BUSY_S_MAX;
    bool is_ending = !is_mute && strcmp(status, RUN_STATUS_OFF) == 0;
    text_add(state, "%s", is_mute || is_ending || silent_s > 0 ? "unknown" : status);
    if (is_mute)
        text_add(trouble, "its supervisor does not answer");
    else if (is_ending)
        text_add(trouble, "its guest has stopped, and its supervisor waits for a volume");
    else if (silent_s > 0)
        text_add(trouble, "it hangs: its process has not responded for %llu s", silent_s);
    else if (lacks_lock)
        text_add(trouble, "its host has left the volume, and has not taken the VM back yet");
    else
        add_unfinished(answer, trouble);
}

bool vm_state_is_emulated(const struct vm *vm)
{
    struct vm_runner runner = {.is_running = false};
    if (engine_of(&vm->machine)->emulates)
        vm_find_runner(vm, &runner);
    CLEANUP_JSON struct json_object *status =
        runner.is_running ? vm_state_ask(NULL, vm, runner.node, "query-status") : NULL;
    return json_flag(status, "emulated");
}
