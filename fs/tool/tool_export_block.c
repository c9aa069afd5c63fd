// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/tool_export_block.h"

#include <json-c/json.h>
#include <spawn.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/host/device_users.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/export/ublk/ublk_abi.h"
#include "fs/export/ublk/ublk_control.h"
#include "fs/protocol/status_json.h"
#include "fs/tool/client/tool.h"

static void load_module(void)
{
    char *arguments[] = {(char[]){"modprobe"}, (char[]){"-q"}, (char[]){"ublk_drv"}, NULL};
    char *environment[] = {NULL};
    pid_t child;
    if (posix_spawn(&child, "/sbin/modprobe", NULL, NULL, arguments, environment) == 0)
        waitpid(child, NULL, 0);
}

bool tool_export_block_is_available(struct text *why)
{
    if (access(UBLK_CONTROL_PATH, F_OK) != 0 && geteuid() == 0)
        load_module();
    return ublk_control_is_available(why);
}

bool tool_export_block_check_host(void)
{
    TEXT(why, 512);
    error_add_code(&why, -ERROR_NO_BLOCK_EXPORTS);
    text_add(&why, "%s: ", error_text(-ERROR_NO_BLOCK_EXPORTS));
    if (tool_export_block_is_available(&why))
        return true;
    tool_fail(0, "%s; use the file through the mount, or --socket", why.bytes);
    return false;
}

struct listing {
    struct json_object *rows;
    size_t count;
    dev_t *devices; // of each row; 0: none
};

static void note_user(void *context, const struct device_user *user)
{
    const struct listing *listing = context;
    for (size_t i = 0; i < listing->count; i++) {
        if (listing->devices[i] != user->device)
            continue;
        struct json_object *row = json_object_array_get_idx(listing->rows, i);
        status_add_flag(row, "connected", true);
        status_add_number(row, "user_pid", (uint64_t)user->process.pid);
    }
}

void tool_export_block_find_users(struct json_object *rows)
{
    size_t count = json_object_is_type(rows, json_type_array) ? json_object_array_length(rows) : 0;
    CLEANUP_FREE dev_t *devices = memory_new((count + 1) * sizeof(*devices));
    bool has_device = false;
    for (size_t i = 0; i < count; i++) {
        struct stat found;
        if (stat(tool_text(json_object_array_get_idx(rows, i), "block_device"), &found) != 0)
            continue;
        devices[i] = found.st_rdev;
        has_device = true;
    }
    if (has_device)
        device_users_visit(&(struct device_query){.type = S_IFBLK}, note_user,
                           &(struct listing){rows, count, devices});
}
