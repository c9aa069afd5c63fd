// SPDX-License-Identifier: Apache-2.0
#include "fs/control/control_readers.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/memory.h"
#include "fs/control/control_request.h"
#include "fs/protocol/control_protocol.h"

// A verb that is not listed is denied. That includes "batch", which could carry any other.
static const struct {
    const char *verb;
    enum reader_access access;
} verbs[] = {
    {"info", READER_ALLOWED},
    {"nodes", READER_ALLOWED},
    {"locks", READER_ALLOWED},
    {"stats", READER_ALLOWED},
    {"freeze-state", READER_ALLOWED},
    {"export-list", READER_ALLOWED},
    {"device-list", READER_ALLOWED_MAY_WAIT},
    {"io-control", READER_ALLOWED_MAY_WAIT},
    {"events", READER_ALLOWED_MAY_WAIT},
    {"query", READER_ALLOWED_MAY_WAIT},
    {"df", READER_ALLOWED_MAY_WAIT},
    {"freeing", READER_ALLOWED_MAY_WAIT},
    {"stat", READER_ALLOWED_MAY_WAIT},
    {"upgrade-state", READER_ALLOWED_MAY_WAIT},
    {"quota-state", READER_ALLOWED_MAY_WAIT},
    {"quota-report", READER_ALLOWED_MAY_WAIT},
    {"quota-show", READER_ALLOWED_MAY_WAIT},
};

// "lunfs:x:997:alice,bob"
static bool parse_group_line(const char *line, gid_t *group)
{
    static const char prefix[] = CONTROL_GROUP ":";
    char *end;
    if (strncmp(line, prefix, strlen(prefix)) != 0)
        return false;
    const char *number = strchr(line + strlen(prefix), ':');
    if (number == NULL)
        return false;
    *group = (gid_t)strtoul(number + 1, &end, 10);
    return end != number + 1 && *end == ':';
}

static bool find_group(gid_t *group)
{
    CLEANUP_FREE char *line = NULL;
    size_t capacity = 0;
    bool is_found = false;
    FILE *file = fopen("/etc/group", "re");
    if (file == NULL)
        return false;
    while (!is_found && getline(&line, &capacity, file) > 0)
        is_found = parse_group_line(line, group);
    // NOLINTNEXTLINE(clang-analyzer-unix.Malloc): it does not see CLEANUP_FREE
    fclose(file);
    return is_found;
}

static bool has_supplementary_group(int descriptor, gid_t group)
{
    socklen_t bytes = 0;
    // With too small a buffer the kernel reports the size; success means that there are none.
    if (getsockopt(descriptor, SOL_SOCKET, SO_PEERGROUPS, NULL, &bytes) == 0 || errno != ERANGE)
        return false;
    CLEANUP_FREE gid_t *groups = memory_new(bytes);
    if (getsockopt(descriptor, SOL_SOCKET, SO_PEERGROUPS, groups, &bytes) != 0)
        return false;
    for (size_t i = 0; i < bytes / sizeof(gid_t); i++) {
        if (groups[i] == group)
            return true;
    }
    return false;
}

bool control_readers_is_member(int descriptor)
{
    struct ucred peer;
    socklen_t length = sizeof(peer);
    gid_t group;
    if (getsockopt(descriptor, SOL_SOCKET, SO_PEERCRED, &peer, &length) != 0)
        return false;
    return peer.uid == 0 || (find_group(&group) &&
                             (peer.gid == group || has_supplementary_group(descriptor, group)));
}

enum reader_access control_readers_admit(struct control_request *request)
{
    // An arbitrary number could name a block of file data that imitates an inode, and the daemon
    // would then mark the volume as damaged.
    if (strcmp(request->verb, "stat") == 0)
        json_add_flag(request->arguments, "only_open", true);
    for (size_t i = 0; i < sizeof(verbs) / sizeof(verbs[0]); i++) {
        if (strcmp(request->verb, verbs[i].verb) == 0)
            return verbs[i].access;
    }
    return READER_DENIED;
}
