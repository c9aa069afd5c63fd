// SPDX-License-Identifier: Apache-2.0
#include "fs/export/ublk/ublk_control.h"

#include <errno.h>
#include <fcntl.h>
#include <liburing.h>
#include <string.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/text.h"
#include "fs/export/ublk/ublk_abi.h"

enum {
    REQUIRED_FEATURES = UBLK_FEATURE_RECOVERY | UBLK_FEATURE_REISSUE | UBLK_FEATURE_USER_COPY,
    OPTIONAL_FEATURES =
        UBLK_FEATURE_UPDATE_SIZE | UBLK_FEATURE_AUTO_BUFFER | UBLK_FEATURE_NO_PARTITION_SCAN,
    BLOCK_SHIFT = 12,
    RANGE_SECTORS_MAX = 1 << 22, // of a discard or a write of zeroes
};

static int run_command(struct io_uring *ring, int control, unsigned command,
                       const struct ublk_command *arguments)
{
    struct io_uring_cqe *completion;
    struct io_uring_sqe *submission = io_uring_get_sqe(ring);
    io_uring_prep_rw(IORING_OP_URING_CMD, submission, control, NULL, 0, 0);
    submission->cmd_op = command;
    memcpy((char *)submission + offsetof(struct io_uring_sqe, cmd), arguments, sizeof(*arguments));
    int result = io_uring_submit(ring);
    if (result < 0)
        return result;
    do {
        result = io_uring_wait_cqe(ring, &completion);
    } while (result == -EINTR);
    return result < 0 ? result : completion->res;
}

int ublk_control_send(unsigned command, uint32_t number, void *buffer, uint16_t buffer_bytes,
                      uint64_t value)
{
    const struct ublk_command arguments = {.number = number,
                                           .queue = UINT16_MAX,
                                           .buffer_bytes = buffer_bytes,
                                           .buffer = (uintptr_t)buffer,
                                           .value = value};
    struct io_uring ring;
    CLEANUP_CLOSE int control = open(UBLK_CONTROL_PATH, O_RDWR | O_CLOEXEC);
    if (control < 0)
        return -errno;
    int result = io_uring_queue_init(1, &ring, IORING_SETUP_SQE128);
    if (result < 0)
        return result;
    result = run_command(&ring, control, command, &arguments);
    io_uring_queue_exit(&ring);
    return result;
}

static int get_features(uint64_t *features)
{
    *features = 0;
    return ublk_control_send(UBLK_GET_FEATURES, UINT32_MAX, features, sizeof(*features), 0);
}

// --- availability --------------------------------------------------------------------------------

// No feature bit stands for UBLK_DELETE_ASYNC, or for cancelling the commands of a dead server.
bool ublk_control_is_kernel_recent(void)
{
    struct utsname system;
    return uname(&system) == 0 && strverscmp(system.release, "6.12") >= 0;
}

bool ublk_control_is_available(struct text *why)
{
    uint64_t features;
    if (!ublk_control_is_kernel_recent()) {
        text_add(why, "it is older than Linux 6.12");
        return false;
    }
    int result = get_features(&features);
    if (result == -EACCES && geteuid() != 0)
        return true;
    if (result == -ENOENT || result == -ENODEV)
        text_add(why, "the module ublk_drv cannot be loaded");
    else if (result == -EPERM || result == -ENOSYS)
        text_add(why, "io_uring is disabled (see the sysctl kernel.io_uring_disabled)");
    else if (result < 0)
        text_add(why, "%s: %s", UBLK_CONTROL_PATH, strerror(-result));
    else if ((features & REQUIRED_FEATURES) != REQUIRED_FEATURES)
        text_add(why, "the module ublk_drv lacks user recovery or user copy");
    else
        return true;
    return false;
}

// --- devices -------------------------------------------------------------------------------------

// The cache is volatile on every LUN, because a flush also commits the extents of first writes.
static struct ublk_parameters parameters_of(const struct ublk_disk *disk)
{
    return (struct ublk_parameters){
        .bytes = sizeof(struct ublk_parameters),
        .types = UBLK_PARAMETERS_BASIC | UBLK_PARAMETERS_ALIGNMENT |
                 (disk->is_read_only ? 0 : UBLK_PARAMETERS_DISCARD),
        .attributes = disk->is_read_only ? UBLK_ATTRIBUTE_READ_ONLY : UBLK_ATTRIBUTE_VOLATILE_CACHE,
        .logical_shift = UBLK_SECTOR_SHIFT,
        .physical_shift = BLOCK_SHIFT,
        .optimal_shift = BLOCK_SHIFT,
        .minimal_shift = BLOCK_SHIFT,
        .request_sectors_max = UBLK_REQUEST_BYTES_MAX >> UBLK_SECTOR_SHIFT,
        .sectors = disk->size_bytes >> UBLK_SECTOR_SHIFT,
        .discard_granularity = 1 << BLOCK_SHIFT,
        .discard_sectors_max = RANGE_SECTORS_MAX,
        .zero_sectors_max = RANGE_SECTORS_MAX,
        .discard_segments_max = 1,
        .memory_alignment_mask = UBLK_SECTOR_BYTES - 1,
    };
}

int ublk_control_add(const struct ublk_disk *disk, struct ublk_info *info)
{
    uint64_t features;
    int result = get_features(&features);
    if (result < 0)
        return result;
    *info = (struct ublk_info){.queue_count = 1,
                               .queue_depth = UBLK_QUEUE_DEPTH,
                               .request_bytes_max = UBLK_REQUEST_BYTES_MAX,
                               .number = UINT32_MAX,
                               .features = REQUIRED_FEATURES | (features & OPTIONAL_FEATURES),
                               .label = disk->label};
    result = ublk_control_send(UBLK_ADD, UINT32_MAX, info, sizeof(*info), 0);
    if (result < 0)
        return result;
    struct ublk_parameters parameters = parameters_of(disk);
    result =
        ublk_control_send(UBLK_SET_PARAMETERS, info->number, &parameters, sizeof(parameters), 0);
    if (result < 0)
        ublk_control_remove(info->number);
    return result;
}

int ublk_control_find(uint32_t number, uint64_t label, struct ublk_info *info)
{
    *info = (struct ublk_info){0};
    int result = ublk_control_send(UBLK_GET_INFO, number, info, sizeof(*info), 0);
    return result == -ENOENT || (result == 0 && info->label != label) ? -ENODEV : result;
}

// A deletion would stop the device too, but under a mutex that all devices share.
int ublk_control_remove(uint32_t number)
{
    int result = ublk_control_send(UBLK_STOP, number, NULL, 0, 0);
    return result < 0 ? result : ublk_control_send(UBLK_DELETE_ASYNC, number, NULL, 0, 0);
}
