// SPDX-License-Identifier: Apache-2.0
#include "base/host/paths.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/memory.h"

void paths_add(struct paths *paths, const char *path)
{
    size_t bytes = strlen(path) + 1;
    paths->each = memory_resize(paths->each, paths->count + 1, sizeof(*paths->each));
    paths->each[paths->count++] = memcpy(memory_new(bytes), path, bytes);
}

int paths_add_entries(struct paths *names, int folder, const char *path)
{
    struct dirent **entries = NULL;
    if (folder < 0 && folder != AT_FDCWD) {
        errno = -folder;
        return folder;
    }
    int count = scandirat(folder, path, &entries, NULL, alphasort);
    if (count < 0)
        return -errno;
    for (int i = 0; i < count; i++) {
        if (strcmp(entries[i]->d_name, ".") != 0 && strcmp(entries[i]->d_name, "..") != 0)
            paths_add(names, entries[i]->d_name);
        free(entries[i]);
    }
    free((void *)entries);
    return 0;
}

static int by_name(const void *one, const void *other)
{
    return strcmp(*(char *const *)one, *(char *const *)other);
}

void paths_sort(struct paths *paths)
{
    if (paths->count > 1)
        qsort((void *)paths->each, paths->count, sizeof(*paths->each), by_name);
}

void paths_remove(struct paths *paths, const char *path)
{
    CLEANUP_PATHS struct paths all = *paths;
    *paths = (struct paths){.count = 0};
    for (size_t i = 0; i < all.count; i++) {
        if (strcmp(all.each[i], path) != 0)
            paths_add(paths, all.each[i]);
    }
}

void paths_deinit(struct paths *paths)
{
    for (size_t i = 0; i < paths->count; i++)
        free(paths->each[i]);
    free(paths->each);
    *paths = (struct paths){.count = 0};
}

bool paths_have(const struct paths *paths, const char *path)
{
    for (size_t i = 0; i < paths->count; i++) {
        if (strcmp(paths->each[i], path) == 0)
            return true;
    }
    return false;
}

bool path_is_within(const char *path, const char *directory)
{
    return strcmp(path, directory) == 0 || path_is_below(path, directory);
}

bool path_is_below(const char *path, const char *directory)
{
    size_t length = strlen(directory);
    return strncmp(path, directory, length) == 0 && path[length] == '/';
}

const char *paths_find_holder(const struct paths *directories, const char *path)
{
    const char *holder = NULL;
    for (size_t i = 0; i < directories->count; i++) {
        const char *directory = directories->each[i];
        if (path_is_within(path, directory) &&
            (holder == NULL || strlen(directory) > strlen(holder)))
            holder = directory;
    }
    return holder;
}

bool path_is_same_file(const char *one, const char *other)
{
    struct stat a, b;
    return stat(one, &a) == 0 && stat(other, &b) == 0 && a.st_dev == b.st_dev &&
           a.st_ino == b.st_ino;
}
