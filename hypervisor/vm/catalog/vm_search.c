// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/catalog/vm_search.h"

#include <dirent.h>
#include <errno.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/protocol/peek.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/catalog/vm_transfer.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/vm.h"

enum { PEEK_FROM_ENTRIES = 4 }; // fewer do not pay for opening the folder again

struct directory_id {
    dev_t device;
    ino_t inode;
};

struct search {
    struct paths *vms;
    struct paths pending; // directories whose entries are still to be read, in order
    void *seen;           // a tree of directory_id
    dev_t device;
    size_t top_length; // of the folder that is searched
    bool descends;
    struct text *why;
};

static bool fail(const struct search *search, const char *path)
{
    text_fail(search->why, code_of_errno(errno), "%s: %s", path, strerror(errno));
    return false;
}

// Another node may remove or replace a directory at any time.
static bool is_absent(int error)
{
    return error == ENOENT || error == ENOTDIR || error == ESTALE || error == ELOOP ||
           error == ENAMETOOLONG;
}

static int by_id(const void *one, const void *other)
{
    return memcmp(one, other, sizeof(struct directory_id));
}

static bool is_first_visit(struct search *search, const struct stat *status)
{
    struct directory_id *id = memory_new(sizeof(*id));
    *id = (struct directory_id){status->st_dev, status->st_ino};
    struct directory_id **known = (struct directory_id **)tsearch(id, &search->seen, by_id);
    CHECK(known != NULL);
    if (*known == id)
        return true;
    free(id);
    return false;
}

// A private directory in vms/ is listed as a VM that cannot be read. Elsewhere it may be anything,
// such as lost+found.
static bool is_named_vms(const char *folder)
{
    char real[PATH_MAX];
    return realpath(folder, real) != NULL && strcmp(strrchr(real, '/'), "/" VM_FOLDER) == 0;
}

static unsigned depth_of(const struct search *search, const char *path)
{
    unsigned depth = 0;
    for (const char *at = path + search->top_length; *at != '\0'; at++)
        depth += *at == '/';
    return depth;
}

// What the daemon has said of an entry; the count of links leaves out the folder of snapshots.
// False if the ordinary way must tell.
static bool find_seen(const struct peek *peek, const char *name, struct stat *status, int *error)
{
    const struct peek_answer *directory = peek_find(peek, PEEK_STATUS, name, "", "");
    const struct peek_answer *description = peek_find(peek, PEEK_TYPE, name, VM_DESCRIPTION, "");
    const struct peek_answer *snapshots = peek_find(peek, PEEK_TYPE, name, MACHINE_SNAPSHOTS, "");
    if (directory == NULL || !S_ISDIR(directory->mode) || description == NULL ||
        S_ISLNK(description->mode))
        return false;
    status->st_ino = directory->inode;
    status->st_nlink = directory->link_count - (snapshots != NULL && S_ISDIR(snapshots->mode));
    *error = description->error;
    return true;
}

// The entries of a folder, and what the daemon has said of the next ones.
struct reading {
    const char *folder;
    bool follows_links;
    int descriptor; // for peek_ask, or -1
    dev_t device;   // of that
    struct peek peek;
};

static bool visit(struct search *search, const struct reading *reading, const struct dirent *entry)
{
    const char *folder = reading->folder;
    struct stat status = {.st_dev = reading->device};
    int error;
    TEXT(path, PATH_MAX);
    TEXT(description, PATH_MAX + sizeof(VM_DESCRIPTION) + 1);
    text_add(&path, "%s/%s", folder, entry->d_name);
    text_add(&description, "%s/" VM_DESCRIPTION, path.bytes);
    bool is_link = entry->d_type == DT_LNK;
    if (path.truncated || (is_link && !reading->follows_links))
        return true;
    if (!find_seen(&reading->peek, entry->d_name, &status, &error)) {
        if (stat(path.bytes, &status) != 0)
            return is_absent(errno) || errno == EACCES || fail(search, folder);
        if (!S_ISDIR(status.st_mode))
            return true;
        error = access(description.bytes, F_OK) == 0 ? 0 : errno;
    }
    if (error != 0 && error != EACCES && !is_absent(error))
        return fail(search, folder);
    if ((error == 0 || (error == EACCES && is_named_vms(folder))) &&
        is_first_visit(search, &status))
        paths_add(search->vms, path.bytes);
    // Each subdirectory is a link to its parent, so a directory of files need not be read.
    if (search->descends && !is_link && error != EACCES && status.st_dev == search->device &&
        status.st_nlink != 2 && depth_of(search, path.bytes) < VM_SEARCH_DEPTH_MAX)
        paths_add(&search->pending, path.bytes);
    return true;
}

