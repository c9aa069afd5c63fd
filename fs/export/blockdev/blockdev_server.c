// SPDX-License-Identifier: Apache-2.0
#include "fs/export/blockdev/blockdev_server.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/memory.h"
#include "fs/export/blockdev/blockdev_idle.h"
#include "fs/export/blockdev/blockdev_queue.h"
#include "fs/export/queue/export_queue_private.h"

enum { RECOVER_MS_MIN = 5, RECOVER_MS_MAX = 320, NO_FATE = -1 };
enum { FIND_USE_MS = 10000, WRITE_CACHE_MS = 1000, DROP_CACHE_MS = 1000 };

struct blockdev_server {
    struct blockdev_server_config config;
    int write_back; // gets the reply to one that is in progress; negative: none
    pthread_t thread;
    int attention; // eventfd
    atomic_int fate;
    atomic_bool is_resized, is_wanted;
    struct blockdev_queue *queue; // NULL: the device is not served
    struct blockdev_handover handover;
    struct blockdev_reply reply; // the last one
    bool has_device, can_resize;
    struct blockdev_idle idle;
    struct process_identity user; // the last one that was seen
    bool is_abandoned;
};

static bool must_end(const struct blockdev_server *server)
{
    return atomic_load(&server->fate) != NO_FATE;
}

static int order(struct blockdev_server *server, enum blockdev_action action)
{
    struct blockdev_server_config *config = &server->config;
    config->device.action = action;
    config->device.size_bytes =
        __atomic_load_n(&config->queue.requests->disk->block.size_bytes, __ATOMIC_RELAXED);
    int result = blockdev_helper_ask(config->helper, &config->device, &server->reply);
    if (result == 0) {
        config->queue.features = server->reply.features;
        server->can_resize = server->reply.can_resize;
    }
    return result;
}

static int send_order(struct blockdev_server *server, enum blockdev_action action)
{
    server->config.device.action = action;
    return blockdev_helper_send(server->config.helper, &server->config.device);
}

static int order_within(struct blockdev_server *server, enum blockdev_action action, int timeout_ms)
{
    CLEANUP_CLOSE int socket = send_order(server, action);
    return blockdev_helper_await(socket, timeout_ms, &server->reply);
}

static int report(struct blockdev_server *server, enum blockdev_event event, int result)
{
    const struct blockdev_report news = {.event = event,
                                         .result = result,
                                         .is_of_link = server->reply.is_of_link,
                                         .number = server->config.device.number,
                                         .size_bytes = server->config.device.size_bytes,
                                         .can_resize = server->can_resize};
    return server->config.host->handle(server->config.host, &news);
}

// `other` may be -1.
static void wait_for_news(struct blockdev_server *server, int other, int timeout_ms)
{
    struct pollfd news[] = {{.fd = server->attention, .events = POLLIN},
                            {.fd = other, .events = POLLIN}};
    eventfd_t count;
    poll(news, 2, timeout_ms);
    eventfd_read(server->attention, &count);
}

// --- starting ------------------------------------------------------------------------------------

static int start_queue(struct blockdev_server *server)
{
    struct blockdev_server_config *config = &server->config;
    config->queue.number = config->device.number;
    config->queue.attention = server->attention;
    int result = config->driver->start_queue(&config->queue, &server->queue);
    if (result == 0 && !config->is_migratable)
        blockdev_queue_open(server->queue, 0);
    return result;
}

// The number is saved before the device can be used, so that the next worker finds it.
static int create_device(struct blockdev_server *server)
{
    int result = order(server, BLOCKDEV_DO_ADD);
    if (result != 0)
        return result;
    server->has_device = true;
    server->config.device.number = server->reply.number;
    result = report(server, BLOCKDEV_ADDED, 0);
    if (result == 0)
        result = start_queue(server);
    if (result == 0)
        result = order(server, BLOCKDEV_DO_START);
    return result;
}

