// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/tool/tool_labels.h"

#include <stdio.h>
#include <string.h>

#include "base/escape.h"

const struct cli_option label_options[] = {
    {.name = "folder",
     .value = "A/B",
     .help = "File the VM in this folder; / is none",
     .details = "A folder is a label, and no directory. It exists while it has VMs."},
    {.name = "tag", .value = "TAG", .help = "Add a tag", .repeats = true},
    {.name = "untag", .value = "TAG", .help = "Remove a tag", .repeats = true},
    {0},
};

static bool take(struct labels_wish *wish, const char *name, const char *value, struct text *why)
{
    char tag[VM_TAG_BYTES];
    if (strcmp(name, "folder") == 0) {
        wish->has_folder = true;
        return vm_labels_parse_folder(value, wish->added.folder, why);
    }
    if (strcmp(name, "tag") != 0 && strcmp(name, "untag") != 0)
        return true;
    if (!vm_labels_parse_tag(value, tag, why))
        return false;
    if (strcmp(name, "tag") == 0)
        return vm_labels_add_tag(&wish->added, tag, why);
    vm_labels_remove_tag(&wish->added, tag);
    paths_add(&wish->removed, tag);
    return true;
}

bool tool_labels_parse(struct labels_wish *wish, const struct cli_call *call, struct text *why)
{
    for (int i = 0; i < call->given_count; i++) {
        if (!take(wish, call->given[i].option->name ?: "", call->given[i].value, why))
            return false;
    }
    return true;
}

void tool_labels_print(const struct vm_labels *labels)
{
    if (labels->is_template)
        printf("template yes\n");
    if (labels->has_delete_protection)
        printf("protect  from deletion\n");
    if (labels->autostart.is_on)
        printf("at boot  starts with order %u, then a delay of %g s\n", labels->autostart.order,
               (double)labels->autostart.delay_ms / 1000);
    if (labels->folder[0] != '\0')
        escape_printf("folder   %s\n", labels->folder);
    for (unsigned i = 0; i < labels->tag_count; i++)
        escape_printf("tag      %s\n", labels->tags[i]);
}
