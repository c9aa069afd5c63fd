// SPDX-License-Identifier: Apache-2.0
#include "fs/fuse/fuse_caller.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/cleanup.h"

enum { MAP_BYTES = 512 };

// What stands behind `name` in the thread's status, to be freed; NULL if it is not there.
static char *read_status(pid_t thread, const char *name)
{
    char path[32], *line = NULL, *value = NULL;
    size_t capacity = 0;
    snprintf(path, sizeof(path), "/proc/%d/status", (int)thread);
    FILE *status = thread != 0 ? fopen(path, "re") : NULL;
    if (status == NULL)
        return NULL;
    while (value == NULL && getline(&line, &capacity, status) > 0) {
        if (strncmp(line, name, strlen(name)) == 0)
            value = strdup(line + strlen(name));
    }
    free(line);
    fclose(status);
    return value;
}

static size_t read_map(const char *path, char map[MAP_BYTES])
{
    FILE *file = fopen(path, "re");
    if (file == NULL)
        return 0;
    size_t length = fread(map, 1, MAP_BYTES, file);
    fclose(file);
    return length;
}

// Capabilities count in the namespace of users of whoever has them: the root of a container has all
// of them there. Another namespace has another map of user numbers; one that maps all of them to
// themselves was made by somebody who may do all that.
static bool is_in_our_namespace(pid_t thread)
{
    char path[32], ours[MAP_BYTES], theirs[MAP_BYTES];
    snprintf(path, sizeof(path), "/proc/%d/uid_map", (int)thread);
    size_t length = read_map("/proc/self/uid_map", ours);
    return length > 0 && length < MAP_BYTES && read_map(path, theirs) == length &&
           memcmp(ours, theirs, length) == 0;
}

bool fuse_caller_is_capable(pid_t thread, uid_t uid, unsigned capability)
{
    CLEANUP_FREE char *effective = read_status(thread, "CapEff:");
    if (effective == NULL)
        return uid == 0;
    return (strtoull(effective, NULL, 16) >> capability & 1) != 0 && is_in_our_namespace(thread);
}

bool fuse_caller_has_group(pid_t thread, gid_t group)
{
    CLEANUP_FREE char *groups = read_status(thread, "Groups:");
    for (char *next = groups, *end; next != NULL; next = end) {
        unsigned long number = strtoul(next, &end, 10);
        if (end == next)
            return false;
        if (number == group)
            return true;
    }
    return false;
}

bool fuse_caller_is_dying(pid_t thread)
{
    char path[32], line[128];
    unsigned long long pending = 0;
    if (thread == 0)
        return false;
    snprintf(path, sizeof(path), "/proc/%d/status", (int)thread);
    FILE *status = fopen(path, "re");
    if (status == NULL)
        return errno == ENOENT;
    while (fgets(line, sizeof(line), status) != NULL) {
        if (sscanf(line, "SigPnd: %llx", &pending) == 1)
            break;
    }
    fclose(status);
    return (pending >> (SIGKILL - 1) & 1) != 0;
}
