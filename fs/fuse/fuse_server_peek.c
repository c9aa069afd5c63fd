// SPDX-License-Identifier: Apache-2.0
// LUNFS_IOC_PEEK (fs/protocol/peek_request.h).
#include "fs/fuse/fuse_server_request.h"

#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <linux/capability.h>
#include <string.h>

#include "base/error.h"
#include "fs/fuse/fuse_caller.h"
#include "fs/looks/look.h"
#include "fs/operations/resume.h"
#include "fs/protocol/peek_request.h"

struct question {
    enum peek_kind kind;
    const char *directory, *name, *attribute;
};

// The request's buffer. The questions are kept, because a request may be run again.
struct peeking {
    struct peek_message in, out;
    struct question questions[PEEK_QUESTIONS_MAX];
    unsigned count;
};

// --- run: in a coroutine of the core ---------------------------------------------------------

static int test_lock(struct fuse_request *request, uint64_t inode, struct peek_answer *answer)
{
    request->in.lock.lock = (struct range_lock){.inode = inode,
                                                .start = INT64_MAX,
                                                .end = UINT64_MAX,
                                                .space = RANGE_LOCK_POSIX,
                                                .is_exclusive = true};
    int result = fuse_request_test_lock(request);
    answer->is_locked = !request->in.lock.unlocks;
    return result;
}

// An offer of lunvm, whose ID is zero, belongs to no export.
static ssize_t find_owner(struct volume *volume, uint64_t inode, void *bytes, size_t room)
{
    struct look_status status;
    const struct disk_claim *claim = &status.claim;
    int result = look_at_status(volume, inode, &status);
    if (result != 0 || claim->node_id == 0 || disk_claim_is_offer(claim))
        return result;
    if (room < sizeof(claim->node_id))
        return -EFBIG;
    memcpy(bytes, &claim->node_id, sizeof(claim->node_id));
    return sizeof(claim->node_id);
}

// The clocks of two hosts differ, so a write need not move the ctime.
static ssize_t find_stamp(struct volume *volume, const struct attributes *file, void *bytes,
                          size_t room)
{
    struct look_status status = {.claim.node_id = 0};
    uint64_t stamp = resume_time_ns(file->stat.st_ctim) * 3 + resume_time_ns(file->stat.st_mtim) +
                     (uint64_t)file->stat.st_size;
    int result = S_ISREG(file->stat.st_mode) ? look_at_status(volume, file->inode, &status) : 0;
    if (result != 0 || room < sizeof(stamp))
        return result != 0 ? result : -EFBIG;
    if (status.claim.node_id != 0 && !disk_claim_is_offer(&status.claim))
        memcpy(&stamp, status.claim.export_id, sizeof(stamp));
    memcpy(bytes, &stamp, sizeof(stamp));
    return sizeof(stamp);
}

static ssize_t find_space(const struct attributes *file, void *bytes, size_t room)
{
    uint64_t allocated_bytes = (uint64_t)file->stat.st_blocks * 512;
    if (room < sizeof(allocated_bytes))
        return -EFBIG;
    memcpy(bytes, &allocated_bytes, sizeof(allocated_bytes));
    return sizeof(allocated_bytes);
}

// The count of bytes in the answer, or an error.
static ssize_t look_into(struct fuse_request *request, const struct question *question,
                         const struct attributes *file, struct peek_answer *answer, size_t room)
{
    struct volume *volume = request->server->volume;
    uint64_t inode = file->inode;
    switch (question->kind) {
    case PEEK_CONTENT:
        return operation_read_whole(volume, inode, answer->bytes, room);
    case PEEK_ATTRIBUTE:
        return room == 0 ? -EFBIG
                         : fuse_request_get_xattr(volume, inode, question->attribute, answer->bytes,
                                                  room);
    case PEEK_LOCK:
        return test_lock(request, inode, answer);
    case PEEK_OWNER:
        return find_owner(volume, inode, answer->bytes, room);
    case PEEK_STAMP:
        return find_stamp(volume, file, answer->bytes, room);
    case PEEK_SPACE:
        return find_space(file, answer->bytes, room);
    default:
        return 0;
    }
}

// No lock is held between two operations, so a number may have gone to another file.
static int check_same(struct volume *volume, const struct attributes *before)
{
    struct attributes now;
    int result = operation_get_attributes(volume, before->inode, &now);
    return result == 0 && now.generation == before->generation ? 0 : -ESTALE;
}

