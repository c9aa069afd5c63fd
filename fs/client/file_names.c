// SPDX-License-Identifier: Apache-2.0
#include "fs/client/file_names.h"

#include <dirent.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/json.h"
#include "base/memory.h"

enum { KEY_BYTES = 24, RECORD_BYTES_MAX = 2 * KEY_BYTES + PATH_MAX, REPORT = STDOUT_FILENO };

static const char *key_of(uint64_t inode, char key[KEY_BYTES])
{
    snprintf(key, KEY_BYTES, "%" PRIu64, inode);
    return key;
}

// --- the child: writes "INODE GENERATION PATH" and a 0 for each file that it finds ---------------

struct search {
    struct json_object *wanted;      // by inode number: whether its generation is wanted too
    struct json_object *directories; // paths, in the order in which they are read
    dev_t device;
};

// The low 32 bits, or -1 if unknown. A FUSE file handle has them after the node ID. Getting one
// takes only a lookup, whereas opening the file would take its lock from a running disk.
static int64_t generation_of(const char *path)
{
    enum { FILEID_INO64_GEN = 0x81 };
    uint32_t words[3];
    int mount;
    CLEANUP_FREE struct file_handle *handle = memory_new(sizeof(*handle) + sizeof(words));
    handle->handle_bytes = sizeof(words);
    if (name_to_handle_at(AT_FDCWD, path, handle, &mount, 0) != 0 ||
        handle->handle_type != FILEID_INO64_GEN)
        return -1;
    memcpy(words, handle->f_handle, sizeof(words));
    return words[2];
}

static void report_if_wanted(struct search *search, uint64_t inode, const char *path)
{
    char key[KEY_BYTES];
    if (!json_object_object_get_ex(search->wanted, key_of(inode, key), NULL))
        return;
    int64_t generation = json_flag(search->wanted, key) ? generation_of(path) : -1;
    dprintf(REPORT, "%s %" PRId64 " %s%c", key, generation, path, '\0');
    json_object_object_del(search->wanted, key);
    if (json_object_object_length(search->wanted) == 0)
        _exit(0);
}

static void read_directory(struct search *search, const char *path)
{
    const int flags = O_RDONLY | O_DIRECTORY | O_NOFOLLOW;
    struct stat found;
    int file = open(path, flags | O_NOATIME);
    if (file < 0)
        file = open(path, flags);
    DIR *directory = file >= 0 ? fdopendir(file) : NULL;
    if (directory == NULL)
        return;
    bool is_ours = fstat(file, &found) == 0 && found.st_dev == search->device;
    for (struct dirent *entry; is_ours && (entry = readdir(directory)) != NULL;) {
        char below[PATH_MAX];
        if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0 ||
            snprintf(below, sizeof(below), "%s/%s", path, entry->d_name) >= (int)sizeof(below))
            continue;
        report_if_wanted(search, entry->d_ino, below);
        if (entry->d_type == DT_DIR)
            json_append_text(search->directories, below);
    }
    closedir(directory);
}

static _Noreturn void run_search(const char *root, struct json_object *rows, int report)
{
    struct search search = {json_object_new_object(), json_object_new_array(), 0};
    struct stat found;
    char key[KEY_BYTES];
    // If it hangs, it must not keep the terminal or a pipe of the caller open.
    dup2(report, REPORT);
    close(STDIN_FILENO);
    closefrom(REPORT + 1);
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    for (size_t i = 0; i < json_length(rows); i++) {
        uint64_t inode = json_number(json_at(rows, i), "inode");
        if (inode != 0)
            json_add_flag(search.wanted, key_of(inode, key),
                          json_number(json_at(rows, i), "inode_generation") != 0);
    }
    if (json_object_object_length(search.wanted) == 0 || stat(root, &found) != 0)
        _exit(0);
    search.device = found.st_dev;
    report_if_wanted(&search, found.st_ino, root);
    read_directory(&search, root);
    for (size_t i = 0; i < json_length(search.directories); i++)
        read_directory(&search, json_object_get_string(json_at(search.directories, i)));
    _exit(0);
}

// --- the parent ----------------------------------------------------------------------------------

// Returns the length of the incomplete record that is left at the front.
static size_t take_records(struct file_names *names, char *bytes, size_t length)
{
    char *record = bytes, *end;
    while ((end = memchr(record, '\0', length - (size_t)(record - bytes))) != NULL) {
        char *path = record;
        const char *key = strsep(&path, " ");
        const char *generation = strsep(&path, " ");
        if (path != NULL)
            json_add_text(names->paths, key, path);
        if (path != NULL && generation[0] != '-')
            json_add_number(names->generations, key, strtoull(generation, NULL, 10));
        record = end + 1;
    }
    length -= (size_t)(record - bytes);
    memmove(bytes, record, length);
    return length;
}

static bool collect(struct file_names *names, int report, int patience_ms)
{
    char bytes[2 * RECORD_BYTES_MAX];
    size_t length = 0;
    int64_t deadline_ms = (int64_t)clock_now_ms(CLOCK_MONOTONIC) + patience_ms;
    for (;;) {
        int64_t left_ms = deadline_ms - (int64_t)clock_now_ms(CLOCK_MONOTONIC);
        if (left_ms <= 0 || poll(&(struct pollfd){report, POLLIN, 0}, 1, (int)left_ms) <= 0)
            return false;
        ssize_t got = read(report, bytes + length, sizeof(bytes) - length);
        if (got <= 0)
            return got == 0;
        length = take_records(names, bytes, length + (size_t)got);
    }
}

bool file_names_search(struct file_names *names, const char *root, struct json_object *rows,
                       int patience_ms)
{
    int ends[2];
    if ((names->child != 0 && waitpid(names->child, NULL, WNOHANG) == 0) ||
        pipe2(ends, O_CLOEXEC) != 0)
        return false;
    CLEANUP_CLOSE int report = ends[0];
    pid_t child = fork();
    if (child == 0)
        run_search(root, rows, ends[1]);
    close(ends[1]);
    names->child = child > 0 ? child : 0;
    if (child < 0)
        return false;
    file_names_deinit(names);
    names->paths = json_object_new_object();
    names->generations = json_object_new_object();
    bool is_complete = collect(names, report, patience_ms);
    kill(child, SIGKILL);
    if (waitpid(child, NULL, is_complete ? 0 : WNOHANG) != 0)
        names->child = 0;
    return is_complete;
}

bool file_names_is_reused(const struct file_names *names, struct json_object *row)
{
    char key[KEY_BYTES];
    key_of(json_number(row, "inode"), key);
    return json_object_object_get_ex(names->generations, key, NULL) &&
           json_number(names->generations, key) != (uint32_t)json_number(row, "inode_generation");
}

const char *file_names_get(const struct file_names *names, uint64_t inode)
{
    char key[KEY_BYTES];
    return json_text_or(names->paths, key_of(inode, key), NULL);
}

void file_names_deinit(struct file_names *names)
{
    json_object_put(names->paths);
    json_object_put(names->generations);
    names->paths = names->generations = NULL;
}
