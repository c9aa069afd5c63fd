// SPDX-License-Identifier: Apache-2.0
// lunvm ft test. As after a migration, Pacemaker is told afterwards (protection.h).
#include <string.h>
#include <unistd.h>

#include "base/host/clock.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/tolerance/standby.h"
#include "hypervisor/tool/tolerance/ft_commands.h"
#include "hypervisor/tool/tool_power.h"

enum { TAKE_OVER_MS = 120000 };

static bool await_take_over(const struct vm *vm, const struct vm_runner *old, struct text *why)
{
    uint64_t deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + TAKE_OVER_MS;
    for (; clock_now_ms(CLOCK_MONOTONIC) < deadline_ms; usleep(FT_LOOK_EVERY_US)) {
        struct vm_runner runner;
        vm_find_runner(vm, &runner);
        if (!runner.is_running) {
            text_fail(why, CODE_VM_OFF,
                      "the standby has not taken over, and the VM is off; see `lunvm log %s`",
                      vm->name);
            return false;
        }
        CLEANUP_JSON struct json_object *answer =
            strcmp(runner.node, old->node) != 0 ? tool_ask(vm, "query-status") : NULL;
        if (answer != NULL && strcmp(json_text(answer, "status"), "standby") != 0 &&
            strcmp(json_text(answer, "status"), "prelaunch") != 0)
            return true;
    }
    text_fail(why, CODE_VM_SILENT,
              "the standby has not taken over within two minutes; see `lunvm show %s`", vm->name);
    return false;
}

// The primary may end before its answer has reached another host.
static bool fail_over(const struct vm *vm, struct text *why)
{
    struct vm_runner runner;
    TEXT(refusal, FT_WHY_BYTES);
    vm_find_runner(vm, &runner);
    if (standby_fail_over(vm, &refusal) || refusal.code == CODE_VM_SILENT)
        return await_take_over(vm, &runner, why);
    text_fail(why, refusal.code, "%s", refusal.bytes);
    return false;
}

static int test(struct vm *vm, const struct tool_options *options)
{
    CLEANUP_PROTECTION struct protection protection = {.resource = NULL};
    TEXT(why, FT_WHY_BYTES);
    if (!tool_is_given(options, "no-ha") && !protection_open(&protection, vm, &why))
        return tool_fail_why(CODE_HA, &why);
    if (protection.resource != NULL)
        protection_clear_failures(&protection.cib, protection.resource);
    CLEANUP_JSON struct json_object *answer = standby_query(vm, &why);
    if (answer == NULL)
        return tool_fail_why(CODE_NO_STANDBY, &why);
    if (!standby_is_in_state(answer, "ready"))
        return tool_fail(CODE_NO_STANDBY, "%s has no standby that is ready; see `lunvm ft status`",
                         vm->name);
    if (!fail_over(vm, &why))
        return tool_fail(code_or(&why, CODE_STANDBY), "%s: %s", vm->name, why.bytes);
    const char *host = json_text(answer, "standby");
    tool_outcome_add("host", json_object_new_string(host));
    tool_say("%s continues on %s.", vm->name, host);
    if (protection.resource != NULL &&
        !(protection_tell_running(&protection.cib, protection.resource, host, &why) &&
          protection_await(protection.resource, host, &why)))
        tool_warn("warning: %s: %s", vm->name, why.bytes);
    return TOOL_EXIT_OK;
}

static int run_test(const struct cli_call *call)
{
    return tool_on_vm(call, test);
}

const struct cli_command ft_test_command = {
    .name = "test",
    .operands = "NAME",
    .summary = "Let a VM's standby take over",
    .notes = "Kills the VM's process without warning, as a failure would, and returns when the "
             "guest continues on the host of "
             "the standby. The VM has no standby until a new one is ready.",
    .examples = "lunvm ft test db\n",
    .options = {tool_no_ha_options, tool_outcome_options},
    .run = run_test,
};
