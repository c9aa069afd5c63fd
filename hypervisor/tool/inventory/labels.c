// SPDX-License-Identifier: Apache-2.0
// lunvm label, lunvm template and lunvm protect.

#include "base/cli/json.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/tool/tool_labels.h"
#include "hypervisor/tool/tool_power.h"

enum { WHY_BYTES = 2 * PATH_MAX };

static int label(struct vm *vm, const struct tool_options *options)
{
    struct vm_labels labels;
    TEXT(why, WHY_BYTES);
    bool changes = options->call->given_count > options->json;
    LABELS_WISH(wish);
    if (!tool_labels_parse(&wish, options->call, &why))
        return tool_refuse("%s", why.bytes);
    if (!(changes ? labels_change(vm, &wish, &labels, &why) : vm_labels_read(vm, &labels, &why)))
        return tool_fail_why(CODE_CHANGE, &why);
    CLEANUP_JSON struct json_object *result = json_object_new_object();
    vm_labels_describe(&labels, result);
    if (options->json)
        cli_json_print(result);
    else if (!changes)
        tool_labels_print(&labels);
    return TOOL_EXIT_OK;
}

static int set_template(struct vm *vm, const struct tool_options *options)
{
    TEXT(why, WHY_BYTES);
    bool is_on = !tool_is_given(options, "off"), skips_ha = tool_is_given(options, "no-ha");
    return tool_conclude(labels_set_template(vm, is_on, skips_ha, &why), CODE_CHANGE, &why);
}

static int protect(struct vm *vm, const struct tool_options *options)
{
    TEXT(why, WHY_BYTES);
    bool is_on = !tool_is_given(options, "off");
    return tool_conclude(labels_set_delete_protection(vm, is_on, &why), CODE_CHANGE, &why);
}

// --- command line --------------------------------------------------------------------------------

static int run_label(const struct cli_call *call)
{
    return tool_on_vm(call, label);
}

static int run_template(const struct cli_call *call)
{
    return tool_on_vm(call, set_template);
}

static int run_protect(const struct cli_call *call)
{
    return tool_on_vm(call, protect);
}

const struct cli_command tool_label_command = {
    .name = "label",
    .operands = "NAME",
    .summary = "Show or change the folder and the tags of a VM",
    .notes = "Names have up to 64 bytes, and are stored in lower case. A VM can have 32 tags.",
    .examples = "lunvm label web --folder prod/shop --tag debian --untag new\n",
    .options = {label_options, cli_json_options},
    .run = run_label,
};

const struct cli_command tool_template_command = {
    .name = "template",
    .operands = "NAME",
    .summary = "Make a stopped VM a template",
    .notes = "A template cannot be started or changed. Its clones are ordinary VMs.",
    .examples = "lunvm template debian && lunvm clone debian web\n",
    .options = {CLI_OPTIONS({.name = "off", .help = "Make the template a VM again"}),
                tool_no_ha_options, tool_outcome_options},
    .run = run_template,
};

const struct cli_command tool_protect_command = {
    .name = "protect",
    .operands = "NAME",
    .summary = "Protect a VM and its disks from deletion",
    .notes =
        "The VM may be running. It can still be changed, and reverted to a snapshot. Its clones "
        "are not protected.",
    .examples = "lunvm protect db\n"
                "lunvm protect db --off && lunvm delete db\n",
    .options = {CLI_OPTIONS({.name = "off", .help = "Lift the protection"}), tool_outcome_options},
    .run = run_protect,
};
