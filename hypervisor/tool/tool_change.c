// SPDX-License-Identifier: Apache-2.0
// lunvm set.
#include <string.h>

#include "base/text.h"
#include "hypervisor/operations/settings/settings.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/tool/tool_cloud_init.h"

static void add_withdrawn(struct settings_wish *wish, const char *list)
{
    TEXT(names, PATH_MAX);
    text_add(&names, "%s", list);
    for (char *rest = names.bytes; rest != NULL;)
        paths_add(&wish->withdrawn, strsep(&rest, ","));
}

static int set(struct vm *vm, const struct tool_options *options)
{
    const struct cli_call *call = options->call;
    struct settings_result result;
    SETTINGS_WISH(wish);
    TEXT(why, 2 * PATH_MAX);
    tool_settings_wish(options, &wish);
    if (!tool_cloud_init_parse(&wish.cloud_init, call, &why))
        return tool_refuse("%s", why.bytes);
    wish.firmware.resets_uefi = cli_has(call, "reset-uefi");
    wish.firmware.resets_tpm = cli_has(call, "reset-tpm");
    wish.firmware.updates_certificates = cli_has(call, "update-certificates");
    wish.revision = cli_value(call, "if-revision");
    wish.allows_pending = cli_has(call, "allow-pending");
    for (int i = 0; i < call->given_count; i++) {
        if (call->given[i].option->id == TOOL_OPTION_CANCEL_PENDING)
            add_withdrawn(&wish, call->given[i].value);
    }
    bool is_done = settings_apply(vm, &wish, &result, &tool_remarks, &why);
    if (result.pending != NULL)
        tool_outcome_add("pending_settings", result.pending);
    return tool_conclude(is_done, CODE_CHANGE, &why);
}

static int run_set(const struct cli_call *call)
{
    return tool_on_vm(call, set);
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_option reset_options[] = {
    {.name = "reset-uefi", .help = "Discard the UEFI variables, including the boot entries"},
    {.name = "reset-tpm", .help = "Replace the TPM by a new one; what it has sealed is lost"},
    {.name = "update-certificates",
     .help = "Add Microsoft's 2023 certificates to the Secure Boot keys; BitLocker may then ask "
             "for its recovery key"},
    {0},
};

static const struct cli_option pending_options[] = {
    {.name = "allow-pending",
     .help =
         "Also change a running or saved VM: at once where possible, otherwise at its next boot",
     .details = "Memory is added at once up to --memory-max."},
    {.name = "cancel-pending",
     .value = "SETTING[,...]|all",
     .id = TOOL_OPTION_CANCEL_PENDING,
     .repeats = true,
     .help = "Withdraw a change that waits for the next boot, named as in 'lunvm show'"},
    {0},
};

const struct cli_command tool_set_command = {
    .name = "set",
    .operands = "NAME",
    .summary = "Change the settings of a VM",
    .notes = "Settings that are not given stay as they are; the defaults are those of a new VM. "
             "A running VM needs --allow-pending, except for the limits of CPU, disks and NICs, "
             "--on-host-shutdown, --disk-shares, and --vcpus up to --vcpus-max.",
    .examples = "lunvm set web --memory 4G --vcpus 4 --allow-pending\n"
                "lunvm set web --cancel-pending vcpus\n"
                "lunvm set web --cpu-limit 1.5 --nic-rate-limit 100Mbit\n",
    .options = {tool_hardware_options, tool_setting_options, reset_options, tool_policy_options,
                tool_cloud_init_options, pending_options, tool_revision_options,
                tool_outcome_options},
    .run = run_set,
};
