// SPDX-License-Identifier: Apache-2.0
// lunvm clone.

#include "base/text.h"
#include "fs/protocol/command_event.h"
#include "hypervisor/operations/create/clone.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/tool/tool_cloud_init.h"
#include "hypervisor/tool/tool_create.h"
#include "hypervisor/tool/tool_labels.h"

static int clone_it(struct vm *vm, const struct tool_options *options)
{
    struct clone_wish wish = {.target = options->second,
                              .is_linked = tool_is_given(options, "linked")};
    struct create_result result = {.directory = ""};
    TEXT(why, 2 * PATH_MAX);
    // Also if it fails: all who share a template see its events, but not each other's VMs.
    command_event_note_vm(wish.target);
    bool is_valid = tool_labels_parse(&wish.labels, options->call, &why) &&
                    tool_cloud_init_parse(&wish.cloud_init, options->call, &why);
    bool is_done = is_valid && clone_run(vm, &wish, &result, &tool_remarks, &why);
    tool_create_report(&result, *result.id != '\0' || is_done);
    labels_wish_release(&wish.labels);
    cloud_init_release(&wish.cloud_init);
    return is_valid ? tool_conclude(is_done, CODE_STORAGE, &why) : tool_refuse("%s", why.bytes);
}

static int run_clone(const struct cli_call *call)
{
    return tool_on_vm(call, clone_it);
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_option clone_options[] = {
    {.name = "linked",
     .help = "Clone a saved VM with its memory; restored clones share the pages that they do not "
             "change, and have no NICs"},
    {0},
};

const struct cli_command tool_clone_command = {
    .name = "clone",
    .operands = "NAME NEW",
    .summary = "Create a VM that shares its disk blocks with another",
    .notes = "Without --linked the original may be running; the clone then boots as after a power "
             "failure.",
    .examples = "lunvm clone template web\n"
                "lunvm clone template test1 --linked && lunvm restore test1\n",
    .options = {clone_options, label_options, tool_cloud_init_options, tool_outcome_options},
    .run = run_clone,
};
