// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/top/holders.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "fs/client/file_names.h"
#include "fs/tool/top/answers.h"

// lunvm ties each export to the VM's folder /run/lunvm/NAME-INODE, with a NAME of at most 40 bytes.
#define LUNVM_RUN_PREFIX "/run/lunvm/"
enum { LUNVM_NAME_BYTES_MAX = 40 };

// "/vm/web/disk0.raw" gives "/vm/web".
static void directory_of(const char *path, char directory[PATH_MAX])
{
    const char *slash = strrchr(path, '/');
    snprintf(directory, PATH_MAX, "%.*s", slash != NULL ? (int)(slash - path) : 0, path);
}

static void add_lunvm_name(struct json_object *row, struct json_object *export)
{
    char directory[PATH_MAX];
    const char *folder = json_text(export, "while_locked"), *dash = strrchr(folder, '-');
    if (strncmp(folder, LUNVM_RUN_PREFIX, strlen(LUNVM_RUN_PREFIX)) != 0 || dash == NULL)
        return;
    const char *name = folder + strlen(LUNVM_RUN_PREFIX);
    size_t length = (size_t)(dash - name);
    directory_of(json_text(export, "file"), directory);
    if (length == LUNVM_NAME_BYTES_MAX && strncmp(basename(directory), name, length) == 0)
        json_add_text(row, "vm", basename(directory));
    else
        json_object_object_add(row, "vm", json_object_new_string_len(name, (int)length));
}

static struct json_object *add_row(struct json_object *rows, struct json_object *node,
                                   struct json_object *item, const char *how, bool is_writer)
{
    struct json_object *processes =
        json_object_object_get(json_object_object_get(node, "answer"), "processes");
    uint64_t pid = json_number(item, "pid");
    struct json_object *process = answer_find(processes, "pid", pid);
    const char *guest = json_text(process, "guest");
    struct json_object *row = json_append_object(rows);
    json_add_text(row, "file", NULL);
    json_add_number(row, "inode", json_number(item, "inode"));
    json_add_text(row, "node", json_text(node, "node"));
    json_add_number(row, "node_id", json_number(node, "node_id"));
    json_add_text(row, "how", how);
    json_add_text(row, "mode", is_writer ? "write" : "read");
    json_add_text(row, "vm", *guest != '\0' ? guest : NULL);
    json_object_object_add(row, "pid", pid != 0 ? json_object_new_uint64(pid) : NULL);
    json_add_text(row, "command", process != NULL ? json_text(process, "command") : NULL);
    return row;
}

static void add_disks(struct json_object *rows, struct json_object *node, const char *mount)
{
    struct json_object *answer = json_object_object_get(node, "answer");
    struct json_object *exports = json_object_object_get(answer, "exports");
    const char *theirs = json_text(answer, "mount");
    for (size_t i = 0; i < json_length(exports); i++) {
        struct json_object *export = json_at(exports, i);
        struct json_object *row =
            add_row(rows, node, export, "disk", json_number(export, "read_only") == 0);
        const char *file = json_text(export, "file");
        bool is_below = strncmp(file, theirs, strlen(theirs)) == 0 && file[strlen(theirs)] == '/';
        TEXT(path, PATH_MAX);
        text_add(&path, "%s%s", is_below ? mount : "", is_below ? file + strlen(theirs) : file);
        json_add_text(row, "file", path.bytes);
        json_add_text(row, "exported_as", file);
        add_lunvm_name(row, export);
        if (*json_text(export, "claim") != '\0')
            json_add_text(row, "claim", json_text(export, "claim"));
    }
}

// Both lists are sorted by inode. A file that is locked is not listed again as open.
static void add_files(struct json_object *rows, struct json_object *node)
{
    struct json_object *files =
        json_object_object_get(json_object_object_get(node, "answer"), "files");
    struct json_object *locks =
        json_object_object_get(json_object_object_get(node, "answer"), "file_locks");
    size_t next = 0;
    for (size_t i = 0; i < json_length(files); i++) {
        struct json_object *file = json_at(files, i), *lock;
        bool is_writable = json_number(file, "writable") != 0;
        size_t first = next;
        while ((lock = json_at(locks, next)) != NULL &&
               json_number(lock, "inode") == json_number(file, "inode")) {
            // QEMU takes only shared locks, also on a disk that it writes.
            bool is_exclusive = json_number(lock, "exclusive") != 0;
            struct json_object *row =
                add_row(rows, node, lock, "lock", is_writable || is_exclusive);
            json_add_text(row, "lock", json_text(lock, "kind"));
            json_add_flag(row, "exclusive", is_exclusive);
            next++;
        }
        if (next == first)
            add_row(rows, node, file, "open", is_writable);
    }
}

struct json_object *holders_list(struct json_object *answers, const char *mount)
{
    struct json_object *nodes = json_object_object_get(answers, "nodes"),
                       *rows = json_object_new_array();
    for (size_t i = 0; i < json_length(nodes); i++) {
        add_disks(rows, json_at(nodes, i), mount);
        add_files(rows, json_at(nodes, i));
    }
    return rows;
}

// A VM of lunvm also keeps its lock file and its log open, beside its disks.
static void name_vms(struct json_object *rows)
{
    struct json_object *vms = json_object_new_object(); // by node and directory; disks come first
    for (size_t i = 0; i < json_length(rows); i++) {
        struct json_object *row = json_at(rows, i), *vm = json_object_object_get(row, "vm");
        char directory[PATH_MAX];
        TEXT(key, PATH_MAX);
        directory_of(json_text(row, "file"), directory);
        text_add(&key, "%s %s", json_text(row, "node_id"), directory);
        if (vm == NULL && json_object_object_get(row, "exported_as") == NULL)
            json_object_object_add(row, "vm",
                                   json_object_get(json_object_object_get(vms, key.bytes)));
        else if (vm != NULL && strcmp(basename(directory), json_text(row, "vm")) == 0)
            json_object_object_add(vms, key.bytes, json_object_get(vm));
    }
    json_object_put(vms);
}

void holders_name(struct json_object *rows, const struct file_names *names)
{
    for (size_t i = 0; i < json_length(rows); i++) {
        const char *path = file_names_get(names, json_number(json_at(rows, i), "inode"));
        if (path != NULL)
            json_add_text(json_at(rows, i), "file", path);
    }
    name_vms(rows);
}
