// SPDX-License-Identifier: Apache-2.0
#include "fs/export/blockdev/blockdev_helper.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "fs/export/blockdev/blockdev_driver.h"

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
static int send_order(int helper, struct blockdev_order order)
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

int blockdev_helper_await(int socket, int timeout_ms, struct blockdev_reply *reply)
{
    int descriptor; // a reply has none
    struct pollfd news = {.fd = socket, .events = POLLIN};
    int result = socket < 0 ? socket : 0;
    if (result == 0 && TEMP_FAILURE_RETRY(poll(&news, 1, timeout_ms)) == 0)
        result = -ETIMEDOUT;
    if (result == 0)
        result = receive_message(socket, (struct iovec){reply, sizeof(*reply)}, 0, &descriptor);
    if (result != 0)
        *reply = (struct blockdev_reply){.result = result};
    return reply->result;
}

int blockdev_helper_send(int helper, const struct blockdev_order *order)
{
    return send_order(helper, *order);
}

int blockdev_helper_ask(int helper, const struct blockdev_order *order,
                        struct blockdev_reply *reply)
{
    CLEANUP_CLOSE int socket = send_order(helper, *order);
    return blockdev_helper_await(socket, -1, reply);
}

void blockdev_helper_tell(int helper, const struct blockdev_order *order)
{
    int socket = send_order(helper, *order);
    cleanup_close_descriptor(&socket);
}

// --- the helper ----------------------------------------------------------------------------------

struct job {
    const struct blockdev_order *order;
    const struct blockdev_driver *driver;
    struct blockdev_node node;
    struct blockdev_reply reply;
    uint64_t label;
};

static int obey(struct job *job)
{
    return job->driver->obey(job->order, job->label, &job->reply);
}

// The node and the link are touched only for a device of this volume.
static int check_label(struct job *job)
{
    struct blockdev_order order = *job->order;
    order.action = BLOCKDEV_DO_FIND_USERS;
    return job->driver->obey(&order, job->label, &job->reply);
}

static int add(struct job *job)
{
    int result = blockdev_node_clear_link(job->order->link, &job->node);
    job->reply.is_of_link = result != 0;
    return result != 0 ? result : obey(job);
}

static int publish(struct job *job)
{
    int result = blockdev_node_publish(&job->node, &job->order->access, job->order->link);
    job->reply.is_of_link = result != 0;
    return result;
}

static int start(struct job *job)
{
    int result = blockdev_node_announce(&job->node, &job->order->access);
    if (result == 0)
        result = obey(job);
    return result != 0 ? result : publish(job);
}

// An existing link shows that the device was published: a later chown stays.
static int resume(struct job *job)
{
    int result = obey(job);
    return result != 0 || access(job->order->link, F_OK) == 0 ? result : publish(job);
}

static int find_users(struct job *job)
{
    struct stat found;
    if (stat(job->node.path, &found) != 0)
        return -errno;
    return blockdev_users_find(S_IFBLK, found.st_rdev, &job->order->known, job->order->search,
                               &job->reply.users);
}

// The kernel refuses this while a file system in any namespace, or another device, has claimed it.
static bool is_claimed(const struct job *job)
{
    CLEANUP_CLOSE int device = open(job->node.path, O_RDONLY | O_EXCL | O_CLOEXEC);
    return device < 0 && errno == EBUSY;
}

// A driver that counts its users also tells which writes are cached.
static int find_use(struct job *job)
{
    const struct blockdev_users *users = &job->reply.users;
    struct stat found;
    int count =
        job->driver->count_users != NULL ? job->driver->count_users(job->order->number) : -1;
    job->reply.is_open = count > 0;
    if (count >= 0)
        return 0;
    int result = stat(job->node.path, &found) == 0 ? find_users(job) : -errno;
    if (result != 0)
        return result;
    bool is_seen = users->any.pid != 0 && job->order->search != BLOCKDEV_SEARCH_ALL;
    bool is_held = !is_seen && (device_is_held(found.st_rdev) || is_claimed(job));
    job->reply.is_open = users->any.pid != 0 || is_held;
    job->reply.may_be_cached = is_held || users->has_cached_writer || users->opener.pid == 0;
    return 0;
}

static int tend_cache(struct job *job)
{
    const unsigned all_the_way =
        SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER;
    CLEANUP_CLOSE int device = open(job->node.path, O_RDONLY | O_CLOEXEC);
    if (device < 0)
        return -errno;
    if (job->order->action == BLOCKDEV_DO_DROP_CACHE)
        return -posix_fadvise(device, 0, 0, POSIX_FADV_DONTNEED);
    return sync_file_range(device, 0, 0, all_the_way) == 0 ? 0 : -errno;
}

// The link first: the device's number may be reused at once.
static int remove_device(struct job *job)
{
    blockdev_node_withdraw(&job->node, job->order->link);
    return obey(job);
}

int blockdev_helper_hear(int worker, struct blockdev_order *order)
{
    int socket;
    int result =
        receive_message(worker, (struct iovec){order, sizeof(*order)}, MSG_DONTWAIT, &socket);
    if (result != 0 || socket < 0)
        return result != 0 ? result : -EAGAIN;
    order->link[sizeof(order->link) - 1] = '\0';
    order->access.mode &= 0777;
    if ((unsigned)order->action < BLOCKDEV_ACTION_COUNT &&
        (unsigned)order->kind < BLOCKDEV_KIND_COUNT)
        return socket;
    close(socket);
    return -EAGAIN;
}

void blockdev_helper_serve(int reply_socket, const struct blockdev_order *order,
                           const uint8_t format_id[16], const struct blockdev_driver *driver)
{
    static int (*const actions[BLOCKDEV_ACTION_COUNT])(struct job * job) = {
        [BLOCKDEV_DO_ADD] = add,
        [BLOCKDEV_DO_START] = start,
        [BLOCKDEV_DO_RECOVER] = obey,
        [BLOCKDEV_DO_RESUME] = resume,
        [BLOCKDEV_DO_RESIZE] = obey,
        [BLOCKDEV_DO_FIND_USERS] = find_users,
        [BLOCKDEV_DO_FIND_USE] = find_use,
        [BLOCKDEV_DO_WRITE_CACHE] = tend_cache,
        [BLOCKDEV_DO_DROP_CACHE] = tend_cache,
        [BLOCKDEV_DO_REMOVE] = remove_device,
    };
    uint32_t volume;
    memcpy(&volume, format_id, sizeof(volume));
    struct job job = {.order = order,
                      .driver = driver,
                      .node = blockdev_node_of(order->kind, order->number),
                      .label = (uint64_t)volume << 32 | order->tag};
    int result = order->action != BLOCKDEV_DO_ADD ? check_label(&job) : 0;
    job.reply.result = result != 0 ? result : actions[order->action](&job);
    send_message(reply_socket, (struct iovec){&job.reply, sizeof(job.reply)}, -1);
}
