// SPDX-License-Identifier: Apache-2.0
// The steps `lunvm set` and `lunvm label` of a declaration. They get only the options that differ:
// `set` copies a file, or makes a change pending, even if the VM has it already.
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/tool/declare/declaration.h"
#include "hypervisor/tool/declare/steps.h"
#include "hypervisor/tool/tool_cloud_init.h"
#include "hypervisor/tool/tool_options.h"
#include "hypervisor/vm/files/vm_changes.h"
#include "hypervisor/vm/files/vm_pending.h"
#include "hypervisor/vm/nvram/uefi_files.h"

// --- files ---------------------------------------------------------------------------------------

// A VM gets copies of its boot files, and of a CD image from another volume.
static bool is_same_or_copy(int given, const struct vm *vm, const char *present)
{
    static char ours[1 << 20], theirs[1 << 20];
    struct stat one, other;
    bool is_own = *present != '/';
    CLEANUP_CLOSE int file =
        is_own ? vm_open(vm, present, O_RDONLY, 0) : path_named_open(present, O_RDONLY, 0);
    if (fstat(given, &one) != 0 || file < 0 || fstat(file, &other) != 0)
        return false;
    if (one.st_dev == other.st_dev && one.st_ino == other.st_ino)
        return true;
    if (!is_own || one.st_size != other.st_size)
        return false;
    for (;;) {
        ssize_t count = read(given, theirs, sizeof(theirs));
        if (count <= 0 || read(file, ours, (size_t)count) != count ||
            memcmp(ours, theirs, (size_t)count) != 0)
            return count == 0;
    }
}

static bool note_file(struct steps *steps, const struct vm *vm, const char *member,
                      const char *present, const char *wish, struct text *why)
{
    if (wish == NULL || (present != NULL && strcmp(wish, present) == 0))
        return true;
    bool is_word = strstr(member, "cdrom") != NULL &&
                   (strcasecmp(wish, "none") == 0 || strcasecmp(wish, "empty") == 0);
    CLEANUP_CLOSE int file = is_word ? -1 : path_named_open(wish, O_RDONLY, 0);
    if (!is_word && file < 0) {
        text_fail(why, code_of_errno(errno), "%s: %s", wish, path_beneath_error_text(-errno));
        return false;
    }
    if (present == NULL ||
        (is_word ? strcasecmp(wish, present) != 0 : !is_same_or_copy(file, vm, present)))
        steps_note(steps, member, present, wish);
    return true;
}

static bool note_files(struct steps *steps, const struct vm *next, const struct vm *wanted,
                       struct text *why)
{
    const struct hardware *hardware = &wanted->machine.hardware;
    const char *code = json_flag(next->pending, PENDING_UEFI_CODE) ? VM_PENDING_UEFI_CODE
                                                                   : uefi_code_name(hardware);
    for (const char *const *member = vm_file_members; *member != NULL; member++) {
        const char *option = strcmp(*member, "second_cdrom") == 0 ? "second-cdrom" : *member;
        const char *wish = cli_value(steps->call, option);
        const char *present = vm_file_setting(next, *member);
        bool is_code = strcmp(*member, "firmware") == 0 && hardware->uefi != HARDWARE_UEFI_OFF &&
                       strcmp(wish ?: "", present ?: "") != 0;
        if (!note_file(steps, next, *member, is_code ? code : present, wish, why))
            return false;
    }
    return true;
}

// --- settings ------------------------------------------------------------------------------------

static bool note_cloud_init(struct steps *steps, const struct vm *next, const struct vm *wanted,
                            bool *differs, struct text *why)
{
    CLEANUP_JSON struct json_object *from = json_object_new_object();
    CLEANUP_JSON struct json_object *to = json_object_new_object();
    CLOUD_INIT_WISH(wish);
    if (!tool_cloud_init_parse(&wish, steps->call, why))
        return false;
    bool is_valid =
        declaration_add_cloud_init(from, next, &(struct cloud_init_wish){.changes = NULL}, why) &&
        declaration_add_cloud_init(to, wanted, &wish, why);
    *differs = is_valid && steps_note_differences(steps, from, to);
    return is_valid;
}

static bool is_in(const struct cli_option *option, const struct cli_option *set)
{
    while (set->name != NULL && set != option)
        set++;
    return set == option;
}

