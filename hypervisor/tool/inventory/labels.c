// SPDX-License-Identifier: Apache-2.0
// lunvm label, lunvm template and lunvm protect.
#include <strings.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/cli/json.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/link/vm_presence.h"
#include "hypervisor/tool/tool_power.h"
#include "hypervisor/vm/catalog/vm_uses.h"
#include "hypervisor/vm/files/label_options.h"

enum { WHY_BYTES = 2 * PATH_MAX };

// --- label ---------------------------------------------------------------------------------------

static bool change(const struct vm *vm, const struct cli_call *call, struct vm_labels *labels,
                   struct text *why)
{
    CLEANUP_CLOSE int lock = vm_labels_lock(vm, why);
    return lock >= 0 && vm_labels_read(vm, labels, why) && label_options_apply(call, labels, why) &&
           vm_labels_write(vm, labels, why);
}

static int label(struct vm *vm, const struct tool_options *options)
{
    struct vm_labels labels;
    TEXT(why, WHY_BYTES);
    bool changes = options->call->given_count > options->json;
    if (!label_options_check(options->call, &why))
        return tool_refuse("%s", why.bytes);
    if (!(changes ? change(vm, options->call, &labels, &why) : vm_labels_read(vm, &labels, &why)))
        return tool_fail_why(CODE_CHANGE, &why);
    CLEANUP_JSON struct json_object *result = json_object_new_object();
    vm_labels_describe(&labels, result);
    if (options->json)
        cli_json_print(result);
    else if (!changes)
        vm_labels_print(&labels);
    return TOOL_EXIT_OK;
}

// --- template ------------------------------------------------------------------------------------

// Pacemaker would fail to start it on one host after the other. Only the VM's own role counts,
// because a stop of the whole cluster ends again.
static bool check_stays_off(const struct vm *vm, const struct tool_options *options,
                            struct text *why)
{
    CLEANUP_PROTECTION struct protection protection = {.resource = NULL};
    if (!tool_is_given(options, "no-ha") && !protection_open(&protection, vm, why))
        return false;
    if (protection.resource == NULL)
        return true;
    const char *role = cib_get(protection.resource, CIB_META, "target-role");
    if (role != NULL && strcasecmp(role, "Stopped") == 0)
        return true;
    text_fail(why, CODE_VM_RUNNING, "Pacemaker is to start %s again; run `lunvm stop %s` first",
              vm->name, vm->name);
    return false;
}

// The VM's lock keeps it from being started meanwhile. Another VM that has one of its disks would
// go on changing the template.
static int set_template(struct vm *vm, const struct tool_options *options)
{
    struct vm_labels labels;
    TEXT(why, WHY_BYTES);
    bool is_on = !tool_is_given(options, "off");
    CLEANUP_CLOSE int lock = vm_labels_lock(vm, &why);
    if (lock < 0 || !vm_labels_read(vm, &labels, &why))
        return tool_fail_why(CODE_CHANGE, &why);
    if (labels.is_template == is_on)
        return TOOL_EXIT_OK;
    if (is_on && (!vm_presence_take_stopped(vm, &why) || !check_stays_off(vm, options, &why) ||
                  !vm_uses_check_unshared(vm, &why)))
        return tool_fail_why(CODE_CHANGE, &why);
    const char *outside = is_on ? vm_find_outside_disk(vm) : NULL;
    if (outside != NULL)
        return tool_fail(CODE_DISK_OUTSIDE,
                         "a template must hold all its disks; move %s into the VM's directory with "
                         "`lunvm disk move`",
                         outside);
    labels.is_template = is_on;
    return vm_labels_write(vm, &labels, &why) ? TOOL_EXIT_OK : tool_fail_why(CODE_CHANGE, &why);
}

// --- protect -------------------------------------------------------------------------------------

static bool store_protection(const struct vm *vm, bool is_on, struct text *why)
{
    struct vm_labels labels;
    CLEANUP_CLOSE int lock = vm_labels_lock(vm, why);
    if (lock < 0 || !vm_labels_read(vm, &labels, why))
        return false;
    bool changes = labels.has_delete_protection != is_on;
    labels.has_delete_protection = is_on;
    return !changes || vm_labels_write(vm, &labels, why);
}

static int protect(struct vm *vm, const struct tool_options *options)
{
    TEXT(why, WHY_BYTES);
    bool is_on = !tool_is_given(options, "off");
    if (!store_protection(vm, is_on, &why))
        return tool_fail_why(CODE_CHANGE, &why);
    return TOOL_EXIT_OK;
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
