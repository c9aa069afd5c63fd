// SPDX-License-Identifier: Apache-2.0
#include "fs/client/tool_lun.h"

#include <errno.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/block/block_device_file.h"
#include "base/error.h"
#include "base/host/clock.h"
#include "base/host/mount_type.h"
#include "base/runtime/environment_tool.h"
#include "fs/format/format_find.h"
#include "fs/probe/lun_find.h"
#include "fs/probe/occupied.h"
#include "fs/probe/signatures.h"

static int open_lun(struct tool_lun *lun, struct text *why)
{
    int result = block_device_file_open(
        lun->path, BLOCK_DEVICE_ALLOW_BUFFERED | BLOCK_DEVICE_EXCLUSIVE, &lun->device);
    if (result == -EBUSY)
        text_add(why, "the device is in use on this host");
    if (result != 0 || flock(block_device_file_descriptor(lun->device), LOCK_EX | LOCK_NB) == 0)
        return result;
    block_device_close(lun->device);
    text_add(why, "the device is locked by another program");
    return -EBUSY;
}

// Whether it is one of the volume's LUNs, whatever its label or superblock is called here.
static bool belongs_already(const char *path, const uint8_t format_id[16])
{
    struct format_superblock_finding finding;
    struct block_device *device;
    struct lun_label label;
    char first[PATH_MAX];
    if (block_device_file_open(path, BLOCK_DEVICE_READ_ONLY | BLOCK_DEVICE_ALLOW_BUFFERED,
                               &device) != 0)
        return false;
    int result = format_superblock_find(device, NULL, &finding);
    bool belongs = finding.chosen >= 0 &&
                   memcmp(finding.places[finding.chosen].geometry.format_id, format_id, 16) == 0;
    if (result == -ERROR_LUN_FURTHER && lun_label_read(device, NULL, &label) == 0)
        belongs = memcmp(label.format_id, format_id, 16) == 0 &&
                  lun_find_volume(path, &label, first) == 0;
    block_device_close(device);
    return belongs;
}

// What was on it is gone from here on.
static int write_label(struct tool_lun *lun, bool is_forced, struct text *why)
{
    const struct occupied_question question = {
        .device = lun->device, .path = lun->path, .is_forced = is_forced};
    struct occupied occupied;
    if (lun->device->size_bytes < 2 * (uint64_t)FORMAT_LUN_DATA_BLOCK * BLOCK_BYTES) {
        text_add(why, "the device is too small (minimum: 2 MiB)");
        return -ENOSPC;
    }
    int result = occupied_check(&question, &occupied, why);
    if (result == 0)
        result = signatures_wipe(lun->path);
    if (result != 0)
        return result;
    return lun_label_write(lun->device, NULL, &lun->label, clock_now_ns(CLOCK_REALTIME));
}

int tool_lun_prepare(struct tool_lun *lun, const uint8_t format_id[16], bool is_forced,
                     struct text *why)
{
    struct environment *environment = environment_tool_new();
    memcpy(lun->label.format_id, format_id, sizeof(lun->label.format_id));
    do {
        lun->label.lun_id = environment_random_u64(environment);
    } while (lun->label.lun_id == 0);
    environment_tool_free(environment);
    text_add(why, "%s: ", lun->path);
    size_t length = why->length;
    if (belongs_already(lun->path, format_id)) {
        text_add(why, "the device already belongs to the volume");
        return -EEXIST;
    }
    if (access(lun->path, F_OK) == 0 && !mount_type_is_foreign(lun->path)) {
        text_add(why, "a file on a lunfs volume cannot be used as a LUN");
        return -EINVAL;
    }
    int result = open_lun(lun, why);
    if (result == 0) {
        result = write_label(lun, is_forced, why);
        block_device_close(lun->device);
    }
    if (result != 0 && why->length == length)
        text_add(why, "%s", error_text(result));
    return result;
}

void tool_lun_give_back(struct tool_lun *lun)
{
    if (block_device_file_open(lun->path, BLOCK_DEVICE_ALLOW_BUFFERED, &lun->device) != 0)
        return;
    lun_label_wipe(lun->device, NULL, &lun->label);
    block_device_close(lun->device);
}

bool tool_lun_has_label(const char *path, const struct lun_label *wanted)
{
    struct block_device *device;
    struct lun_label label;
    if (block_device_file_open(path, BLOCK_DEVICE_READ_ONLY | BLOCK_DEVICE_ALLOW_BUFFERED,
                               &device) != 0)
        return false;
    bool has = lun_label_read(device, NULL, &label) == 0 && label.lun_id == wanted->lun_id &&
               memcmp(label.format_id, wanted->format_id, sizeof(label.format_id)) == 0;
    block_device_close(device);
    return has;
}
