// SPDX-License-Identifier: Apache-2.0
// NVMe reservations. A key belongs to the host, whichever controller carries the command, and the
// kernel chooses the path. The ioctls of <linux/pr.h> serve where they can; unregistering and
// listing keys need pass-through commands.
#include <endian.h>
#include <errno.h>
#include <linux/nvme_ioctl.h>
#include <linux/pr.h>
#include <string.h>
#include <sys/ioctl.h>

#include "base/block/reservation_path.h"

enum { OPCODE_REGISTER = 0x0d, OPCODE_REPORT = 0x0e, ACTION_UNREGISTER = 1 };
enum { TYPE_ALL_REGISTRANTS = 5, REPORT_BYTES = 16384, TRIES = 3 };
enum { STATUS_MASK = 0x7ff, STATUS_INVALID_OPCODE = 0x01, STATUS_INVALID_FIELD = 0x02 };
enum { STATUS_NOT_READY = 0x82, STATUS_CONFLICT = 0x83 };
enum { STATUS_TYPE_MASK = 0x700, STATUS_TYPE_PATH = 0x300 };
// PR_STS_* of a newer <linux/pr.h>. Its path failures are multiples of the last one.
enum { KERNEL_STATUS_IO_ERROR = 0x02, KERNEL_STATUS_CONFLICT = 0x18, KERNEL_STATUS_PATH = 0x10000 };

// A positive answer is the NVMe status, except that newer kernels translate that of <linux/pr.h>.
// A target that rejects a field also sets the do-not-retry bit, so a bare 2 is the kernel's.
// EINTR: the kernel has cancelled the command because its controller is being reset.
static int result_of(int answer, bool may_be_translated)
{
    int status = answer & STATUS_MASK;
    if (answer <= 0)
        return answer == 0 ? 0 : errno == EINTR ? -ENOLINK : -errno;
    if (status == STATUS_CONFLICT || (may_be_translated && answer == KERNEL_STATUS_CONFLICT))
        return -EBADE;
    if (may_be_translated && answer == KERNEL_STATUS_IO_ERROR)
        return -EIO;
    if (answer >= KERNEL_STATUS_PATH || (status & STATUS_TYPE_MASK) == STATUS_TYPE_PATH)
        return -ENOLINK;
    if (status == STATUS_NOT_READY)
        return -EBUSY;
    return status == STATUS_INVALID_OPCODE || status == STATUS_INVALID_FIELD ? -EOPNOTSUPP : -EIO;
}

// The kernel does not send these again when a path fails.
static int ask(int path, unsigned long request, void *argument)
{
    int result = -EIO;
    for (unsigned i = 0; i < TRIES && (result == -EIO || result == -ENOLINK); i++)
        result = result_of(ioctl(path, request, argument), request != NVME_IOCTL_IO_CMD);
    return result;
}

static int pass_through(int path, struct nvme_passthru_cmd *command)
{
    int namespace_id = ioctl(path, NVME_IOCTL_ID);
    if (namespace_id < 0)
        return -errno;
    command->nsid = (uint32_t)namespace_id;
    return ask(path, NVME_IOCTL_IO_CMD, command);
}

// The kernel would send "replace with key 0", which leaves the host registered.
static int unregister(int path, uint64_t key)
{
    uint64_t keys[2] = {htole64(key), 0};
    struct nvme_passthru_cmd command = {.opcode = OPCODE_REGISTER,
                                        .addr = (uintptr_t)keys,
                                        .data_len = sizeof(keys),
                                        .cdw10 = ACTION_UNREGISTER};
    return pass_through(path, &command);
}

// Without an old key the kernel sends Register, which conflicts with an earlier key of this host
// whatever the flags say. With one it sends Replace, which needs an earlier key.
static int register_key(int path, uint64_t old_key, uint64_t key, bool replaces)
{
    struct pr_registration registration = {.old_key = replaces ? 0 : old_key, .new_key = key};
    if (key == 0)
        return unregister(path, old_key);
    int result = ask(path, IOC_PR_REGISTER, &registration);
    if (result != -EBADE || !replaces)
        return result;
    registration.old_key = key;
    registration.flags = PR_FL_IGNORE_KEY;
    return ask(path, IOC_PR_REGISTER, &registration);
}

// The layout depends on the size of host identifiers: 128 bits (`is_extended`) or 64 bits.
static int report_as(int path, bool is_extended, struct reservation_report *found)
{
    uint8_t answer[REPORT_BYTES] = {0};
    size_t entry_bytes = is_extended ? 64 : 24, key_offset = is_extended ? 8 : 16;
    struct nvme_passthru_cmd command = {.opcode = OPCODE_REPORT,
                                        .addr = (uintptr_t)answer,
                                        .data_len = sizeof(answer),
                                        .cdw10 = sizeof(answer) / 4 - 1,
                                        .cdw11 = is_extended};
    int result = pass_through(path, &command);
    if (result != 0)
        return result;
    found->type = answer[4] == 0                      ? RESERVATION_TYPE_NONE
                  : answer[4] == TYPE_ALL_REGISTRANTS ? RESERVATION_TYPE_ALL_REGISTRANTS
                                                      : RESERVATION_TYPE_FOREIGN;
    found->key_count = (uint32_t)answer[5] | (uint32_t)answer[6] << 8;
    if ((found->key_count + 1) * entry_bytes > sizeof(answer))
        return -EOVERFLOW;
    for (uint32_t i = 0; i < found->key_count; i++) {
        memcpy(&found->keys[i], answer + (i + 1) * entry_bytes + key_offset, sizeof(uint64_t));
        found->keys[i] = le64toh(found->keys[i]);
    }
    return 0;
}

static int report(int path, struct reservation_report *found)
{
    int result = report_as(path, true, found);
    return result == -EIO || result == -EOPNOTSUPP ? report_as(path, false, found) : result;
}

// Linux's target answers every registrant but the first with a conflict, although all of them hold
// the reservation.
static int reserve(int path, uint64_t key)
{
    struct pr_reservation reservation = {.key = key, .type = PR_WRITE_EXCLUSIVE_ALL_REGS};
    struct reservation_report found;
    int result = ask(path, IOC_PR_RESERVE, &reservation);
    if (result != -EBADE)
        return result;
    result = report(path, &found);
    if (result != 0)
        return result;
    for (uint32_t i = 0; i < found.key_count; i++) {
        if (found.keys[i] == key && found.type == RESERVATION_TYPE_ALL_REGISTRANTS)
            return 0;
    }
    return -EBADE;
}

// The kernel's "old" key is the sender's, and its "new" key is the victim's.
static int preempt(int path, uint64_t key, uint64_t victim)
{
    struct pr_preempt order = {
        .old_key = key, .new_key = victim, .type = PR_WRITE_EXCLUSIVE_ALL_REGS};
    return ask(path, IOC_PR_PREEMPT_ABORT, &order);
}

// Preempt and Abort completes only after the commands of the victim's controllers have ended. No
// other command waits for those of another host.
static int drain(int path, bool follows_preempt)
{
    (void)path;
    return follows_preempt ? 0 : -EOPNOTSUPP;
}

static const char *fence_method(int path)
{
    (void)path;
    return "NVMe Preempt and Abort";
}

const struct reservation_protocol *reservation_protocol_nvme(void)
{
    static const struct reservation_protocol protocol = {
        register_key, reserve, preempt, report, drain, NULL, fence_method, NULL};
    return &protocol;
}
