// SPDX-License-Identifier: Apache-2.0
// lunfs uuid: shows a volume's UUID; --new gives a copy of a volume an identity of its own. What
// stands in blocks is the format_id, which never changes (rule 7), so this writes the superblock
// alone.
#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "base/runtime/environment.h"
#include "fs/format/format_change.h"
#include "fs/probe/volume_probe.h"
#include "fs/tool/tool.h"
#include "fs/tool/tool_change.h"

static int set_uuid(struct tool_change *change, struct geometry *geometry, struct text *why)
{
    uint64_t random[2] = {environment_random_u64(change->environment),
                          environment_random_u64(change->environment)};
    (void)why;
    format_uuid_make(geometry->uuid, random);
    return 0;
}

static int print(const struct geometry *geometry)
{
    TEXT(uuid, 40);
    text_add_uuid(&uuid, geometry->uuid);
    puts(uuid.bytes);
    return TOOL_EXIT_OK;
}

// By its device alone: a name would mean the original as well as the copy.
int tool_uuid(const struct tool_verb *verb, int argc, char **argv)
{
    struct geometry geometry;
    struct tool_change change = {.run = set_uuid};
    const char *device = NULL;
    bool is_new = false;
    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--help") == 0 || strcmp(argv[i], "-h") == 0)
            return tool_usage(verb, true);
        if (strcmp(argv[i], "--new") == 0)
            is_new = true;
        else if (argv[i][0] == '-' || device != NULL)
            return tool_usage(verb, false);
        else
            device = argv[i];
    }
    if (device == NULL)
        return tool_usage(verb, false);
    if (is_new) {
        int exit_code = tool_change_device(device, &change, &geometry);
        return exit_code == TOOL_EXIT_OK ? print(&geometry) : exit_code;
    }
    int result = volume_probe(device, &geometry);
    return result == 0 ? print(&geometry)
                       : tool_fail(TOOL_EXIT_FAILURE, "%s: %s", device, error_text(result));
}