static int answer_for_file(struct fuse_request *request, const struct question *question,
                           const struct attributes *file, struct peek_answer *answer, size_t room)
{
    *answer = (struct peek_answer){.inode = file->stat.st_ino,
                                   .size = (uint64_t)file->stat.st_size,
                                   .mode = file->stat.st_mode,
                                   .uid = file->stat.st_uid,
                                   .gid = file->stat.st_gid,
                                   .link_count = (uint32_t)file->stat.st_nlink};
    if (question->kind < PEEK_CONTENT)
        return 0;
    ssize_t count = look_into(request, question, file, answer, room);
    if (question->kind != PEEK_SPACE && check_same(request->server->volume, file) != 0)
        return -ESTALE;
    answer->length = count > 0 ? (uint32_t)count : 0;
    return count < 0 ? (int)count : 0;
}

static int answer_in(struct fuse_request *request, const struct question *question,
                     uint64_t directory, struct peek_answer *answer, size_t room)
{
    struct volume *volume = request->server->volume;
    struct attributes file;
    if (question->kind == PEEK_TYPE) {
        int type = operation_lookup_type(volume, directory, question->name);
        answer->mode = type >= 0 ? (uint32_t)DTTOIF(type) : 0;
        return type < 0 ? type : 0;
    }
    int result = operation_lookup(volume, directory, question->name, &file);
    return result != 0 ? result : answer_for_file(request, question, &file, answer, room);
}

static int answer_one(struct fuse_request *request, const struct question *question,
                      struct peek_answer *answer, size_t room)
{
    struct volume *volume = request->server->volume;
    struct attributes directory;
    int result =
        operation_lookup(volume, fuse_request_inode(request), question->directory, &directory);
    if (result != 0)
        return result;
    if (S_ISLNK(directory.stat.st_mode))
        return -ELOOP;
    if (question->name[0] == '\0')
        return answer_for_file(request, question, &directory, answer, room);
    result = answer_in(request, question, directory.inode, answer, room);
    return check_same(volume, &directory) != 0 ? -ESTALE : result;
}

// NULL if the string does not end inside the message, or is longer than a name.
static const char *take_string(const char **at, const char *end)
{
    const char *string = *at;
    size_t length = strnlen(string, (size_t)(end - string));
    if (string + length == end || length > NAME_MAX)
        return NULL;
    *at += length + 1;
    return string;
}

static bool stays_below(const char *name)
{
    return name != NULL && strchr(name, '/') == NULL && strcmp(name, "..") != 0;
}

static bool parse(struct peeking *peeking)
{
    const char *at = peeking->in.bytes, *end = at + PEEK_MESSAGE_BYTES;
    for (peeking->count = 0; at < end && *at != PEEK_END; peeking->count++) {
        if (peeking->count == PEEK_QUESTIONS_MAX || (uint8_t)*at >= PEEK_KINDS)
            return false;
        struct question *question = &peeking->questions[peeking->count];
        question->kind = (enum peek_kind)at[0];
        at++;
        question->directory = take_string(&at, end);
        question->name = take_string(&at, end);
        question->attribute = take_string(&at, end);
        if (!stays_below(question->directory) || question->directory[0] == '\0' ||
            !stays_below(question->name) || question->attribute == NULL)
            return false;
    }
    return at < end;
}

static int run_peek(struct fuse_request *request)
{
    struct peeking *peeking = request->buffer;
    size_t used = 0;
    if (!parse(peeking))
        return -EINVAL;
    memset(&peeking->out, 0, sizeof(peeking->out));
    for (unsigned i = 0; i < peeking->count; i++) {
        struct peek_answer *answer = (void *)(peeking->out.bytes + used);
        size_t room = PEEK_MESSAGE_BYTES - used - (peeking->count - i) * sizeof(*answer);
        int result = answer_one(request, &peeking->questions[i], answer, room);
        if (result == -EINTR || request->is_killed)
            return -EINTR;
        if (result != 0) {
            memset(answer, 0, sizeof(*answer) + room);
            answer->error = (uint16_t)(result == -ERANGE ? EFBIG : error_to_errno(result));
        }
        used += peek_answer_bytes(answer);
    }
    return 0;
}

static int reply_peek(struct fuse_request *request)
{
    const struct peeking *peeking = request->buffer;
    return fuse_reply_ioctl(request->fuse, 0, &peeking->out, sizeof(peeking->out));
}

// --- the handler: on a lane's thread ---------------------------------------------------------

static const struct fuse_request_type peek_type = {"peek", run_peek, reply_peek, false, NULL};

void fuse_server_handle_peek(fuse_req_t fuse, fuse_ino_t node, const void *in)
{
    const struct fuse_ctx *who = fuse_req_ctx(fuse);
    if (!fuse_caller_is_capable(who->pid, who->uid, CAP_SYS_ADMIN)) {
        fuse_reply_err(fuse, EPERM);
        return;
    }
    struct fuse_request *request =
        fuse_request_new_buffered(fuse, &peek_type, node, NULL, sizeof(struct peeking));
    if (request == NULL)
        return;
    memcpy(request->buffer, in, sizeof(struct peek_message));
    fuse_request_forward(request);
}
