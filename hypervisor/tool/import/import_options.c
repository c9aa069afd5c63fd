// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/tool/import/import_options.h"

#include <string.h>
#include <strings.h>

#include "base/json.h"
#include "hypervisor/tool/tool.h"

// A call can be in several modes.
enum {
    BROWSING = 1 << 0, // --vmfs without a VM
    FILES = 1 << 1,
    EXTRACT = 1 << 2,
    LIBVIRT = 1 << 3,
    LIST = 1 << 4,
    EACH = 1 << 5,
    LINE = 1 << 6, // the option is on a line of a list
    VAPP = 1 << 7,
    WARM = 1 << 8,
    FINISH = 1 << 9,
    VMFS = 1 << 10,
    PLACE = 1 << 11,
    DISK = 1 << 12,
    WITHOUT_VMFS = 1 << 13,
    WITHOUT_LIST = 1 << 14,

    NO_VM = BROWSING | FILES | EXTRACT,
    MANY = LIST | EACH,
};

struct rule {
    const char *option;
    unsigned refused_in;
    bool acts_in_warm;
};

static const struct rule rules[] = {
    // The source.
    {"vmfs", EACH | PLACE, true},
    {"place", 0, true},
    {"disk", NO_VM | MANY | VMFS | PLACE, true},
    {"from", NO_VM | MANY | VMFS | PLACE, true},
    {"select", NO_VM, true},
    {"disk-file", NO_VM | MANY | VAPP, true},
    {"allow-dir", NO_VM | PLACE, true},
    {"allow-stale", NO_VM, true},
    {"hosts-fenced", WITHOUT_VMFS | WARM | FINISH, false},
    {"checksum", WITHOUT_VMFS | BROWSING | FILES | WARM | FINISH, false},
    // What is done with it.
    {"files", WITHOUT_VMFS | EXTRACT | MANY | LINE, false},
    {"extract", WITHOUT_VMFS | MANY | LINE, false},
    {"list", EACH | LINE, true},
    {"each", LINE, true},
    {"jobs", WITHOUT_LIST | LINE, true},
    {"in-list", BROWSING | LINE, true},
    {"json", 0, true},
    {"dry-run", NO_VM, true},
    {"warm", FILES | EXTRACT | FINISH, true},
    {"finish", NO_VM, false},
    {"start", NO_VM | WARM | LIBVIRT, false},
    {"libvirt", NO_VM, false},
    {"virt-v2v", NO_VM, false},
    // Settings that only one VM can have.
    {"name", NO_VM | LIST | DISK, true},
    {"boot-disk", NO_VM | LIST | VAPP, false},
    {"uuid", NO_VM | MANY | VAPP, false},
    {"net", NO_VM | MANY | VAPP, false},
    {"vsock", NO_VM | LIBVIRT | VAPP, false},
    // Further settings that import_libvirt.c writes too.
    {"network", NO_VM, false},
    {"memory", NO_VM, false},
    {"vcpus", NO_VM, false},
    {"sockets", NO_VM, false},
    {"cores", NO_VM, false},
    {"threads", NO_VM, false},
    {"hyperv", NO_VM, false},
    {"clock", NO_VM, false},
    {"disk-bus", NO_VM, false},
    {"uefi", NO_VM, false},
    {"tpm", NO_VM, false},
    {"display", NO_VM, false},
};

static struct rule find_rule(const char *option)
{
    for (size_t i = 0; i < sizeof(rules) / sizeof(rules[0]); i++) {
        if (strcmp(rules[i].option, option) == 0)
            return rules[i];
    }
    return (struct rule){option, NO_VM | LIBVIRT, false};
}

// The end of the sentence that refuses the option, or NULL.
static const char *find_objection(const struct cli_call *call, const char *option, bool is_on_line)
{
    bool is_list = cli_has(call, "list") || cli_has(call, "each"), has_vmfs = cli_has(call, "vmfs");
    const struct {
        unsigned mode;
        bool applies;
        const char *objection;
    } modes[] = {
        {LINE, is_on_line, "cannot be used on a line of a list"},
        // What a place is shows later, and the call is then checked again.
        {WITHOUT_VMFS, !has_vmfs && !cli_has(call, "place") && !is_list, "needs --vmfs"},
        {WITHOUT_LIST, !is_list, "needs --list"},
        {FILES, cli_has(call, "files"), "cannot be used with --files, which only lists files"},
        {EXTRACT, cli_has(call, "extract"),
         "cannot be used with --extract, which only copies files"},
        {BROWSING, has_vmfs && !is_list && call->operand_count < 2,
         "applies to the import of a VM: `lunvm import --vmfs DEVICE VM`"},
        {LIBVIRT, cli_has(call, "libvirt"),
         "cannot be used with --libvirt; use virsh on the domain afterwards"},
        {LIST, cli_has(call, "list"), "applies to one VM, so it cannot be given for a whole list"},
        {EACH, cli_has(call, "each"), "cannot be used with --each"},
        {VAPP,
         cli_has(call, "select") && strcasecmp(cli_value(call, "select"), "all") == 0 && !is_list,
         "applies to one VM, so it cannot be used with --select all"},
        {WARM, cli_has(call, "warm"), "cannot be used with --warm"},
        {FINISH, cli_has(call, "finish"), "cannot be used with --finish"},
        {VMFS, has_vmfs, "cannot be used with --vmfs, which imports a whole VM"},
        {PLACE, cli_has(call, "place"), "cannot be used with --place"},
        {DISK, cli_has(call, "disk"),
         "cannot be used with --disk, where the operand is the name of the VM"},
    };
    for (size_t i = 0; i < sizeof(modes) / sizeof(modes[0]); i++) {
        if (modes[i].applies && (find_rule(option).refused_in & modes[i].mode) != 0)
            return modes[i].objection;
    }
    return NULL;
}

int import_options_check(const struct cli_call *call)
{
    int own = import_options_find_own(call);
    // Backwards, so that a line's own mistake is named before what follows from it.
    for (int i = call->given_count - 1; i >= 0; i--) {
        const char *option = call->given[i].option->name;
        const char *objection = find_objection(call, option, own > 0 && i >= own);
        if (objection == NULL)
            continue;
        if (cli_has(call, "json"))
            tool_outcome_keep();
        return tool_refuse("--%s %s", option, objection);
    }
    return TOOL_EXIT_OK;
}

bool import_options_need_finish(const struct cli_call *call)
{
    for (int i = 0; i < call->given_count; i++) {
        if (!find_rule(call->given[i].option->name).acts_in_warm)
            return true;
    }
    return false;
}

int import_options_find_own(const struct cli_call *call)
{
    for (int i = 0; i < call->given_count; i++) {
        if (strcmp(call->given[i].option->name, "in-list") == 0)
            return i + 1;
    }
    return 0;
}

void import_options_warn_of_networks(const struct cli_call *call, int first,
                                     struct json_object *used)
{
    for (int i = first; i < call->given_count; i++) {
        bool is_unused = strcmp(call->given[i].option->name, "network") == 0;
        for (size_t k = 0; k < json_length(used) && is_unused; k++)
            is_unused = strcmp(json_object_get_string(json_at(used, k)), call->given[i].value) != 0;
        if (is_unused)
            tool_say_warning(
                "Warning: --network '%s' matches no NIC of any VM, or other options override it.",
                call->given[i].value);
    }
}
