// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/catalog/vm_search.h"

#include <dirent.h>
#include <errno.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/vm/vm.h"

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
    text_add(search->why, "%s: %s", path, strerror(errno));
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

static bool visit(struct search *search, const char *folder, const struct dirent *entry,
                  bool follows_links)
{
    struct stat status;
    TEXT(path, PATH_MAX);
    TEXT(description, PATH_MAX + sizeof(VM_DESCRIPTION) + 1);
    text_add(&path, "%s/%s", folder, entry->d_name);
    text_add(&description, "%s/" VM_DESCRIPTION, path.bytes);
    bool is_link = entry->d_type == DT_LNK;
    if (path.truncated || (is_link && !follows_links))
        return true;
    if (stat(path.bytes, &status) != 0)
        return is_absent(errno) || errno == EACCES || fail(search, folder);
    if (!S_ISDIR(status.st_mode))
        return true;
    int error = access(description.bytes, F_OK) == 0 ? 0 : errno;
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

// False with errno if `folder` cannot be read; then `why` is left to the caller.
static bool read_folder(struct search *search, const char *folder, bool follows_links,
                        bool *is_whole)
{
    struct dirent **entries;
    int count = scandir(folder, &entries, may_be_vm, alphasort);
    if (count < 0)
        return false;
    for (int i = 0; i < count; i++) {
        *is_whole = *is_whole && visit(search, folder, entries[i], follows_links);
        free(entries[i]);
    }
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
    return search_in(folder, true, vms, why);
}

bool vm_search_entries(const char *folder, struct paths *vms, struct text *why)
{
    return search_in(folder, false, vms, why);
}
