// SPDX-License-Identifier: Apache-2.0
// lunfs holders: who holds which file, on all nodes.
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/cli/table.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/file_names.h"
#include "fs/client/tool.h"
#include "fs/tool/top/answers.h"
#include "fs/tool/top/holders.h"

enum { SEARCH_MS = 3000 };

static void warn_of_gaps(struct json_object *nodes)
{
    for (size_t i = 0; i < json_length(nodes); i++) {
        struct json_object *node = json_at(nodes, i);
        const char *name = json_text(node, "node");
        if (json_number(json_object_object_get(node, "answer"), "truncated") != 0)
            tool_fail(0, "warning: %s has too many open files; only some are listed", name);
        else if (json_object_object_get(node, "problem") != NULL &&
                 strcmp(json_text(node, "state"), "fenced") != 0)
            tool_fail(0, "warning: the files of %s are not listed: %s", name,
                      json_text(node, "problem"));
    }
}

// Files without a name come last.
static int compare_rows(const void *a, const void *b)
{
    static const char *const keys[] = {"file", "inode", "node", "how", "pid"};
    struct json_object *first = *(struct json_object *const *)a;
    struct json_object *second = *(struct json_object *const *)b;
    int order = (json_object_object_get(first, "file") == NULL) -
                (json_object_object_get(second, "file") == NULL);
    for (size_t i = 0; order == 0 && i < sizeof(keys) / sizeof(keys[0]); i++)
        order = strverscmp(json_text(first, keys[i]), json_text(second, keys[i]));
    return order;
}

// Releases `rows`.
static struct json_object *keep_found(struct json_object *rows, const struct file_names *names)
{
    struct json_object *kept = json_object_new_array();
    for (size_t i = 0; i < json_length(rows); i++) {
        if (file_names_get(names, json_number(json_at(rows, i), "inode")) != NULL)
            json_object_array_add(kept, json_object_get(json_at(rows, i)));
    }
    json_object_put(rows);
    return kept;
}

static const char *or_dash(struct json_object *row, const char *name)
{
    return json_object_object_get(row, name) != NULL ? json_text(row, name) : "-";
}

static void print_rows(struct json_object *rows)
{
    struct cli_table table;
    cli_table_init(&table, "file\tnode\thow\tmode\tVM\t>PID\tcommand");
    for (size_t i = 0; i < json_length(rows); i++) {
        static const char *const names[] = {"node", "how", "mode", "vm", "pid", "command"};
        struct json_object *row = json_at(rows, i);
        if (json_object_object_get(row, "file") != NULL)
            cli_table_add(&table, "%s", json_text(row, "file"));
        else
            cli_table_add(&table, "(inode %s)", json_text(row, "inode"));
        for (size_t j = 0; j < sizeof(names) / sizeof(names[0]); j++)
            cli_table_add(&table, "%s", or_dash(row, names[j]));
    }
    cli_table_finish(&table, stdout);
}

// The mount point itself is recognized without a request to the volume, which may be suspended.
static bool resolve(const char *what, const char *mount, char root[PATH_MAX])
{
    size_t length = strlen(mount);
    text_copy(root, PATH_MAX, mount);
    return (strncmp(what, mount, length) == 0 &&
            what[length + strspn(what + length, "/")] == '\0') ||
           realpath(what, root) != NULL;
}

static struct json_object *list_rows(struct json_object *answers, const char *mount,
                                     const char *root)
{
    struct json_object *rows = holders_list(answers, mount);
    struct file_names names = {0};
    bool is_whole = strcmp(root, mount) == 0;
    bool is_complete = file_names_search(&names, root, rows, SEARCH_MS);
    holders_name(rows, &names);
    if (!is_whole)
        rows = keep_found(rows, &names);
    file_names_deinit(&names);
    if (!is_complete)
        tool_fail(0, "warning: the search of %s did not end within %d s; %s", root,
                  SEARCH_MS / 1000,
                  is_whole ? "some files are shown by inode number" : "files may be missing");
    json_object_array_sort(rows, compare_rows);
    return rows;
}

static int run_holders(const struct cli_call *call)
{
    const char *what = call->operands[0];
    struct tool_target target;
    char root[PATH_MAX];
    TEXT(why, 1024);
    if (!tool_target_of_file(what, &target, &why))
        return tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
    if (!resolve(what, target.name, root))
        return tool_fail(TOOL_EXIT_FAILURE, "%s: %s", what, strerror(errno));
    struct json_object *answers = answers_ask(target.socket, "holders", &why);
    if (answers == NULL)
        return tool_fail(TOOL_EXIT_FAILURE, "%s: %s", target.name, why.bytes);
    warn_of_gaps(json_object_object_get(answers, "nodes"));
    struct json_object *rows = list_rows(answers, target.name, root);
    json_object_put(answers);
    if (cli_has(call, "json"))
        return tool_print_json(rows);
    if (json_length(rows) > 0)
        print_rows(rows);
    else
        puts("no holder found");
    json_object_put(rows);
    return TOOL_EXIT_OK;
}

const struct cli_command tool_holders_command = {
    .name = "holders",
    .operands = "MOUNT|DIRECTORY|FILE",
    .summary = "Show which nodes and VMs have files open, locked or exported",
    .examples = "lunfs holders /vm\n"
                "lunfs holders /vm/images/web.qcow2\n",
    .options = {cli_json_options},
    .run = run_holders,
};
