// SPDX-License-Identifier: Apache-2.0
// lunvm notes: shows or replaces the notes of a VM.
#include <stdio.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/cli/json.h"
#include "base/escape.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/operations/settings/labels.h"
#include "hypervisor/storage/cloud_init/user_text.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/files/vm_notes.h"

enum { WHY_BYTES = 2 * PATH_MAX };

static bool take_file(struct vm_notes *notes, const char *file, struct text *why)
{
    struct user_text text;
    if (!user_text_read(&text, strcmp(file, "-") == 0 ? "/dev/stdin" : file, why))
        return false;
    CLEANUP_FREE char *bytes = text.bytes;
    if (text.is_binary)
        text_fail(why, CODE_SETTING, "%s is not a text file: it contains a zero byte", file);
    return !text.is_binary && vm_notes_parse(notes, bytes, why);
}

// Newlines and tabs are the only control characters that reach the terminal.
static void print_text(const char *text)
{
    while (*text != '\0') {
        size_t length = strcspn(text, "\n\t");
        escape_printf("%.*s", (int)length, text);
        text += length;
        putchar(*text != '\0' ? *text++ : '\n');
    }
}

static void print_json(const char *text)
{
    struct json_object *result = json_object_new_object();
    json_add_text(result, "notes", text);
    cli_json_print(result);
    json_object_put(result);
}

static struct vm_notes notes;

static int show_or_set(struct vm *vm, const struct tool_options *options)
{
    bool sets = cli_has(options->call, "file") || options->second != NULL;
    TEXT(why, WHY_BYTES);
    if (!(sets ? notes_replace(vm, &notes, cli_value(options->call, "if-revision"), &why)
               : vm_notes_read(vm, &notes, &why)))
        return tool_fail_why(CODE_CHANGE, &why);
    if (options->json)
        print_json(notes.text);
    else if (!sets)
        print_text(notes.text);
    return TOOL_EXIT_OK;
}

// The input comes before the VM's lock, because somebody may be typing it.
static int run_notes(const struct cli_call *call)
{
    struct tool_options options;
    const char *file = cli_value(call, "file");
    TEXT(why, WHY_BYTES);
    int status = tool_parse(call, &options);
    if (status != CLI_CONTINUE)
        return status;
    if (file != NULL && options.second != NULL)
        return tool_refuse("give either TEXT or --file, not both");
    if (options.second != NULL && !vm_notes_parse(&notes, options.second, &why))
        return tool_refuse("%s", why.bytes);
    if (file != NULL && !take_file(&notes, file, &why))
        return tool_fail_why(CODE_CHANGE, &why);
    return tool_on_target(&options, show_or_set);
}

static const struct cli_option notes_options[] = {
    {.name = "file", .value = "FILE", .help = "Read the notes from a file; - is standard input"},
    {0},
};

const struct cli_command tool_notes_command = {
    .name = "notes",
    .operands = "NAME [TEXT]",
    .summary = "Show or replace the notes of a VM",
    .notes = "Notes are UTF-8 text of at most 16 KiB. An empty TEXT clears them.",
    .examples = "lunvm notes web 'Owner: the shop team'\n"
                "lunvm notes web\n",
    .options = {notes_options, tool_revision_options, cli_json_options},
    .run = run_notes,
};
