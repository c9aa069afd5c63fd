// SPDX-License-Identifier: Apache-2.0
// lunvm define and lunvm edit, which take a VM's whole description from a file.
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/json.h"
#include "base/text.h"
#include "hypervisor/operations/settings/define.h"
#include "hypervisor/tool/tool.h"

static int run_define(const struct cli_call *call)
{
    struct tool_options options;
    TEXT(why, PATH_MAX + 300);
    int status = tool_parse(call, &options);
    if (status >= 0)
        return status;
    bool is_done = define_run(options.target, options.second, cli_value(call, "if-revision"), &why);
    return tool_conclude(is_done, CODE_CHANGE, &why);
}

// --- edit ----------------------------------------------------------------------------------------

static int write_copy(const struct vm *vm, char *path)
{
    int file = mkstemps(path, 5);
    struct json_object *json = vm_describe(vm);
    int result = file < 0
                     ? -1
                     : json_object_to_fd(file, json,
                                         JSON_C_TO_STRING_PRETTY | JSON_C_TO_STRING_NOSLASHESCAPE);
    json_object_put(json);
    if (file >= 0)
        close(file);
    return result;
}

// As sudoedit: the editor's name may have arguments.
static bool run_editor(const char *path)
{
    const char *editor = getenv("VISUAL");
    TEXT(command, PATH_MAX);
    if (editor == NULL)
        editor = getenv("EDITOR");
    text_add(&command, "%s '%s'", editor != NULL ? editor : "vi", path);
    return system(command.bytes) == 0; // NOLINT(cert-env33-c): what the user wants to run
}

// It can be started while the editor runs; then what was edited is refused.
static int edit(struct vm *vm, const struct tool_options *options)
{
    char path[] = "/tmp/lunvm-XXXXXX.json";
    TEXT(why, PATH_MAX + 300);
    (void)options;
    if (write_copy(vm, path) != 0)
        return tool_fail(code_of_errno(errno), "%s: %s", path, strerror(errno));
    bool is_done = run_editor(path);
    if (!is_done)
        text_fail(&why, CODE_PROGRAM_FAILED,
                  "the editor failed; set VISUAL or EDITOR to choose another");
    if (!is_done || !define_edited(vm, path, &why)) {
        tool_fail_why(CODE_CHANGE, &why);
        tool_warn("your changes are kept in %s", path);
        return TOOL_EXIT_FAILURE;
    }
    unlink(path);
    return TOOL_EXIT_OK;
}

static int run_edit(const struct cli_call *call)
{
    return tool_on_vm(call, edit);
}

// --- command line --------------------------------------------------------------------------------

const struct cli_command tool_define_command = {
    .name = "define",
    .operands = "NEW FILE",
    .summary = "Create or redefine a VM from a JSON description",
    .notes = "FILE has the format that 'lunvm edit' shows. Paths in it are relative to the VM's "
             "directory, which is created if necessary.",
    .examples = "lunvm define web web.json\n",
    .options = {tool_revision_options, tool_outcome_options},
    .run = run_define,
};

const struct cli_command tool_edit_command = {
    .name = "edit",
    .operands = "NAME",
    .summary = "Edit the description of a stopped VM",
    .notes = "The editor is $VISUAL, $EDITOR or vi.",
    .examples = "lunvm edit web\n",
    .options = {tool_outcome_options},
    .run = run_edit,
};
