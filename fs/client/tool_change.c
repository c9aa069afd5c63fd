// SPDX-License-Identifier: Apache-2.0
#include "fs/client/tool_change.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/block/device_stack.h"
#include "base/error.h"
#include "base/runtime/environment_tool.h"
#include "fs/client/tool.h"
#include "fs/cluster/fencing/claim.h"
#include "fs/format/format_store.h"
#include "fs/format/spread_copies.h"
#include "fs/probe/volume_file.h"

static int refuse(const char *path, int error)
{
    const char *why = error == -EBUSY     ? "the device is in use on this host"
                      : error == -ENOTBLK ? "not a block device or a regular file"
                                          : error_text(error);
    return tool_fail(TOOL_EXIT_FAILURE, "%s: %s", path, why);
}

// --- the claim -------------------------------------------------------------------------------

static void show_progress(void *context, const char *what)
{
    bool *was_told = context;
    (void)what;
    if (!*was_told)
        fputs("lunfs: the volume was not unmounted cleanly; checking whether any host still uses "
              "it\n",
              stderr);
    *was_told = true;
}

static int take_claim(const char *path, const struct tool_change *change,
                      const struct geometry *geometry, struct claim *claim)
{
    bool was_told = false;
    struct device_stack stack = device_stack_read(block_device_file_descriptor(change->device));
    struct claim_config config = {
        .device = change->device,
        .geometry = geometry,
        .clock = claim_clock_system(),
        .purpose = CLAIM_TOOL,
        .io_max_ns = stack.timeouts.try_ms * 1000000,
    };
    uint64_t random[2] = {environment_random_u64(change->environment),
                          environment_random_u64(change->environment)};
    config.clock.progress = show_progress;
    config.clock.context = &was_told;
    memcpy(config.holder, random, sizeof(random));
    gethostname(config.host_name, sizeof(config.host_name) - 1);
    struct claim_users users = {0};
    int result = claim_acquire(claim, &config, &users);
    if (result == 0)
        return 0;
    if (result != -ERROR_CLAIM_HELD)
        return refuse(path, result);
    TEXT(text, 1024);
    claim_users_to_text(&users, &text);
    return tool_fail(TOOL_EXIT_FAILURE, "%s is in use by %s", path, text.bytes);
}

// --- the change ------------------------------------------------------------------------------

static int update_spread_copies(const char *path, struct tool_change *change)
{
    int count = spread_copies_update_unmounted(change->device, change->is_clean);
    if (count < 0)
        return tool_fail(TOOL_EXIT_FAILURE,
                         "%s: the superblock was changed, but writing its copies in the allocation "
                         "groups failed: %s",
                         path, error_text(count));
    change->spread_copy_count = (unsigned)count;
    return TOOL_EXIT_OK;
}

// Nobody else changes it any more: what was read before may be old.
static int change_claimed(const char *path, struct tool_change *change, struct geometry *geometry)
{
    struct format_superblock_finding found;
    struct lamport_clock clock = {0};
    TEXT(why, 512);
    int result = format_superblock_find(change->device, NULL, &found);
    if (result != 0)
        return refuse(path, result);
    *geometry = found.places[found.chosen].geometry;
    if ((geometry->feature_ro_compat & ~FEATURE_RO_COMPAT_KNOWN) != 0)
        return refuse(path, -ERROR_SUPERBLOCK_FEATURE);
    for (int i = 0; i < FORMAT_SUPERBLOCK_COUNT; i++)
        lamport_observe(&clock, found.places[i].version);
    change->version = lamport_tick(&clock);
    result = change->run(change, geometry, &why);
    if (result == 0)
        result = format_superblock_replace(change->device, NULL, &clock, &found, geometry);
    if (result == 0)
        return update_spread_copies(path, change);
    return tool_fail(TOOL_EXIT_FAILURE, "%s: %s", path,
                     why.length > 0 ? why.bytes : error_text(result));
}

static int change_opened(const char *path, struct tool_change *change, struct geometry *geometry)
{
    struct format_superblock_finding found;
    struct claim claim = {0};
    int result = format_superblock_find(change->device, NULL, &found);
    if (result != 0)
        return refuse(path, result);
    int exit_code = take_claim(path, change, &found.places[found.chosen].geometry, &claim);
    if (exit_code != TOOL_EXIT_OK)
        return exit_code;
    change->is_clean = claim.was_cleanly_left;
    exit_code = change_claimed(path, change, geometry);
    result = claim_release(&claim);
    return exit_code == TOOL_EXIT_OK && result != 0 ? refuse(path, result) : exit_code;
}

int tool_change_device(const char *path, struct tool_change *change, struct geometry *geometry)
{
    TEXT(why, 512);
    unsigned flags = BLOCK_DEVICE_ALLOW_BUFFERED | BLOCK_DEVICE_EXCLUSIVE;
    int result = change->finder != NULL
                     ? volume_file_open_by(path, flags, change->finder, &change->device, &why)
                     : volume_file_open(path, flags, &change->device, &why);
    if (result != 0)
        return why.length > 0 ? tool_fail(TOOL_EXIT_FAILURE, "%s: %s", path, why.bytes)
                              : refuse(path, result);
    int exit_code;
    if (flock(block_device_file_descriptor(change->device), LOCK_EX | LOCK_NB) != 0) {
        exit_code =
            tool_fail(TOOL_EXIT_FAILURE, "%s: the device is locked by another program", path);
    } else {
        change->environment = environment_tool_new();
        exit_code = change_opened(path, change, geometry);
        environment_tool_free(change->environment);
    }
    block_device_close(change->device);
    return exit_code;
}