static int recover_device(struct blockdev_server *server)
{
    int result, pause_ms = RECOVER_MS_MIN;
    while ((result = order(server, BLOCKDEV_DO_RECOVER)) == -EBUSY && !must_end(server)) {
        wait_for_news(server, -1, pause_ms);
        pause_ms = pause_ms < RECOVER_MS_MAX ? 2 * pause_ms : pause_ms;
    }
    server->has_device = result != -ENODEV;
    if (result == -ENODEV)
        return create_device(server);
    if (result == 0)
        result = start_queue(server);
    // The old worker may have died between growing the file and growing the device.
    atomic_store(&server->is_resized, true);
    return result != 0 ? result : order(server, BLOCKDEV_DO_RESUME);
}

// --- serving -------------------------------------------------------------------------------------

static int find_users(struct blockdev_handover *handover, const struct process_identity *known,
                      enum blockdev_search extent, struct blockdev_users *users)
{
    struct blockdev_server *server = handover->context;
    server->config.device.known = *known;
    server->config.device.search = extent;
    int result = order(server, BLOCKDEV_DO_FIND_USERS);
    *users = server->reply.users;
    return result;
}

// True: none is in progress any more.
static bool await_write_back(struct blockdev_server *server)
{
    if (server->write_back < 0)
        return true;
    if (blockdev_helper_await(server->write_back, WRITE_CACHE_MS, &server->reply) == -ETIMEDOUT)
        return false;
    cleanup_close_descriptor(&server->write_back);
    server->write_back = -1;
    return true;
}

// One write-back at a time, because each keeps a process. An earlier one may have missed pages.
static bool tend_cache(struct blockdev_handover *handover, bool drops)
{
    struct blockdev_server *server = handover->context;
    if (drops)
        return order_within(server, BLOCKDEV_DO_DROP_CACHE, DROP_CACHE_MS) != -ETIMEDOUT;
    if (!await_write_back(server))
        return false;
    server->write_back = send_order(server, BLOCKDEV_DO_WRITE_CACHE);
    return await_write_back(server);
}

static void resize(struct blockdev_server *server)
{
    report(server, BLOCKDEV_RESIZED, server->can_resize ? order(server, BLOCKDEV_DO_RESIZE) : 0);
}

static int find_use(struct blockdev_server *server, enum blockdev_search extent)
{
    server->config.device.known = server->user;
    server->config.device.search = extent;
    return order_within(server, BLOCKDEV_DO_FIND_USE, FIND_USE_MS);
}

// The last user first, because a look at all processes is slow. An error counts as a user.
static bool has_user(struct blockdev_server *server)
{
    if (server->user.pid != 0 && find_use(server, BLOCKDEV_SEARCH_KNOWN) == 0 &&
        server->reply.is_open)
        return true;
    if (find_use(server, BLOCKDEV_SEARCH_LOCKER) != 0)
        return true;
    server->user = server->reply.users.any;
    return server->reply.is_open;
}

// Rule 97, for a driver that does not tell where a write comes from. After an error they wait.
static void judge_writes_without_space(struct blockdev_server *server)
{
    if (atomic_load(&server->config.queue.requests->disk->space.waiting_count) > 0 &&
        blockdev_queue_survey_space(server->queue))
        blockdev_queue_judge_space(server->queue, find_use(server, BLOCKDEV_SEARCH_ALL) != 0 ||
                                                      server->reply.may_be_cached);
}

// Returns the milliseconds until it must be called again.
static int end_if_idle(struct blockdev_server *server)
{
    bool is_owner = server->handover.is_owner;
    if (blockdev_idle_next_look(&server->idle, is_owner, clock_now_ms(CLOCK_MONOTONIC)) == 0) {
        // The daemon may make this wait, so the look at the users comes last.
        bool is_nameless = server->idle.is_idle && report(server, BLOCKDEV_IS_NAMELESS, 0) == 1;
        bool is_used = has_user(server);
        int none = NO_FATE;
        if (blockdev_idle_note(&server->idle, is_used, clock_now_ms(CLOCK_MONOTONIC)) ||
            (is_nameless && !is_used))
            server->is_abandoned =
                atomic_compare_exchange_strong(&server->fate, &none, BLOCKDEV_REMOVE_DEVICE);
    }
    return must_end(server)
               ? 0
               : blockdev_idle_next_look(&server->idle, is_owner, clock_now_ms(CLOCK_MONOTONIC));
}

