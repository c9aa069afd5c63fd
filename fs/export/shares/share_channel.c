// SPDX-License-Identifier: Apache-2.0
#include "fs/export/shares/share_channel.h"

#include <corosync/cpg.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/memory.h"
#include "fs/export/shares/share_control.h"

enum { RECONNECT_MS = 1000 };

struct received {
    uint32_t node_id;
    struct share_report report;
};

struct share_channel {
    struct cpg_name group;
    uint32_t node_id;
    int wake;              // eventfd
    pthread_mutex_t mutex; // of what follows
    bool is_closed;        // the thread frees the channel
    bool has_outgoing;
    struct share_report_wire outgoing;
    unsigned received_count;
    struct received received[SHARE_HOSTS_MAX]; // the last one of each host
};

// --- the thread ----------------------------------------------------------------------------------

static void store(struct share_channel *channel, const struct received *received)
{
    unsigned i = 0;
    pthread_mutex_lock(&channel->mutex);
    while (i < channel->received_count && channel->received[i].node_id != received->node_id)
        i++;
    if (i < SHARE_HOSTS_MAX) {
        channel->received[i] = *received;
        channel->received_count += i == channel->received_count;
    }
    pthread_mutex_unlock(&channel->mutex);
}

static void on_message(cpg_handle_t handle, const struct cpg_name *group, uint32_t node_id,
                       uint32_t pid, void *bytes, size_t length)
{
    struct received received = {.node_id = node_id};
    void *context = NULL;
    (void)group, (void)pid;
    if (cpg_context_get(handle, &context) != CS_OK)
        return;
    struct share_channel *channel = context;
    if (node_id != channel->node_id && share_report_decode(bytes, length, &received.report))
        store(channel, &received);
}

// Waits for `corosync` (-1: none), for the owner or for the timeout. False: the channel is closed.
static bool wait_for_work(struct share_channel *channel, int corosync, int timeout_ms)
{
    struct pollfd descriptors[] = {{.fd = channel->wake, .events = POLLIN},
                                   {.fd = corosync, .events = POLLIN}};
    eventfd_t count;
    if (poll(descriptors, 2, timeout_ms) > 0 && descriptors[0].revents != 0)
        eventfd_read(channel->wake, &count);
    pthread_mutex_lock(&channel->mutex);
    bool is_open = !channel->is_closed;
    pthread_mutex_unlock(&channel->mutex);
    return is_open;
}

static cs_error_t send_outgoing(struct share_channel *channel, cpg_handle_t handle)
{
    pthread_mutex_lock(&channel->mutex);
    struct share_report_wire wire = channel->outgoing;
    bool has_outgoing = channel->has_outgoing;
    channel->has_outgoing = false;
    pthread_mutex_unlock(&channel->mutex);
    struct iovec vector = {.iov_base = &wire, .iov_len = sizeof(wire)};
    return has_outgoing ? cpg_mcast_joined(handle, CPG_TYPE_AGREED, &vector, 1) : CS_OK;
}

static bool is_connected(cs_error_t result)
{
    return result == CS_OK || result == CS_ERR_TRY_AGAIN;
}

// Until the connection is lost. False: the channel is closed.
static bool serve_connection(struct share_channel *channel)
{
    cpg_model_v1_data_t model = {.model = CPG_MODEL_V1, .cpg_deliver_fn = on_message};
    cpg_handle_t handle;
    int descriptor = -1;
    bool is_open = true;
    if (cpg_model_initialize(&handle, CPG_MODEL_V1, (cpg_model_data_t *)&model, channel) != CS_OK)
        return true;
    if (cpg_fd_get(handle, &descriptor) == CS_OK && cpg_join(handle, &channel->group) == CS_OK) {
        do {
            is_open = wait_for_work(channel, descriptor, -1);
        } while (is_open && is_connected(cpg_dispatch(handle, CS_DISPATCH_ALL)) &&
                 is_connected(send_outgoing(channel, handle)));
    }
    cpg_finalize(handle);
    return is_open;
}

static void channel_free(struct share_channel *channel)
{
    if (channel->wake >= 0)
        close(channel->wake);
    pthread_mutex_destroy(&channel->mutex);
    free(channel);
}

static void *run(void *argument)
{
    struct share_channel *channel = argument;
    pthread_setname_np(pthread_self(), "lunfs-shares");
    while (serve_connection(channel) && wait_for_work(channel, -1, RECONNECT_MS))
        continue;
    channel_free(channel);
    return NULL;
}

// --- the owner -----------------------------------------------------------------------------------

static struct cpg_name group_name(const uint8_t volume_id[16])
{
    struct cpg_name name = {0};
    char digits[33];
    for (size_t i = 0; i < 16; i++)
        snprintf(digits + 2 * i, 3, "%02x", volume_id[i]);
    name.length = (uint32_t)snprintf(name.value, sizeof(name.value), "lunfs-%s-shares", digits);
    return name;
}

struct share_channel *share_channel_open(const uint8_t volume_id[16], uint32_t node_id)
{
    struct share_channel *channel = memory_new(sizeof(*channel));
    pthread_t thread;
    channel->group = group_name(volume_id);
    channel->node_id = node_id;
    channel->wake = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    pthread_mutex_init(&channel->mutex, NULL);
    if (channel->wake < 0 || pthread_create(&thread, NULL, run, channel) != 0) {
        channel_free(channel);
        return NULL;
    }
    pthread_detach(thread); // a join would wait for corosync
    return channel;
}

void share_channel_close(struct share_channel *channel)
{
    pthread_mutex_lock(&channel->mutex);
    channel->is_closed = true;
    eventfd_write(channel->wake, 1);
    pthread_mutex_unlock(&channel->mutex);
}

void share_channel_send(struct share_channel *channel, const struct share_report *report)
{
    pthread_mutex_lock(&channel->mutex);
    channel->outgoing = share_report_encode(report);
    channel->has_outgoing = true;
    pthread_mutex_unlock(&channel->mutex);
    eventfd_write(channel->wake, 1);
}

void share_channel_receive(struct share_channel *channel, struct share_control *control,
                           uint64_t now_ns)
{
    pthread_mutex_lock(&channel->mutex);
    for (unsigned i = 0; i < channel->received_count; i++)
        share_control_hear(control, channel->received[i].node_id, &channel->received[i].report,
                           now_ns);
    channel->received_count = 0;
    pthread_mutex_unlock(&channel->mutex);
}
