// SPDX-License-Identifier: Apache-2.0
// lunvm ft enable and disable. The wish is written before the standby is made, so if the command is
// killed, the VM's host completes its work.
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/cli/value.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/link/nodes.h"
#include "hypervisor/manage/cluster/host_request.h"
#include "hypervisor/manage/cluster/vm_survey.h"
#include "hypervisor/manage/placement/model.h"
#include "hypervisor/manage/tolerance/standby.h"
#include "hypervisor/manage/tolerance/standby_host.h"
#include "hypervisor/tool/tolerance/ft_commands.h"
#include "hypervisor/vm/vm_labels.h"

// Tells the service of the VM's host, which reads the wish by itself only when the VM starts there.
static bool tell_host(const struct vm *vm, bool is_enabled, struct text *why)
{
    static struct nodes nodes;
    char folder[VM_RUN_NAME_BYTES];
    struct vm_runner runner;
    TEXT(problem, FT_WHY_BYTES);
    vm_find_runner(vm, &runner);
    if (!runner.is_running)
        return true;
    if (!nodes_read(&nodes, why))
        return false;
    unsigned node = nodes_find_host(&nodes, runner.node);
    const char *host = node != NODES_MAX ? nodes.each[node].name : runner.node;
    CLEANUP_JSON struct json_object *survey = vm_survey_take("query-status");
    vm_survey_name_folder(survey, vm, runner.node, folder);
    if (host_request_step(host, is_enabled ? "ft-on" : "ft-off", folder, &problem))
        return true;
    text_fail(why, problem.code,
              "the VM's host needs `lunvm host listen` to replace a lost standby: %s",
              problem.bytes);
    return false;
}

// --- disable -------------------------------------------------------------------------------------

// With the lock. The standby ends first, so a kill in between leaves the VM fault tolerant.
static bool switch_off(const struct vm *vm, struct text *why)
{
    TEXT(problem, FT_WHY_BYTES);
    TEXT(ignored, 1);
    bool is_alone = standby_stop(vm, &problem) || problem.code == CODE_VM_OFF;
    if (!vm_tolerance_write(vm, &(struct vm_tolerance){.timeout_ms = TOLERANCE_TIMEOUT_MS}, why))
        return false;
    tell_host(vm, false, &ignored); // otherwise it finds out before it makes a standby
    if (is_alone)
        return true;
    text_init(why, why->bytes, why->capacity);
    text_fail(why, problem.code, "%s gets no new standby, but may still have one: %s", vm->name,
              problem.bytes);
    return false;
}

static int disable(struct vm *vm, const struct tool_options *options)
{
    TEXT(why, FT_WHY_BYTES);
    (void)options;
    CLEANUP_CLOSE int lock = vm_labels_lock(vm, &why);
    return lock >= 0 && switch_off(vm, &why) ? TOOL_EXIT_OK : tool_fail_why(CODE_CHANGE, &why);
}

// --- enable --------------------------------------------------------------------------------------

struct enabling {
    const struct vm *vm;
    struct nodes nodes;
    struct vm_tolerance wish, before;
    bool is_written;
};

// With the lock. After the first call it only checks that no other command has changed the wish.
static bool write_wish(struct enabling *work, struct text *why)
{
    struct vm_tolerance stored;
    if (!vm_tolerance_read(work->vm, &stored, why))
        return false;
    if (work->is_written) {
        work->is_written = vm_tolerance_is_same(&stored, &work->wish);
        if (!work->is_written)
            text_fail(why, CODE_CANCELLED, "another command has changed its fault tolerance");
        return work->is_written;
    }
    work->before = stored;
    work->is_written =
        tell_host(work->vm, true, why) && vm_tolerance_write(work->vm, &work->wish, why);
    return work->is_written;
}

