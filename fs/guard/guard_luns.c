// SPDX-License-Identifier: Apache-2.0
#include "fs/guard/guard_luns.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/block/block_device_file.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "base/text.h"
#include "fs/cluster/fencing/lease.h"
#include "fs/guard/guard.h"
#include "fs/probe/fence_outlook.h"
#include "fs/probe/lun_find.h"

enum { FIND_MS = 30000 };

// --- finding one -----------------------------------------------------------------------------

int guard_lun_find(int socket, uint64_t lun_id, struct guard_lun_found *found)
{
    struct pollfd news = {.fd = socket, .events = POLLIN};
    if (send(socket, &lun_id, sizeof(lun_id), MSG_NOSIGNAL) != sizeof(lun_id))
        return -errno;
    for (;;) {
        int ready = poll(&news, 1, FIND_MS);
        if (ready < 0 && errno == EINTR)
            continue;
        if (ready == 0)
            return -ETIMEDOUT;
        if (recv(socket, found, sizeof(*found), 0) != sizeof(*found))
            return -EPIPE;
        if (found->id == lun_id) // not the answer to somebody who has given up
            return found->result;
    }
}

bool guard_lun_hear(int socket, uint64_t *lun_id)
{
    *lun_id = 0;
    ssize_t got = recv(socket, lun_id, sizeof(*lun_id), MSG_DONTWAIT);
    return got == sizeof(*lun_id) || (got < 0 && (errno == EAGAIN || errno == EINTR));
}

// --- what is open ----------------------------------------------------------------------------

static uint32_t count_of(const struct guard_luns *luns)
{
    uint32_t count = atomic_load_explicit(&luns->count, memory_order_acquire);
    return count <= FORMAT_FURTHER_LUNS_MAX + 1 ? count : FORMAT_FURTHER_LUNS_MAX + 1;
}

// The worker could name any device, and has fewer rights than the helper: the label decides.
int guard_lun_open(const struct guard_luns *luns, uint32_t number, const uint8_t format_id[16])
{
    struct block_device *device;
    struct lun_label label;
    char path[PATH_MAX];
    if (number == 0 || number > count_of(luns))
        return -ENODEV;
    memcpy(path, luns->luns[number - 1].path, sizeof(path) - 1);
    path[sizeof(path) - 1] = '\0';
    if (path[0] == '\0')
        return -EXDEV;
    int result =
        block_device_file_open(path, BLOCK_DEVICE_READ_ONLY | BLOCK_DEVICE_ALLOW_BUFFERED, &device);
    if (result != 0)
        return result;
    result = lun_label_read(device, NULL, &label);
    if (result != 0 || memcmp(label.format_id, format_id, sizeof(label.format_id)) != 0)
        result = -ENODEV;
    else
        result = fcntl(block_device_file_descriptor(device), F_DUPFD_CLOEXEC, 0);
    block_device_close(device);
    return result == -1 ? -errno : result;
}

// A layer can be inserted below a mounted volume, as by lvconvert or pvmove.
static uint32_t bound_of(dev_t device, const struct mount_options *options)
{
    struct device_stack stack = device_stack_read_number(device);
    if (!fence_outlook_allows_lease(&stack, options))
        return HEARTBEAT_IO_UNBOUNDED;
    return stack.timeouts.is_bounded ? (uint32_t)stack.timeouts.io_max_ms : 0;
}

static uint32_t longest_bound(const struct guard_luns *luns, dev_t first,
                              const struct mount_options *options)
{
    uint32_t longest = bound_of(first, options);
    for (uint32_t i = 0; i < count_of(luns); i++) {
        char path[PATH_MAX];
        struct stat status;
        snprintf(path, sizeof(path), "%.*s", PATH_MAX - 1, luns->luns[i].path);
        bool is_device = stat(path, &status) == 0 && S_ISBLK(status.st_mode);
        uint32_t bound = is_device ? bound_of(status.st_rdev, options) : 0;
        longest = bound > longest ? bound : longest;
    }
    return longest;
}

// A path that is just being removed has no readable timeouts, so a rise must be seen twice.
void guard_luns_measure(struct guard_luns *luns, dev_t first, const struct mount_options *options)
{
    uint32_t known = atomic_load(&luns->io_max_ms);
    uint32_t bound = longest_bound(luns, first, options);
    if (bound <= known)
        return;
    sleep(1);
    uint32_t again = longest_bound(luns, first, options);
    if (again > known)
        atomic_store(&luns->io_max_ms, again < bound ? again : bound);
}

// The descriptors are closed at once: a lock that could be had shows that nobody else has it.
int guard_luns_lock(const struct guard_luns *luns, uint32_t slot)
{
    int result = 0;
    for (uint32_t i = 0; i < count_of(luns) && result == 0; i++) {
        if (luns->luns[i].path[0] == '\0')
            continue;
        CLEANUP_CLOSE int descriptor =
            open(luns->luns[i].path, O_RDWR | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
        result = descriptor < 0 ? -errno : guard_slot_lock(descriptor, slot);
    }
    return result;
}
