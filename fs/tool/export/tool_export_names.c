// SPDX-License-Identifier: Apache-2.0
// A child process does the lookups: a request to a suspended mount cannot be interrupted, and the
// list of exports is needed most in that state. The search reads only directories, so it takes no
// lock of another VM's disk.
#include "fs/tool/export/tool_export_names.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/control/status_volume.h"
#include "fs/trees/tool_tree.h"

enum { SEARCH_MS_MAX = 2000 };
enum name_state { NAME_UNCHANGED, NAME_OUTDATED, NAME_FOUND };

struct name {
    atomic_int state;
    uint64_t inode;
    char path[PATH_MAX]; // valid in the state NAME_FOUND
};

struct search {
    struct name *names; // shared with the child
    size_t count, outdated_count;
    char path[PATH_MAX]; // of the entry that is being examined
};

// --- the child process ---------------------------------------------------------------------------

static void note_file(struct search *search, uint64_t inode)
{
    for (size_t i = 0; i < search->count; i++) {
        struct name *name = &search->names[i];
        if (name->state != NAME_OUTDATED || name->inode != inode)
            continue;
        text_copy(name->path, sizeof(name->path), search->path);
        name->state = NAME_FOUND;
        search->outdated_count--;
    }
}

// Closes the directory's descriptor.
static void search_below(struct search *search, struct tool_directory *directory)
{
    size_t length = strlen(search->path);
    DIR *entries = fdopendir(directory->fd);
    if (entries == NULL) {
        tool_tree_close(directory);
        return;
    }
    for (const struct dirent *entry;
         search->outdated_count > 0 && (entry = readdir(entries)) != NULL;) {
        struct tool_directory child = {.fd = -1};
        TEXT(ignored, 1);
        if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0 ||
            length + 1 + strlen(entry->d_name) >= sizeof(search->path))
            continue;
        search->path[length] = '/';
        text_copy(search->path + length + 1, sizeof(search->path) - length - 1, entry->d_name);
        if (entry->d_type == DT_REG)
            note_file(search, entry->d_ino);
        if (entry->d_type == DT_DIR && tool_tree_enter(directory, entry->d_name, &child, &ignored))
            search_below(search, &child);
        else
            tool_tree_close(&child);
    }
    closedir(entries);
}

static void find_names(struct search *search, struct json_object *rows, const char *mount)
{
    struct tool_directory top = {.fd = -1};
    TEXT(ignored, 1);
    if (!tool_tree_open(mount, true, &top, &ignored))
        return;
    for (size_t i = 0; i < search->count; i++) {
        struct json_object *row = json_object_array_get_idx(rows, i);
        struct stat status;
        search->names[i].inode = json_number(row, "inode");
        if (search->names[i].inode == 0 || *json_text(row, "changes") != '\0')
            continue; // a device or a foreign disk
        if (lstat(json_text(row, "file"), &status) == 0 ? status.st_ino == search->names[i].inode
                                                        : errno == EACCES)
            continue;
        search->names[i].state = NAME_OUTDATED;
        search->outdated_count++;
    }
    text_copy(search->path, sizeof(search->path), mount);
    search_below(search, &top);
}

// --- the parent ----------------------------------------------------------------------------------

static void find_names_in_time(struct search *search, struct json_object *rows, const char *mount)
{
    int ends[2];
    if (pipe2(ends, O_CLOEXEC) != 0)
        return;
    pid_t child = fork();
    if (child == 0) {
        // If it is stuck, it must not keep a pipe of our caller open.
        dup2(ends[1], STDIN_FILENO);
        close_range(STDOUT_FILENO, ~0U, 0);
        find_names(search, rows, mount);
        _exit(0);
    }
    close(ends[1]);
    if (child > 0 && poll(&(struct pollfd){.fd = ends[0]}, 1, SEARCH_MS_MAX) > 0)
        waitpid(child, NULL, 0);
    else if (child > 0)
        kill(child, SIGKILL);
    close(ends[0]);
}

// The mount point that holds one of the old names. The mount itself is not touched.
static bool find_mount(struct json_object *rows, struct tool_target *target)
{
    for (size_t i = 0; i < json_object_array_length(rows); i++) {
        struct json_object *row = json_object_array_get_idx(rows, i);
        TEXT(ignored, 1);
        if (json_number(row, "inode") != 0 && *json_text(row, "changes") == '\0' &&
            tool_target_of_file(json_text(row, "file"), target, &ignored))
            return true;
    }
    return false;
}

void tool_export_names_update(struct json_object *rows)
{
    struct tool_target target;
    if (!json_object_is_type(rows, json_type_array) || !find_mount(rows, &target))
        return;
    struct search search = {.count = json_object_array_length(rows)};
    size_t bytes = search.count * sizeof(*search.names);
    search.names = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (search.names == MAP_FAILED)
        return;
    find_names_in_time(&search, rows, target.name);
    for (size_t i = 0; i < search.count; i++) {
        struct json_object *row = json_object_array_get_idx(rows, i);
        if (search.names[i].state == NAME_FOUND)
            json_add_text(row, "file", search.names[i].path);
        else if (search.names[i].state == NAME_OUTDATED)
            json_add_flag(row, "name_is_outdated", true);
    }
    munmap(search.names, bytes);
}
