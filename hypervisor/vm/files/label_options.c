// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/files/label_options.h"

#include <stdio.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/escape.h"
#include "base/host/clock.h"
#include "base/text.h"

const struct cli_option label_options[] = {
    {.name = "folder",
     .value = "A/B",
     .help = "File the VM in this folder; / is none",
     .details = "A folder is a label, and no directory. It exists while it has VMs."},
    {.name = "tag", .value = "TAG", .help = "Add a tag", .repeats = true},
    {.name = "untag", .value = "TAG", .help = "Remove a tag", .repeats = true},
    {0},
};

static bool apply_option(const struct cli_given *given, struct vm_labels *labels, struct text *why)
{
    const char *name = given->option->name != NULL ? given->option->name : "";
    char tag[VM_TAG_BYTES];
    if (strcmp(name, "folder") == 0)
        return vm_labels_parse_folder(given->value, labels->folder, why);
    if (strcmp(name, "tag") != 0 && strcmp(name, "untag") != 0)
        return true;
    if (!vm_labels_parse_tag(given->value, tag, why))
        return false;
    if (strcmp(name, "tag") == 0)
        return vm_labels_add_tag(labels, tag, why);
    vm_labels_remove_tag(labels, tag);
    return true;
}

bool label_options_apply(const struct cli_call *call, struct vm_labels *labels, struct text *why)
{
    for (int i = 0; i < call->given_count; i++) {
        if (!apply_option(&call->given[i], labels, why))
            return false;
    }
    return true;
}

bool label_options_check(const struct cli_call *call, struct text *why)
{
    return label_options_apply(call, &(struct vm_labels){.tag_count = 0}, why);
}

bool label_options_begin(const struct cli_call *call, const char *partial, struct text *why)
{
    static struct vm vm;
    struct vm_labels labels;
    if (!vm_load(&vm, partial, why))
        return false;
    bool is_done = vm_labels_read(&vm, &labels, why);
    struct vm_labels before = labels;
    labels.is_template = labels.has_delete_protection = false;
    memset(&labels.autostart, 0, sizeof(labels.autostart));
    is_done = is_done && label_options_apply(call, &labels, why) &&
              (memcmp(&before, &labels, sizeof(labels)) == 0 || vm_labels_write(&vm, &labels, why));
    vm_unload(&vm);
    return is_done;
}

bool vm_labels_note_rename(const struct vm *vm, struct text *why)
{
    struct vm_labels labels;
    CLEANUP_CLOSE int lock = vm_labels_lock(vm, why);
    if (lock < 0 || !vm_labels_read(vm, &labels, why))
        return false;
    labels.renamed_ms = (int64_t)clock_now_ms(CLOCK_REALTIME);
    TEXT(ignored, 1);
    bool is_filed = labels.folder[0] != '\0' || labels.tag_count > 0;
    return vm_labels_write(vm, &labels, is_filed ? why : &ignored) || !is_filed;
}

void vm_labels_print(const struct vm_labels *labels)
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