static void serve(struct blockdev_server *server)
{
    struct blockdev_handover *handover = &server->handover;
    blockdev_handover_init(handover, server->config.host, server->queue, &server->config.writer);
    handover->find_users = find_users;
    handover->tend_cache = tend_cache;
    handover->context = server;
    handover->has_no_image_lock = server->config.has_no_image_lock;
    server->idle.looked_ms = clock_now_ms(CLOCK_MONOTONIC);
    while (!must_end(server)) {
        int timeout_ms = -1;
        if (server->config.is_migratable)
            timeout_ms =
                blockdev_handover_step(handover, atomic_exchange(&server->is_wanted, false));
        if (atomic_exchange(&server->is_resized, false))
            resize(server);
        judge_writes_without_space(server);
        int idle_ms = server->config.is_transient ? end_if_idle(server) : -1;
        if (timeout_ms < 0 || (idle_ms >= 0 && idle_ms < timeout_ms))
            timeout_ms = idle_ms;
        wait_for_news(server, handover->writer_exit, timeout_ms);
    }
    blockdev_handover_deinit(handover);
    cleanup_close_descriptor(&server->write_back);
}

// --- ending --------------------------------------------------------------------------------------

static bool is_kept(struct blockdev_server *server)
{
    int fate = atomic_load(&server->fate);
    return fate == BLOCKDEV_KEEP_DEVICE ||
           (fate == BLOCKDEV_KEEP_DEVICE_IF_OPEN && has_user(server));
}

// The kernel stops a device only when its requests have been answered.
static void finish(struct blockdev_server *server)
{
    if (server->has_device && !is_kept(server)) {
        if (server->queue != NULL)
            blockdev_queue_fail_all(server->queue);
        int result = order(server, BLOCKDEV_DO_REMOVE);
        server->has_device = result != 0 && result != -ENODEV;
        if (server->has_device)
            report(server, BLOCKDEV_NOT_REMOVED, result);
    }
    if (server->queue != NULL)
        blockdev_queue_stop(server->queue);
}

static void *run(void *argument)
{
    struct blockdev_server *server = argument;
    pthread_setname_np(pthread_self(), "lunfs-export");
    int result = server->config.resumes ? recover_device(server) : create_device(server);
    report(server, BLOCKDEV_STARTED, result);
    if (result == 0)
        serve(server);
    while (!must_end(server))
        wait_for_news(server, -1, -1);
    finish(server);
    server->config.ended(server->config.context, server->is_abandoned);
    return NULL;
}

// --- from other threads --------------------------------------------------------------------------

int blockdev_server_start(const struct blockdev_server_config *config, struct blockdev_server **out)
{
    int attention = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (attention < 0)
        return -errno;
    struct blockdev_server *server = memory_new(sizeof(*server));
    server->config = *config;
    server->attention = attention;
    server->write_back = -1;
    atomic_store(&server->fate, NO_FATE);
    int result = -pthread_create(&server->thread, NULL, run, server);
    if (result != 0) {
        close(attention);
        free(server);
        return result;
    }
    *out = server;
    return 0;
}

void blockdev_server_tell_size(struct blockdev_server *server)
{
    atomic_store(&server->is_resized, true);
    eventfd_write(server->attention, 1);
}

void blockdev_server_tell_wanted(struct blockdev_server *server)
{
    atomic_store(&server->is_wanted, true);
    eventfd_write(server->attention, 1);
}

void blockdev_server_end(struct blockdev_server *server, enum blockdev_fate fate)
{
    int none = NO_FATE;
    atomic_compare_exchange_strong(&server->fate, &none, (int)fate);
    eventfd_write(server->attention, 1);
}

bool blockdev_server_free(struct blockdev_server *server)
{
    pthread_join(server->thread, NULL);
    bool has_device = server->has_device;
    close(server->attention);
    free(server);
    return has_device;
}