// A file is not even looked at: that would take its lock from the node that writes it.
static int may_be_vm(const struct dirent *entry)
{
    return entry->d_name[0] != '.' &&
           (entry->d_type == DT_DIR || entry->d_type == DT_LNK || entry->d_type == DT_UNKNOWN);
}

static void open_for_peeks(struct reading *reading)
{
    struct stat status;
    reading->descriptor = peek_open(reading->folder);
    if (reading->descriptor >= 0 && fstat(reading->descriptor, &status) == 0)
        reading->device = status.st_dev;
    else
        cleanup_close_descriptor(&reading->descriptor);
}

// How many of the entries it has asked for.
static int peek_at(struct reading *reading, struct dirent *const *entries, int count)
{
    int asked = 0;
    reading->peek = (struct peek){.count = 0};
    while (asked < count && peek_add(&reading->peek, PEEK_STATUS, entries[asked]->d_name, "", "") &&
           peek_add(&reading->peek, PEEK_TYPE, entries[asked]->d_name, VM_DESCRIPTION, "") &&
           peek_add(&reading->peek, PEEK_TYPE, entries[asked]->d_name, MACHINE_SNAPSHOTS, ""))
        asked++;
    return peek_ask(&reading->peek, reading->descriptor) ? asked : count;
}

// False with errno if `folder` cannot be read; then `why` is left to the caller.
static bool read_folder(struct search *search, const char *folder, bool follows_links,
                        bool *is_whole)
{
    struct dirent **entries;
    int count = scandir(folder, &entries, may_be_vm, alphasort);
    if (count < 0)
        return false;
    struct reading reading = {.folder = folder, .follows_links = follows_links, .descriptor = -1};
    if (count >= PEEK_FROM_ENTRIES)
        open_for_peeks(&reading);
    for (int i = 0, asked_end = 0; i < count; i++) {
        if (i == asked_end)
            asked_end += peek_at(&reading, entries + i, count - i);
        *is_whole = *is_whole && visit(search, &reading, entries[i]);
        free(entries[i]);
    }
    cleanup_close_descriptor(&reading.descriptor);
    free((void *)entries);
    return true;
}

static bool run(struct search *search, const char *folder)
{
    struct stat status;
    bool is_whole = true;
    TEXT(usual, PATH_MAX);
    text_add(&usual, "%s/" VM_FOLDER, folder);
    if (stat(folder, &status) != 0)
        return fail(search, folder);
    search->device = status.st_dev;
    if (search->descends && !read_folder(search, usual.bytes, true, &is_whole) && !is_absent(errno))
        return fail(search, usual.bytes);
    if (!read_folder(search, folder, true, &is_whole))
        return fail(search, folder);
    for (size_t i = 0; i < search->pending.count && is_whole; i++) {
        const char *next = search->pending.each[i];
        if (strcmp(next, usual.bytes) != 0 && !read_folder(search, next, false, &is_whole) &&
            !is_absent(errno) && errno != EACCES)
            return fail(search, next);
    }
    return is_whole;
}

static bool search_in(const char *folder, bool descends, struct paths *vms, struct text *why)
{
    struct search search = {
        .vms = vms, .top_length = strlen(folder), .descends = descends, .why = why};
    bool is_whole = run(&search, folder);
    paths_deinit(&search.pending);
    tdestroy(search.seen, free);
    return is_whole;
}

bool vm_search(const char *folder, struct paths *vms, struct text *why)
{
    vm_transfers_recover(folder);
    return search_in(folder, true, vms, why);
}

bool vm_search_entries(const char *folder, struct paths *vms, struct text *why)
{
    return search_in(folder, false, vms, why);
}
