// SPDX-License-Identifier: Apache-2.0
// lunfs du: what files take, by whether others have the same blocks.
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/cli/value.h"
#include "base/escape.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/file_walk.h"
#include "fs/client/tool.h"
#include "fs/client/tool_largest.h"
#include "fs/control/status_volume.h"
#include "fs/protocol/clone_request.h"
#include "fs/protocol/csi_folder.h"

static const char *explain(int error)
{
    if (error == -EAGAIN)
        return "a host cannot reach the LUN: try again when it has recovered or has been fenced";
    return error == -ENOTTY ? "another file system is mounted here"
                            : path_beneath_error_text(error);
}

// The claim or snapshot of Kubernetes that the last file belongs to.
struct claim {
    char parent[PATH_MAX]; // of that file, as it was named
    char directory[PATH_MAX];
    char label[CSI_LABEL_BYTES]; // "": it has no name
};

// Its directory is CSI_FOLDER/FOLDER/KEY. False, with a message, if its record cannot be read.
static bool find_claim(const char *file, struct claim *claim)
{
    char path[PATH_MAX];
    const char *slash = strrchr(file, '/');
    snprintf(path, sizeof(path), "%.*s/", slash != NULL ? (int)(slash - file) : 1,
             slash != NULL ? file : ".");
    if (strcmp(path, claim->parent) == 0)
        return true;
    text_copy(claim->parent, sizeof(claim->parent), path);
    char *end = realpath(file, path) != NULL ? strstr(path, "/" CSI_FOLDER "/") : NULL;
    const char *below = end != NULL ? end + strlen("/" CSI_FOLDER) : "";
    bool is_other = strstr(below, "/work/") == below || strstr(below, "/" CSI_CLAIMS "/.") == below;
    for (int level = 0; level < 3 && end != NULL; level++)
        end = strchr(end + 1, '/');
    *(end != NULL && !is_other ? end : path) = '\0';
    if (strcmp(path, claim->directory) == 0)
        return true;
    text_copy(claim->directory, sizeof(claim->directory), path);
    *claim->label = '\0';
    if (*path == '\0')
        return true;
    TEXT(name, PATH_MAX);
    text_add(&name, "%s/" CSI_RECORD, path);
    CLEANUP_CLOSE int stored = path_named_open(name.bytes, O_RDONLY | O_NOFOLLOW, 0);
    char bytes[4096];
    ssize_t length = stored >= 0 ? read(stored, bytes, sizeof(bytes)) : -1;
    CLEANUP_JSON struct json_object *record =
        length >= 0 ? json_record_decode(bytes, (size_t)length) : NULL;
    if (record == NULL)
        tool_fail(0, "%s: %s", name.bytes, length < 0 ? explain(-errno) : "it is damaged");
    else if (*json_text(record, "name") != '\0')
        snprintf(claim->label, sizeof(claim->label), "%s/%s", json_text(record, "namespace"),
                 json_text(record, "name"));
    return record != NULL;
}

static void show(const char *file, const char *claim, const struct lunfs_usage *usage,
                 struct json_object *rows)
{
    if (rows == NULL) {
        escape_printf("%16llu %16llu  %s%s%s\n", (unsigned long long)usage->exclusive_bytes,
                      (unsigned long long)usage->shared_bytes, file, *claim != '\0' ? "  " : "",
                      claim);
        return;
    }
    struct json_object *row = json_append_object(rows);
    json_add_text(row, "file", file);
    if (*claim != '\0')
        json_add_text(row, "claim", claim);
    json_add_number(row, "exclusive_bytes", usage->exclusive_bytes);
    json_add_number(row, "shared_bytes", usage->shared_bytes);
}

struct summing {
    struct file_walk walk; // first
    struct json_object *rows;
    struct lunfs_usage total;
    struct claim claim;
    bool has_failed;
};

static void report(struct file_walk *walk, const char *path, int error)
{
    ((struct summing *)walk)->has_failed = true;
    tool_fail(0, "%s: %s", path, explain(error));
}

