// SPDX-License-Identifier: Apache-2.0
// SCSI persistent reservations (SPC-4) by SG_IO. The ioctls of <linux/pr.h> cannot list keys,
// and on a multipath map they drop the abort and undo all registrations if one path fails.
//
// How a target is made to finish the writes that it has accepted (rule 50):
//
//   target                   preempt             then
//   LIO                      PREEMPT             LOGICAL UNIT RESET, SYNCHRONIZE CACHE
//   without the abort (tgt)  PREEMPT             LOGICAL UNIT RESET, SYNCHRONIZE CACHE
//   others, TAS=1            PREEMPT AND ABORT   LOGICAL UNIT RESET, SYNCHRONIZE CACHE
//   others, TAS=0            PREEMPT AND ABORT   SYNCHRONIZE CACHE
//   any, key already gone                        LOGICAL UNIT RESET, SYNCHRONIZE CACHE
//
// LIO tags each command with the key of the reservation holder, not with the sender's, so its abort
// misses the victim or hits every host. The abort also runs in the connection's receive thread, and
// can deadlock waiting for data that only this thread reads.
//
// A reset ends the commands of all hosts and keeps the reservation. With TAS=1 (task aborted
// status) the other hosts are told and retry at once. With TAS=0 they are not told and would wait
// for their command timeout, so such a target gets no reset after PREEMPT AND ABORT.
#include <endian.h>
#include <errno.h>
#include <scsi/sg.h>
#include <string.h>
#include <strings.h>
#include <sys/ioctl.h>

#include "base/block/reservation_path.h"

enum {
    INQUIRY = 0x12,
    SYNCHRONIZE_CACHE = 0x35,
    MODE_SENSE_10 = 0x5a,
    RESERVE_IN = 0x5e,
    RESERVE_OUT = 0x5f,
};
enum { IN_READ_KEYS, IN_READ_RESERVATION, IN_REPORT_CAPABILITIES, IN_READ_FULL_STATUS };
enum {
    OUT_REGISTER,
    OUT_RESERVE,
    OUT_CLEAR = 3,
    OUT_PREEMPT,
    OUT_PREEMPT_AND_ABORT,
    OUT_REGISTER_IGNORING
};
enum { STATUS_CHECK_CONDITION = 0x02, STATUS_BUSY = 0x08, STATUS_CONFLICT = 0x18 };
enum { STATUS_TASK_SET_FULL = 0x28, STATUS_TASK_ABORTED = 0x40 };
enum { SENSE_RECOVERED = 1, SENSE_NOT_READY, SENSE_ILLEGAL_REQUEST = 5, SENSE_UNIT_ATTENTION };
enum {
    TYPE_ALL_REGISTRANTS = 7,
    PERSIST_THROUGH_POWER_LOSS = 1,
    RESET_NO_ESCALATE = 0x100, // <scsi/sg.h> of the C library lacks it
    SHORT_ANSWER_BYTES = 8192, // istgt never answers a request for more
    TIMEOUT_MS = 30000,
    TRIES = 10, // unit attentions queue up, and each takes the place of one answer
};

// --- one command ---------------------------------------------------------------------------------

static int result_of_sense(const uint8_t *sense)
{
    bool is_descriptor_format = (sense[0] & 0x7f) >= 0x72;
    switch (sense[is_descriptor_format ? 1 : 2] & 0x0f) {
    case SENSE_RECOVERED:
        return 0;
    case SENSE_NOT_READY:
        return -EBUSY;
    case SENSE_ILLEGAL_REQUEST:
        return -EOPNOTSUPP;
    case SENSE_UNIT_ATTENTION:
        return -EAGAIN;
    default:
        return -EIO;
    }
}

// Other codes may be an adapter's way of refusing the command.
static bool is_path_failure(unsigned host_status)
{
    enum { NO_CONNECT = 1, BUS_BUSY, TIME_OUT, TRANSPORT_DISRUPTED = 14, TRANSPORT_FAILFAST };
    return host_status == NO_CONNECT || host_status == BUS_BUSY || host_status == TIME_OUT ||
           host_status == TRANSPORT_DISRUPTED || host_status == TRANSPORT_FAILFAST;
}

static int result_of(const sg_io_hdr_t *io)
{
    switch (io->status) {
    case 0:
        if (io->host_status == 0 && io->driver_status == 0)
            return 0;
        return is_path_failure(io->host_status) ? -ENOLINK : -EIO;
    case STATUS_CONFLICT:
        return -EBADE;
    case STATUS_CHECK_CONDITION:
        return result_of_sense(io->sbp);
    case STATUS_BUSY:
    case STATUS_TASK_SET_FULL:
    case STATUS_TASK_ABORTED:
        return -EAGAIN;
    default:
        return -EIO;
    }
}