static void undo(struct enabling *work)
{
    TEXT(why, FT_WHY_BYTES);
    TEXT(ignored, 1);
    CLEANUP_CLOSE int lock = work->is_written ? vm_labels_lock(work->vm, &why) : -1;
    if (!work->is_written || (lock >= 0 && !write_wish(work, &ignored)))
        return;
    if (lock < 0 || !(work->before.is_enabled ? vm_tolerance_write(work->vm, &work->before, &why)
                                              : switch_off(work->vm, &why)))
        tool_warn("warning: %s; run `lunvm ft disable`", why.bytes);
}

// Whether the VM has, or is getting, a standby as it is wished.
static bool is_under_way(const struct enabling *work, bool is_first)
{
    TEXT(ignored, 1);
    CLEANUP_JSON struct json_object *answer = standby_query(work->vm, &ignored);
    return (standby_is_in_state(answer, "copying") || standby_is_in_state(answer, "ready")) &&
           (!is_first ||
            (work->before.is_enabled && work->before.timeout_ms == work->wish.timeout_ms &&
             work->before.compresses == work->wish.compresses)) &&
           (work->wish.host[0] == '\0' ||
            strcmp(work->wish.host, json_text(answer, "standby")) == 0);
}

static bool await_ready(const struct vm *vm, struct text *why)
{
    for (;; usleep(FT_LOOK_EVERY_US)) {
        CLEANUP_JSON struct json_object *answer = standby_query(vm, why);
        if (answer == NULL || standby_is_in_state(answer, "ready"))
            return answer != NULL;
        if (!standby_is_in_state(answer, "copying")) {
            text_fail(why, CODE_STANDBY, "the copy of its memory was not completed");
            return false;
        }
    }
}

static bool try_host(struct enabling *work, const char *host, struct text *why)
{
    bool is_first = !work->is_written;
    CLEANUP_CLOSE int lock = vm_labels_lock(work->vm, why);
    if (lock < 0 || !write_wish(work, why))
        return false;
    if (!is_under_way(work, is_first))
        return standby_stop(work->vm, why) &&
               standby_start(work->vm, host, &work->wish, &lock, why);
    close(lock);
    lock = -1;
    return await_ready(work->vm, why);
}

static bool try_hosts(struct enabling *work, struct text *why)
{
    for (struct standby_search search = {work->vm, work->wish.host, .is_strict = true};;) {
        TEXT(problem, FT_WHY_BYTES);
        int host = standby_host_choose(&search, &problem);
        if (host == MODEL_NOWHERE && why->length == 0)
            text_fail(why, problem.code, "%s", problem.bytes);
        if (host == MODEL_NOWHERE)
            return false;
        if (try_host(work, work->nodes.each[host].name, &problem))
            return true;
        text_fail(why, problem.code, "%s%s", why->length > 0 ? "; " : "", problem.bytes);
        if (!work->is_written || !standby_failure_is_of_host(&problem))
            return false;
        search.excluded |= model_host_bit(host);
    }
}

static bool enable_running(struct enabling *work, const struct vm_runner *runner, struct text *why)
{
    TEXT(problem, FT_WHY_BYTES);
    CLEANUP_JSON struct json_object *answer = standby_query(work->vm, &problem);
    if (answer == NULL)
        text_fail(why, problem.code, "%s", problem.bytes);
    else if (work->wish.host[0] != '\0' && nodes_find_host(&work->nodes, work->wish.host) ==
                                               nodes_find_host(&work->nodes, runner->node))
        text_fail(why, CODE_SETTING, "it runs on %s, so its standby needs another host",
                  runner->node);
    if (why->length > 0)
        return false;
    if (try_hosts(work, why))
        return true;
    undo(work);
    return false;
}

// Again afterwards, because the VM may have started meanwhile.
static bool enable_stopped(struct enabling *work, struct text *why)
{
    CLEANUP_CLOSE int lock = vm_labels_lock(work->vm, why);
    return lock >= 0 && write_wish(work, why) && tell_host(work->vm, true, why);
}