// Closes `file`, which may be the error of its open.
static void add_file(struct summing *summing, const char *path, int file)
{
    struct lunfs_usage usage;
    int result = file < 0 ? file : ioctl(file, LUNFS_IOC_USAGE, &usage) == 0 ? 0 : -errno;
    if (file >= 0)
        close(file);
    if (result != 0) {
        report(&summing->walk, path, result);
        return;
    }
    summing->has_failed |= !find_claim(path, &summing->claim);
    show(path, summing->claim.label, &usage, summing->rows);
    summing->total.exclusive_bytes += usage.exclusive_bytes;
    summing->total.shared_bytes += usage.shared_bytes;
}

static bool add_files(struct file_walk *walk, const struct walked_directory *directory,
                      const struct walked_file *files, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        TEXT(path, PATH_MAX);
        file_walk_add_path(&path, directory, files[i].name);
        add_file((struct summing *)walk, path.bytes,
                 path_beneath_open(directory->fd, files[i].name, O_RDONLY, 0));
    }
    return true;
}

static void add_operand(struct summing *summing, const char *path)
{
    struct stat status;
    if (lstat(path, &status) != 0)
        report(&summing->walk, path, -errno);
    else if (S_ISDIR(status.st_mode))
        file_walk_run(&summing->walk, path);
    else if (S_ISREG(status.st_mode))
        add_file(summing, path, path_named_open(path, O_RDONLY | O_NOFOLLOW, 0));
}

static void print_largest(struct json_object *rows)
{
    printf("%-8s  %10s  %10s  %s\n", "KIND", "SIZE", "EXCLUSIVE", "PATH");
    for (size_t i = 0; i < json_object_array_length(rows); i++) {
        struct json_object *row = json_object_array_get_idx(rows, i);
        TEXT(size, 32);
        TEXT(exclusive, 32);
        text_add(&size, "%s", json_flag(row, "partial") ? ">" : "");
        text_add_size(&size, json_number(row, "bytes"));
        text_add_size(&exclusive, json_number(row, "exclusive_bytes"));
        escape_printf("%-8s  %10s  %10s  %s\n", json_text(row, "kind"), size.bytes, exclusive.bytes,
                      json_text(row, "path"));
    }
}

static int run_largest(const struct cli_call *call)
{
    static const struct value_rule rule = {
        .name = "--largest", .example = "10", .min = 1, .max = 1000};
    uint64_t count;
    TEXT(why, PATH_MAX + 200);
    if (!value_parse_number(cli_value(call, "largest"), &rule, &count, &why))
        return cli_refuse(call, "%s", why.bytes);
    if (call->operand_count != 1)
        return cli_refuse(call, "--largest takes one directory");
    struct json_object *rows = tool_largest_find(call->operands[0], count, &why);
    if (rows == NULL)
        return tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
    struct json_object *result = json_object_new_object();
    json_object_object_add(result, "largest", rows);
    if (cli_has(call, "json"))
        return tool_print_json(result);
    print_largest(rows);
    json_object_put(result);
    return TOOL_EXIT_OK;
}

static int run_du(const struct cli_call *call)
{
    struct summing summing = {
        .walk = {.crosses_mounts = true, .visit = add_files, .report = report}};
    TEXT(why, 512);
    for (int i = 0; i < call->operand_count; i++) {
        struct tool_target target;
        if (!tool_target_of_file(call->operands[i], &target, &why))
            return tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
    }
    if (cli_has(call, "largest"))
        return run_largest(call);
    summing.rows = cli_has(call, "json") ? json_object_new_array() : NULL;
    if (!cli_has(call, "json"))
        printf("%16s %16s\n", "exclusive bytes", "shared bytes");
    for (int i = 0; i < call->operand_count; i++)
        add_operand(&summing, call->operands[i]);
    if (cli_has(call, "json"))
        tool_print_json(summing.rows);
    else
        show("total", "", &summing.total, NULL);
    return summing.has_failed ? TOOL_EXIT_FAILURE : TOOL_EXIT_OK;
}

static const struct cli_option options[] = {
    {.name = "largest",
     .value = "N",
     .help = "Show only the N largest VMs, snapshots, folders and files of a directory, and the "
             "trash. Deleting one frees at least its exclusive space"},
    {0},
};

const struct cli_command tool_du_command = {
    .name = "du",
    .operands = "FILE|DIRECTORY...",
    .summary = "Show the exclusive and shared space of files",
    .examples = "lunfs du /vm/guests\n"
                "lunfs du /vm --largest 10\n",
    .options = {options, cli_json_options},
    .run = run_du,
};
