// SPDX-License-Identifier: Apache-2.0
// NVMe reservations. A key belongs to the host, whichever controller carries the command, and the
// kernel chooses the path. All commands are passed through, because the ioctls of <linux/pr.h>
// translate the target's status differently in each kernel, always ask for persistence, and cannot
// unregister or list keys.
#include <endian.h>
#include <errno.h>
#include <linux/nvme_ioctl.h>
#include <string.h>
#include <sys/ioctl.h>

#include "base/block/reservation_path.h"

enum { OPCODE_REGISTER = 0x0d, OPCODE_REPORT = 0x0e, OPCODE_ACQUIRE = 0x11 };
// Command dword 10 of Reservation Register, and of Reservation Acquire.
enum { REGISTER_NEW, REGISTER_REMOVE, REGISTER_REPLACE, REGISTER_IGNORE_KEY = 1 << 3 };
enum : uint32_t { REGISTER_PERSIST = 3u << 30 };
enum { ACQUIRE_RESERVE, ACQUIRE_PREEMPT_AND_ABORT = 2, ACQUIRE_TYPE_SHIFT = 8 };
enum { TYPE_ALL_REGISTRANTS = 5, REPORT_BYTES = 16384, REPORT_PERSISTS_AT = 9, TRIES = 3 };
enum { STATUS_MASK = 0x7ff, STATUS_INVALID_OPCODE = 0x01, STATUS_INVALID_FIELD = 0x02 };
enum { STATUS_NOT_READY = 0x82, STATUS_CONFLICT = 0x83 };
enum { STATUS_TYPE_MASK = 0x700, STATUS_TYPE_PATH = 0x300 };

// A positive answer is the NVMe status.
// EINTR: the kernel has cancelled the command because its controller is being reset.
static int result_of(int answer)
{
    int status = answer & STATUS_MASK;
    if (answer <= 0)
        return answer == 0 ? 0 : errno == EINTR ? -ENOLINK : -errno;
    if (status == STATUS_CONFLICT)
        return -EBADE;
    if ((status & STATUS_TYPE_MASK) == STATUS_TYPE_PATH)
        return -ENOLINK;
    if (status == STATUS_NOT_READY)
        return -EBUSY;
    return status == STATUS_INVALID_OPCODE || status == STATUS_INVALID_FIELD ? -EOPNOTSUPP : -EIO;
}

// The kernel does not send these again when a path fails.
static int pass_through(int path, struct nvme_passthru_cmd *command)
{
    int namespace_id = ioctl(path, NVME_IOCTL_ID), result = -EIO;
    if (namespace_id < 0)
        return errno == ENOTTY || errno == EINVAL ? -EOPNOTSUPP : -errno;
    command->nsid = (uint32_t)namespace_id;
    for (unsigned i = 0; i < TRIES && (result == -EIO || result == -ENOLINK); i++)
        result = result_of(ioctl(path, NVME_IOCTL_IO_CMD, command));
    return result;
}

static int send_keys(int path, uint8_t opcode, uint32_t dword_10, uint64_t key, uint64_t other_key)
{
    uint64_t keys[2] = {htole64(key), htole64(other_key)};
    struct nvme_passthru_cmd command = {
        .opcode = opcode, .addr = (uintptr_t)keys, .data_len = sizeof(keys), .cdw10 = dword_10};
    return pass_through(path, &command);
}

// A target that cannot keep keys through a power loss may reject the request to do so.
static int put_key(int path, uint32_t action, uint64_t old_key, uint64_t key)
{
    int result = send_keys(path, OPCODE_REGISTER, action | REGISTER_PERSIST, old_key, key);
    return result == -EOPNOTSUPP ? send_keys(path, OPCODE_REGISTER, action, old_key, key) : result;
}

// Register conflicts with an earlier key of this host whatever the flags say, and Replace needs
// one.
static int register_key(int path, uint64_t old_key, uint64_t key, bool replaces)
{
    if (key == 0)
        return send_keys(path, OPCODE_REGISTER, REGISTER_REMOVE, old_key, 0);
    if (old_key != 0 && !replaces)
        return put_key(path, REGISTER_REPLACE, old_key, key);
    int result = put_key(path, REGISTER_NEW, 0, key);
    if (result != -EBADE || !replaces)
        return result;
    return put_key(path, REGISTER_REPLACE | REGISTER_IGNORE_KEY, key, key);
}

static int acquire(int path, uint32_t action, uint64_t key, uint64_t victim)
{
    return send_keys(path, OPCODE_ACQUIRE, action | TYPE_ALL_REGISTRANTS << ACQUIRE_TYPE_SHIFT, key,
                     victim);
}

// The layout depends on the size of host identifiers: 128 bits (*is_extended) or 64 bits.
static int read_report(int path, uint8_t answer[REPORT_BYTES], bool *is_extended)
{
    struct nvme_passthru_cmd command = {.opcode = OPCODE_REPORT,
                                        .addr = (uintptr_t)answer,
                                        .data_len = REPORT_BYTES,
                                        .cdw10 = REPORT_BYTES / 4 - 1,
                                        .cdw11 = 1};
    int result = pass_through(path, &command);
    *is_extended = result != -EIO && result != -EOPNOTSUPP;
    command.cdw11 = 0;
    return *is_extended ? result : pass_through(path, &command);
}

static int report(int path, struct reservation_report *found)
{
    uint8_t answer[REPORT_BYTES] = {0};
    bool is_extended;
    int result = read_report(path, answer, &is_extended);
    if (result != 0)
        return result;
    size_t entry_bytes = is_extended ? 64 : 24, key_offset = is_extended ? 8 : 16;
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

static int persists(int path)
{
    uint8_t answer[REPORT_BYTES] = {0};
    bool is_extended;
    int result = read_report(path, answer, &is_extended);
    return result != 0 ? result : answer[REPORT_PERSISTS_AT] & 1;
}

// Linux's target answers every registrant but the first with a conflict, although all of them hold
// the reservation.
static int reserve(int path, uint64_t key)
{
    struct reservation_report found;
    int result = acquire(path, ACQUIRE_RESERVE, key, 0);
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

static int preempt(int path, uint64_t key, uint64_t victim)
{
    return acquire(path, ACQUIRE_PREEMPT_AND_ABORT, key, victim);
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
        register_key, reserve, preempt, report, drain, NULL, fence_method, NULL, persists};
    return &protocol;
}