static bool take_host(struct enabling *work, const char *typed, struct text *why)
{
    unsigned node = nodes_find_typed(&work->nodes, typed, why);
    if (node == NODES_MAX)
        return false;
    text_copy(work->wish.host, sizeof(work->wish.host), work->nodes.each[node].name);
    return true;
}

static void say_result(const struct vm *vm)
{
    TEXT(ignored, 1);
    CLEANUP_JSON struct json_object *answer = standby_query(vm, &ignored);
    const char *host = json_text_or(answer, "standby", NULL);
    tool_outcome_add("standby", host != NULL ? json_object_new_string(host) : NULL);
    if (host != NULL)
        tool_say("%s has a standby on %s.", vm->name, host);
    else
        tool_say("%s gets a standby whenever it runs.", vm->name);
}

static int enable(struct vm *vm, const struct tool_options *options)
{
    static const struct value_rule rule = {.name = "--timeout",
                                           .example = "2s",
                                           .min = TOLERANCE_TIMEOUT_MS_MIN,
                                           .max = TOLERANCE_TIMEOUT_MS_MAX};
    static struct enabling work;
    const char *timeout = cli_value(options->call, "timeout"),
               *host = cli_value(options->call, "standby");
    struct vm_runner runner;
    TEXT(why, FT_WHY_BYTES);
    work.vm = vm;
    work.wish = (struct vm_tolerance){.is_enabled = true,
                                      .timeout_ms = TOLERANCE_TIMEOUT_MS,
                                      .compresses = tool_is_given(options, "compress")};
    if (timeout != NULL && !value_parse_duration(timeout, &rule, &work.wish.timeout_ms, &why))
        return tool_refuse("%s", why.bytes);
    vm_find_runner(vm, &runner);
    if (!vm_check_no_template(vm, &why) || !standby_check_vm(vm, &why) ||
        !nodes_read(&work.nodes, &why) || (host != NULL && !take_host(&work, host, &why)) ||
        !(runner.is_running ? enable_running(&work, &runner, &why) : enable_stopped(&work, &why)))
        return tool_fail(code_or(&why, CODE_STANDBY), "cannot give %s a standby: %s", vm->name,
                         why.bytes);
    say_result(vm);
    if (!runner.is_running) // else its host has just made one
        tool_check_promise(ABILITY_STANDBYS, vm->directory);
    return TOOL_EXIT_OK;
}

// --- command line --------------------------------------------------------------------------------

static int run_enable(const struct cli_call *call)
{
    return tool_on_vm(call, enable);
}

static int run_disable(const struct cli_call *call)
{
    return tool_on_vm(call, disable);
}

static const struct cli_option enable_options[] = {
    {.name = "standby",
     .value = "HOST",
     .help =
         "Keep the standby on this host whenever it can take one (default: the least busy one)"},
    {.name = "timeout",
     .value = "TIME",
     .help = "Give up a silent standby after this time, 100ms to 20s (default: 1s)",
     .details = "The guest's output is held for so long."},
    {.name = "compress", .help = "Compress the checkpoints, for a slow network"},
    {0},
};

const struct cli_command ft_enable_command = {
    .name = "enable",
    .operands = "NAME",
    .summary = "Give a VM a standby on another host",
    .notes =
        "Returns when the standby is ready; Ctrl-C only stops waiting. A stopped VM gets one "
        "when it starts. "
        "'lunvm host listen' must run on all hosts, and replaces a standby that is lost. Repeat "
        "the command to change the options; "
        "those that are not given return to their defaults.",
    .examples = "lunvm ft enable db\n"
                "lunvm ft enable db --standby n2 --timeout 2s\n",
    .options = {enable_options, tool_outcome_options},
    .run = run_enable,
};

const struct cli_command ft_disable_command = {
    .name = "disable",
    .operands = "NAME",
    .summary = "End a VM's standby, and make no other",
    .notes = "The VM keeps running.",
    .examples = "lunvm ft disable db\n",
    .options = {tool_outcome_options},
    .run = run_disable,
};