static int execute(int path, uint8_t command[10], int direction, void *data, unsigned length)
{
    int result = -EAGAIN;
    for (unsigned i = 0; i < TRIES && result == -EAGAIN; i++) {
        uint8_t sense[64] = {0};
        sg_io_hdr_t io = {
            .interface_id = 'S',
            .dxfer_direction = direction,
            .cmd_len = command[0] < 0x20 ? 6 : 10,
            .cmdp = command,
            .dxferp = data,
            .dxfer_len = length,
            .sbp = sense,
            .mx_sb_len = sizeof(sense),
            .timeout = TIMEOUT_MS,
        };
        result = ioctl(path, SG_IO, &io) == 0 ? result_of(&io) : -errno;
    }
    return result;
}

static int reserve_out(int path, uint8_t action, uint64_t key, uint64_t other_key, uint8_t flags)
{
    uint64_t keys[2] = {htobe64(key), htobe64(other_key)};
    uint8_t parameters[24] = {[20] = flags};
    uint8_t command[10] = {RESERVE_OUT, action, [8] = sizeof(parameters)};
    if (action != OUT_REGISTER && action != OUT_REGISTER_IGNORING)
        command[2] = TYPE_ALL_REGISTRANTS;
    memcpy(parameters, keys, sizeof(keys));
    return execute(path, command, SG_DXFER_TO_DEV, parameters, sizeof(parameters));
}

// Returns the number of bytes that follow the answer's 8-byte header, or a negative errno.
static int reserve_in(int path, uint8_t action, uint8_t *answer, uint16_t size)
{
    uint8_t command[10] = {RESERVE_IN, action, [7] = (uint8_t)(size >> 8), (uint8_t)size};
    uint32_t length;
    memset(answer, 0, size);
    int result = execute(path, command, SG_DXFER_FROM_DEV, answer, size);
    if (result != 0)
        return result;
    memcpy(&length, answer + 4, sizeof(length));
    return be32toh(length) <= size - 8u ? (int)be32toh(length) : -EOVERFLOW;
}

// An answer that fills the buffer may be cut: an older LIO gives the length of what fits.
static int read_keys(int path, uint8_t *answer, uint16_t size)
{
    int length = reserve_in(path, IN_READ_KEYS, answer, SHORT_ANSWER_BYTES);
    return length == -EOVERFLOW || length == SHORT_ANSWER_BYTES - 8
               ? reserve_in(path, IN_READ_KEYS, answer, size)
               : length;
}

// LIO cuts a list that does not fit without a sign, and may write past its own buffer then. So the
// number of keys decides, with room for twice as many descriptors of the longest iSCSI name.
static int read_full_status(int path, uint8_t *answer, uint16_t size)
{
    enum { FEW_KEYS = 14 };
    int length = reserve_in(path, IN_READ_KEYS, answer, SHORT_ANSWER_BYTES);
    bool is_short = length >= 0 && length / 8 <= FEW_KEYS;
    return reserve_in(path, IN_READ_FULL_STATUS, answer, is_short ? SHORT_ANSWER_BYTES : size);
}

// --- what kind of target it is -------------------------------------------------------------------

// Appliances change LIO's vendor name, but most keep its IEEE company id in the LUN's identifier.
static bool is_lio(int path)
{
    static const uint8_t identifier[] = {0x60, 0x01, 0x40};
    uint8_t answer[252] = {0};
    uint8_t standard[10] = {INQUIRY, [4] = 36};
    uint8_t identification[10] = {INQUIRY, 1, 0x83, [4] = sizeof(answer)};
    if (execute(path, standard, SG_DXFER_FROM_DEV, answer, 36) == 0 &&
        memcmp(answer + 8, "LIO-ORG", 7) == 0)
        return true;
    return execute(path, identification, SG_DXFER_FROM_DEV, answer, sizeof(answer)) == 0 &&
           memcmp(answer + 8, identifier, sizeof(identifier)) == 0 && answer[11] >> 4 == 5;
}

// Whether the control mode page says TAS=0. False if it cannot be read.
static bool aborts_silently(int path)
{
    enum { CONTROL_PAGE = 0x0a, NO_BLOCK_DESCRIPTORS = 0x08, TAS = 0x40 };
    uint8_t answer[64] = {0};
    uint8_t command[10] = {MODE_SENSE_10, NO_BLOCK_DESCRIPTORS, CONTROL_PAGE, [8] = sizeof(answer)};
    if (execute(path, command, SG_DXFER_FROM_DEV, answer, sizeof(answer)) != 0)
        return false;
    size_t page = 8 + ((size_t)answer[6] << 8 | answer[7]);
    return page + 6 <= sizeof(answer) && (answer[page] & 0x3f) == CONTROL_PAGE &&
           (answer[page + 5] & TAS) == 0;
}

// --- the commands --------------------------------------------------------------------------------

static int register_key(int path, uint64_t old_key, uint64_t key, bool replaces)
{
    uint8_t action = replaces ? OUT_REGISTER_IGNORING : OUT_REGISTER;
    int result = reserve_out(path, action, old_key, key, PERSIST_THROUGH_POWER_LOSS);
    return result == -EOPNOTSUPP ? reserve_out(path, action, old_key, key, 0) : result;
}