// `set` derives each of these from the others unless it is given too.
static bool goes_with_change(const struct steps *steps, const char *option)
{
    static const char *const bound[] = {"vcpus",   "vcpus-max", "sockets",     "cores",
                                        "threads", "engine",    "machine-type"};
    bool is_bound = false, has_change = false;
    for (size_t i = 0; i < sizeof(bound) / sizeof(bound[0]); i++) {
        is_bound = is_bound || strcmp(bound[i], option) == 0;
        has_change = has_change || steps_change(steps, bound[i]);
    }
    return is_bound && has_change;
}

static void add_set(struct steps *steps, bool is_cloud_init)
{
    // Its addresses need the NICs.
    struct step *set = steps_add(steps, is_cloud_init ? STEP_ADD : STEP_SET, STEP_SETTINGS);
    step_add_option(set, "allow-pending", NULL);
    for (int i = 0; i < steps->call->given_count; i++) {
        const struct cli_option *option = steps->call->given[i].option;
        bool is_setting = is_in(option, tool_hardware_options) ||
                          is_in(option, tool_setting_options) || is_in(option, tool_policy_options);
        bool differs = steps_change(steps, option->name) || goes_with_change(steps, option->name);
        if (is_cloud_init ? is_in(option, tool_cloud_init_options) : is_setting && differs)
            step_add_option(set, option->name, steps->call->given[i].value);
    }
}

bool plan_settings(struct steps *steps, const struct vm *next, const struct vm *wanted,
                   struct text *why)
{
    CLEANUP_JSON struct json_object *from = json_object_new_object();
    CLEANUP_JSON struct json_object *to = json_object_new_object();
    size_t count = json_length(steps->changes);
    bool has_new_seed;
    declaration_add_settings(from, next);
    declaration_add_settings(to, wanted);
    if (!cli_has(steps->call, "uuid")) { // one that it lacks would be random
        json_object_object_del(from, "uuid");
        json_object_object_del(to, "uuid");
    }
    steps_note_differences(steps, from, to);
    if (!note_files(steps, next, wanted, why))
        return false;
    if (json_length(steps->changes) > count)
        add_set(steps, false);
    if (!note_cloud_init(steps, next, wanted, &has_new_seed, why))
        return false;
    if (has_new_seed)
        add_set(steps, true);
    return true;
}

// --- labels --------------------------------------------------------------------------------------

static bool apply_labels(const struct steps *steps, struct vm_labels *labels, struct text *why)
{
    CLEANUP_PATHS struct paths tags = {.count = 0};
    const char *folder = cli_value(steps->call, "folder");
    char tag[VM_TAG_BYTES];
    steps_list_given(steps, "tag", "", &tags);
    if (cli_has(steps->call, "tag"))
        labels->tag_count = 0;
    for (size_t i = 0; i < tags.count; i++) {
        if (!vm_labels_parse_tag(tags.each[i], tag, why) || !vm_labels_add_tag(labels, tag, why))
            return false;
    }
    return folder == NULL || vm_labels_parse_folder(folder, labels->folder, why);
}

// The option once for each tag that `other` lacks.
static void add_tags(struct step *label, const char *option, struct vm_labels labels,
                     const struct vm_labels *other)
{
    for (unsigned i = 0; i < other->tag_count; i++)
        vm_labels_remove_tag(&labels, other->tags[i]);
    for (unsigned i = 0; i < labels.tag_count; i++)
        step_add_option(label, option, labels.tags[i]);
}

bool plan_labels(struct steps *steps, const struct vm *vm, struct text *why)
{
    CLEANUP_JSON struct json_object *from = json_object_new_object();
    CLEANUP_JSON struct json_object *to = json_object_new_object();
    struct vm_labels present;
    if (!vm_labels_read(vm, &present, why))
        return false;
    struct vm_labels wanted = present;
    if (!apply_labels(steps, &wanted, why))
        return false;
    declaration_add_labels(from, &present);
    declaration_add_labels(to, &wanted);
    if (!steps_note_differences(steps, from, to))
        return true;
    struct step *label = steps_add(steps, STEP_FILE, STEP_LABELS);
    if (steps_change(steps, "folder"))
        step_add_option(label, "folder", json_text(to, "folder"));
    add_tags(label, "untag", present, &wanted);
    add_tags(label, "tag", wanted, &present);
    return true;
}
