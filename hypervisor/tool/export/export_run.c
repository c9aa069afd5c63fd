// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/tool/export/export_run.h"

#include <string.h>

#include "base/json.h"
#include "hypervisor/operations/backup/export.h"
#include "hypervisor/storage/import/readers/source_vm.h"
#include "hypervisor/tool/tool.h"
#include "vhd/host/probe.h"

static int export_vm(struct vm *vm, const struct tool_options *options)
{
    const struct export_wish wish = {.snapshot = cli_value(options->call, "snapshot"),
                                     .path = options->second};
    CLEANUP_PATHS struct paths omissions = {.count = 0};
    TEXT(why, 3 * PATH_MAX);
    if (strcmp(options->second, "-") == 0)
        return tool_refuse("an OVA cannot be written to standard output; name a file");
    // Other programs go by the ending, and would take the archive for a descriptor or a disk.
    if (source_has_ending(options->second, ".ovf") ||
        vhd_content_of_name(options->second) != VHD_CONTENT_RAW)
        return tool_refuse("%s: the file is an OVA archive, so end its name with .ova",
                           options->second);
    if (!export_ova(vm, &wish, &omissions, &why))
        return tool_fail_why(CODE_FAILED, &why);
    CLEANUP_JSON struct json_object *all = json_object_new_array();
    bool is_kept = tool_outcome_add("not_carried_over", json_object_get(all));
    for (size_t i = 0; i < omissions.count; i++) {
        json_append_text(all, omissions.each[i]);
        if (!is_kept)
            tool_say("Not carried over: %s", omissions.each[i]);
    }
    tool_say("Exported VM %s to %s.", vm->name, wish.path);
    return TOOL_EXIT_OK;
}

int export_run(const struct cli_call *call)
{
    return tool_on_vm(call, export_vm);
}