static int reserve(int path, uint64_t key)
{
    return reserve_out(path, OUT_RESERVE, key, 0, 0);
}

static int preempt(int path, uint64_t key, uint64_t victim)
{
    int result =
        is_lio(path) ? -EOPNOTSUPP : reserve_out(path, OUT_PREEMPT_AND_ABORT, key, victim, 0);
    return result == -EOPNOTSUPP ? reserve_out(path, OUT_PREEMPT, key, victim, 0) : result;
}

// A sender with a key that no path has gets a conflict from a target that knows the command.
static bool lacks_abort(int path)
{
    return is_lio(path) ||
           reserve_out(path, OUT_PREEMPT_AND_ABORT, UINT64_MAX, UINT64_MAX, 0) == -EOPNOTSUPP;
}

// A descriptor has 24 bytes and a TransportID. That of iSCSI has the name from its byte 4 on, which
// ",i,0x" and the session's id may follow.
static bool is_of_name(int path, uint64_t key, const char *name)
{
    enum { HEADER = 24, NAME_AT = HEADER + 4, PROTOCOL_ISCSI = 5 };
    uint8_t answer[UINT16_MAX - 7];
    size_t name_bytes = strlen(name);
    int length = read_full_status(path, answer, sizeof(answer));
    for (size_t at = 0, id_bytes; length > 0 && at + HEADER <= (size_t)length;
         at += HEADER + id_bytes) {
        const uint8_t *entry = answer + 8 + at;
        uint64_t its_key;
        uint32_t its_length;
        memcpy(&its_key, entry, sizeof(its_key));
        memcpy(&its_length, entry + 20, sizeof(its_length));
        id_bytes = be32toh(its_length);
        if (id_bytes > (size_t)length - at - HEADER)
            break;
        if (be64toh(its_key) == key && id_bytes > 4 + name_bytes &&
            (entry[HEADER] & 0x0f) == PROTOCOL_ISCSI &&
            strncasecmp((const char *)entry + NAME_AT, name, name_bytes) == 0 &&
            (entry[NAME_AT + name_bytes] == '\0' || entry[NAME_AT + name_bytes] == ','))
            return true;
    }
    return false;
}

static int report(int path, struct reservation_report *found)
{
    uint8_t answer[8 + sizeof(found->keys)];
    int length = reserve_in(path, IN_READ_RESERVATION, answer, 24);
    if (length < 0)
        return length;
    found->type = length == 0                                   ? RESERVATION_TYPE_NONE
                  : (answer[21] & 0x0f) == TYPE_ALL_REGISTRANTS ? RESERVATION_TYPE_ALL_REGISTRANTS
                                                                : RESERVATION_TYPE_FOREIGN;
    length = read_keys(path, answer, sizeof(answer));
    if (length < 0)
        return length;
    found->key_count = (uint32_t)length / 8;
    memcpy(found->keys, answer + 8, (size_t)length);
    for (uint32_t i = 0; i < found->key_count; i++)
        found->keys[i] = be64toh(found->keys[i]);
    return 0;
}

// LIO's reset skips the commands of a session that it is closing. The flush queues behind them in
// the back end. A standby path or a target without a cache may refuse it.
static int drain(int path, bool follows_preempt)
{
    int reset = SG_SCSI_RESET_DEVICE | RESET_NO_ESCALATE;
    uint8_t flush[10] = {SYNCHRONIZE_CACHE};
    bool needs_reset = !follows_preempt || !aborts_silently(path) || lacks_abort(path);
    if (needs_reset && ioctl(path, SG_SCSI_RESET, &reset) != 0)
        return errno == EACCES || errno == EINVAL || errno == ENOTTY ? -EOPNOTSUPP : -errno;
    int result = execute(path, flush, SG_DXFER_NONE, NULL, 0);
    return result == -EOPNOTSUPP || result == -EBUSY ? 0 : result;
}

static int erase(int path, uint64_t key)
{
    return reserve_out(path, OUT_CLEAR, key, 0, 0);
}

static int persists(int path)
{
    enum { PERSISTENCE_IS_ACTIVE = 1 }; // PTPL_A
    uint8_t answer[8] = {0};
    uint8_t command[10] = {RESERVE_IN, IN_REPORT_CAPABILITIES, [8] = sizeof(answer)};
    int result = execute(path, command, SG_DXFER_FROM_DEV, answer, sizeof(answer));
    return result != 0 ? result : answer[3] & PERSISTENCE_IS_ACTIVE;
}

static const char *fence_method(int path)
{
    if (lacks_abort(path))
        return "PREEMPT, LOGICAL UNIT RESET";
    return aborts_silently(path) ? "PREEMPT AND ABORT" : "PREEMPT AND ABORT, LOGICAL UNIT RESET";
}

const struct reservation_protocol *reservation_protocol_scsi(void)
{
    static const struct reservation_protocol protocol = {
        register_key, reserve, preempt, report, drain, is_of_name, fence_method, erase, persists};
    return &protocol;
}
