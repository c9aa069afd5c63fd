// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/block/tool_export_block.h"

#include <pthread.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/host/child.h"
#include "base/host/device_users.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/export/direct/direct_driver.h"
#include "fs/export/ublk/ublk_abi.h"
#include "fs/export/ublk/ublk_control.h"

enum { PATIENCE_S = 120, REPEAT_US = 100000 };

static void load_module(char *name)
{
    const struct child_options options = {.program = "/sbin/modprobe",
                                          .environment = CHILD_ARGUMENTS(NULL)};
    CLEANUP_CHILD struct child child;
    child_start(&child, CHILD_ARGUMENTS("modprobe", "-q", name), &options);
    child_wait(&child, CHILD_NO_LIMIT);
}

static void *probe(void *why)
{
    return ublk_control_is_available(why) ? why : NULL;
}

// In a thread of its own: the end of an io_uring interrupts a later system call of its thread.
static bool has_ublk(struct text *why)
{
    pthread_t thread;
    void *result;
    if (ublk_control_is_kernel_recent() && access(UBLK_CONTROL_PATH, F_OK) != 0 && geteuid() == 0)
        load_module((char[]){"ublk_drv"});
    if (pthread_create(&thread, NULL, probe, why) != 0)
        return ublk_control_is_available(why);
    return pthread_join(thread, &result) == 0 && result != NULL;
}

bool tool_export_block_load_direct(void)
{
    if (!direct_driver_is_available() && geteuid() == 0)
        load_module((char[]){"lunfs_direct"});
    return direct_driver_is_available();
}

bool tool_export_block_is_available(bool may_be_direct, struct text *why)
{
    if ((may_be_direct && tool_export_block_load_direct()) || has_ublk(why))
        return true;
    if (may_be_direct)
        text_add(why, ", and the module lunfs_direct (package lunfs-dkms) cannot be loaded");
    return false;
}

bool tool_export_block_check_host(bool may_be_direct)
{
    TEXT(why, 512);
    error_add_code(&why, -ERROR_NO_BLOCK_EXPORTS);
    text_add(&why, "%s: ", error_text(-ERROR_NO_BLOCK_EXPORTS));
    if (tool_export_block_is_available(may_be_direct, &why))
        return true;
    tool_fail(0, "%s; use the file through the mount, or --socket", why.bytes);
    return false;
}

struct json_object *tool_export_block_ask(const struct tool_target *target, const char *verb,
                                          struct json_object *arguments)
{
    time_t deadline = time(NULL) + PATIENCE_S;
    for (bool is_repeated = false;; is_repeated = true) {
        struct json_object *result = NULL;
        TEXT(why, 512);
        bool is_unfinished;
        int error = tool_target_try(target, verb, arguments, &result, &is_unfinished, &why);
        if (error == 0)
            return result;
        if (error == -ENOENT && is_repeated && strcmp(verb, "export-delete") == 0)
            return json_object_new_object();
        if ((!is_unfinished && error != -EALREADY) || time(NULL) >= deadline) {
            tool_fail(0, "%s: %s", target->name, why.bytes);
            return NULL;
        }
        usleep(REPEAT_US);
    }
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
        json_add_flag(row, "connected", true);
        json_add_number(row, "user_pid", (uint64_t)user->process.pid);
    }
}

void tool_export_block_find_users(struct json_object *rows)
{
    size_t count = json_length(rows);
    CLEANUP_FREE dev_t *devices = memory_new((count + 1) * sizeof(*devices));
    bool has_device = false;
    for (size_t i = 0; i < count; i++) {
        struct json_object *row = json_object_array_get_idx(rows, i);
        const char *node = json_text(row, "block_device");
        struct stat found;
        int open_count = direct_driver_count_users(node);
        if (open_count == 0 || stat(node, &found) != 0)
            continue;
        if (open_count > 0 || device_is_held(found.st_rdev))
            json_add_flag(row, "connected", true);
        devices[i] = found.st_rdev;
        has_device = true;
    }
    if (has_device)
        device_users_visit(&(struct device_query){.type = S_IFBLK}, note_user,
                           &(struct listing){rows, count, devices});
}

int tool_export_block_remove_orphan(const char *path)
{
    int error = direct_driver_remove_orphan(path);
    if (error == 0)
        return TOOL_EXIT_OK;
    return tool_fail(TOOL_EXIT_FAILURE, "%s: %s", path,
                     error == -EBUSY    ? "a daemon serves this device: name its mount too"
                     : error == -ENODEV ? "not a device on the direct path: name its mount too"
                                        : strerror(-error));
}
