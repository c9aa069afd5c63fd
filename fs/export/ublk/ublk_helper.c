// SPDX-License-Identifier: Apache-2.0
#include "fs/export/ublk/ublk_helper.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "fs/export/ublk/ublk_abi.h"
#include "fs/export/ublk/ublk_control.h"
#include "fs/export/ublk/ublk_node.h"

// --- messages ------------------------------------------------------------------------------------

union rights {
    char bytes[CMSG_SPACE(sizeof(int))];
    struct cmsghdr aligned;
};

// `descriptor` may be -1.
static int send_message(int socket, struct iovec data, int descriptor)
{
    union rights rights = {0};
    struct msghdr message = {.msg_iov = &data, .msg_iovlen = 1};
    if (descriptor >= 0) {
        message.msg_control = &rights;
        message.msg_controllen = sizeof(rights);
        rights.aligned = (struct cmsghdr){
            .cmsg_len = CMSG_LEN(sizeof(int)), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
        memcpy(rights.bytes + CMSG_LEN(0), &descriptor, sizeof(int));
    }
    return TEMP_FAILURE_RETRY(sendmsg(socket, &message, MSG_NOSIGNAL)) >= 0 ? 0 : -errno;
}

// -EPIPE: the other end is closed. -EAGAIN: no message, or one of another length.
static int receive_message(int socket, struct iovec data, int flags, int *descriptor)
{
    union rights rights = {0};
    struct msghdr message = {.msg_iov = &data,
                             .msg_iovlen = 1,
                             .msg_control = &rights,
                             .msg_controllen = CMSG_LEN(sizeof(int))};
    ssize_t got = TEMP_FAILURE_RETRY(recvmsg(socket, &message, flags | MSG_CMSG_CLOEXEC));
    *descriptor = -1;
    if (got <= 0)
        return got < 0 && errno == EAGAIN ? -EAGAIN : -EPIPE;
    if (message.msg_controllen > 0 && rights.aligned.cmsg_type == SCM_RIGHTS)
        memcpy(descriptor, rights.bytes + CMSG_LEN(0), sizeof(int));
    if ((size_t)got == data.iov_len)
        return 0;
    cleanup_close_descriptor(descriptor);
    *descriptor = -1;
    return -EAGAIN;
}

// --- the worker ----------------------------------------------------------------------------------

// The socket on which the reply arrives, or -errno.
static int send_order(int helper, struct ublk_order order)
{
    int ends[2];
    order.worker = getpid();
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0)
        return -errno;
    int result = send_message(helper, (struct iovec){&order, sizeof(order)}, ends[1]);
    close(ends[1]);
    if (result == 0)
        return ends[0];
    close(ends[0]);
    return result;
}

int ublk_helper_ask(int helper, const struct ublk_order *order, struct ublk_reply *reply)
{
    int descriptor; // a reply has none
    CLEANUP_CLOSE int socket = send_order(helper, *order);
    int result =
        socket < 0 ? socket
                   : receive_message(socket, (struct iovec){reply, sizeof(*reply)}, 0, &descriptor);
    if (result != 0)
        *reply = (struct ublk_reply){.result = result};
    return reply->result;
}

void ublk_helper_tell(int helper, const struct ublk_order *order)
{
    int socket = send_order(helper, *order);
    cleanup_close_descriptor(&socket);
}

// --- the helper ----------------------------------------------------------------------------------

struct job {
    const struct ublk_order *order;
    struct ublk_reply reply;
    uint64_t label;
    struct ublk_info info;
};

static int add(struct job *job)
{
    const struct ublk_order *order = job->order;
    const struct ublk_disk disk = {job->label, order->size_bytes, order->is_read_only};
    int result = ublk_node_clear_link(order->link, order->number);
    job->reply.is_of_link = result != 0;
    return result != 0 ? result : ublk_control_add(&disk, &job->info);
}

static int send_command(const struct job *job, unsigned command, uint64_t value)
{
    return ublk_control_send(command, job->order->number, NULL, 0, value);
}

static int publish(struct job *job)
{
    int result = ublk_node_publish(job->order->number, &job->order->access, job->order->link);
    job->reply.is_of_link = result != 0;
    return result;
}

static int start(struct job *job)
{
    int result = ublk_node_announce(job->order->number, &job->order->access);
    if (result == 0)
        result = send_command(job, UBLK_START, (uint64_t)job->order->worker);
    return result != 0 ? result : publish(job);
}

// A device that was never started cannot be recovered. Linux 6.12 answers EINVAL if a worker has
// died after this command and before its first fetch.
static int recover(struct job *job)
{
    if (job->info.state == UBLK_STATE_DEAD) {
        ublk_control_remove(job->order->number);
        return -ENODEV;
    }
    int result = send_command(job, UBLK_START_RECOVERY, 0);
    return result == -EINVAL && job->info.state == UBLK_STATE_QUIESCED ? 0 : result;
}

// An existing link shows that the device was published: a later chown stays.
static int resume(struct job *job)
{
    int result = send_command(job, UBLK_END_RECOVERY, (uint64_t)job->order->worker);
    return result != 0 || access(job->order->link, F_OK) == 0 ? result : publish(job);
}

static int resize(struct job *job)
{
    return send_command(job, UBLK_UPDATE_SIZE, job->order->size_bytes >> UBLK_SECTOR_SHIFT);
}

static int find_users(struct job *job)
{
    char node[UBLK_NODE_PATH_BYTES];
    struct stat found;
    ublk_node_path(job->order->number, node);
    if (stat(node, &found) != 0)
        return -errno;
    return ublk_users_find(S_IFBLK, found.st_rdev, &job->order->known, job->order->is_quick,
                           &job->reply.users);
}

// The link first: the device's number may be reused at once.
static int remove_device(struct job *job)
{
    ublk_node_withdraw(job->order->number, job->order->link);
    return ublk_control_remove(job->order->number);
}

int ublk_helper_hear(int worker, struct ublk_order *order)
{
    int socket;
    int result =
        receive_message(worker, (struct iovec){order, sizeof(*order)}, MSG_DONTWAIT, &socket);
    if (result != 0 || socket < 0)
        return result != 0 ? result : -EAGAIN;
    order->link[sizeof(order->link) - 1] = '\0';
    order->access.mode &= 0777;
    if ((unsigned)order->action < UBLK_ACTION_COUNT)
        return socket;
    close(socket);
    return -EAGAIN;
}

void ublk_helper_serve(int reply_socket, const struct ublk_order *order,
                       const uint8_t format_id[16])
{
    static int (*const actions[UBLK_ACTION_COUNT])(struct job * job) = {
        [UBLK_DO_ADD] = add,
        [UBLK_DO_START] = start,
        [UBLK_DO_RECOVER] = recover,
        [UBLK_DO_RESUME] = resume,
        [UBLK_DO_RESIZE] = resize,
        [UBLK_DO_FIND_USERS] = find_users,
        [UBLK_DO_REMOVE] = remove_device,
    };
    uint32_t volume;
    memcpy(&volume, format_id, sizeof(volume));
    struct job job = {.order = order, .label = (uint64_t)volume << 32 | order->tag};
    bool needs_device = order->action != UBLK_DO_ADD;
    int result = needs_device ? ublk_control_find(order->number, job.label, &job.info) : 0;
    job.reply.result = result != 0 ? result : actions[order->action](&job);
    job.reply.number = job.info.number;
    job.reply.features = job.info.features;
    send_message(reply_socket, (struct iovec){&job.reply, sizeof(job.reply)}, -1);
}
