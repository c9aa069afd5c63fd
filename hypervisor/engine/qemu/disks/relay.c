// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/disks/relay.h"

#include <linux/virtio_blk.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/local_socket.h"
#include "base/host/socket_files.h"
#include "base/memory.h"
#include "base/virtio/virtio_ring.h"
#include "hypervisor/engine/channel/vhost_user_call.h"
#include "hypervisor/engine/qemu/disks/rings.h"
#include "hypervisor/vm/log/vm_log.h"

#define BIT(feature) (UINT64_C(1) << (feature))

enum { CONFIG_BYTES = 60, RETRY_MS = 50, PATIENCE_S = 10, SPACE_PROBE_MS = 5000 };
enum { SHORT_MS = 1000, REST_MS_MAX = 30000 };

static const uint64_t protocol_features =
    BIT(VHOST_USER_PROTOCOL_F_MQ) | BIT(VHOST_USER_PROTOCOL_F_LOG_SHMFD) |
    BIT(VHOST_USER_PROTOCOL_F_BACKEND_REQ) | BIT(VHOST_USER_PROTOCOL_F_CONFIG) |
    BIT(VHOST_USER_PROTOCOL_F_INFLIGHT_SHMFD);

struct relay {
    struct driver *driver;
    unsigned slot;
    const char *path;
    pthread_t thread;
    int wake;
    int front, front_news; // to QEMU
    int news[2];           // from the export: our end, and its end
    pthread_mutex_t lock;  // of what follows
    int back;              // to the export; -1: there is none
    bool is_away;          // the disk is, or may become, another host's
    bool has_left;         // `back` was shut down for that
    bool is_size_untold;   // QEMU has not read the configuration since the disk has grown
    uint64_t changed_ms;   // when `back` last came or went
    uint64_t rest_ms;      // from then until the next attempt
    bool is_missed;        // the log says so
    bool waits_for_space, is_full_reported;
    uint64_t probe_ms; // when that is no longer assumed of stopped rings; 0: the export has said it
    uint32_t unanswered; // rings that have stopped with requests in the inflight region
    uint64_t features;   // 0: not known yet, as the next
    uint8_t config[CONFIG_BYTES];
    uint8_t told_capacity[sizeof(uint64_t)]; // its start, as QEMU has last read it
    struct rings rings;
};

// --- the export ----------------------------------------------------------------------------------

// An export cuts off a guest whose ring is invalid, each time. The rest grows, so that this does
// not fill the logs.
static void note_loss(struct relay *relay)
{
    uint64_t now_ms = clock_now_ms(CLOCK_MONOTONIC), longer_ms = 2 * relay->rest_ms + RETRY_MS;
    bool was_short = !relay->has_left && now_ms - relay->changed_ms < SHORT_MS;
    relay->rest_ms = !was_short ? 0 : longer_ms < REST_MS_MAX ? longer_ms : REST_MS_MAX;
    relay->changed_ms = now_ms;
}

static void hang_up(struct relay *relay)
{
    if (relay->back >= 0)
        note_loss(relay);
    if (relay->back >= 0 && !relay->has_left && !relay->is_missed) {
        vm_log("%s: the disk's back end disconnected; guest I/O waits until it returns",
               relay->path);
        relay->is_missed = true;
    }
    cleanup_close_descriptor(&relay->back);
    relay->back = -1;
    relay->has_left = false;
}

static bool ask_number(int back, uint32_t request, uint64_t *number)
{
    return vhost_user_call(back, &(struct vhost_user_call){.request = request,
                                                           .answer = number,
                                                           .answer_size = sizeof(*number)});
}

static void make_sectors_small(uint8_t *config)
{
    const uint16_t min_io_size = 1;
    config[offsetof(struct virtio_blk_config, physical_block_exp)] = 0;
    memcpy(config + offsetof(struct virtio_blk_config, min_io_size), &min_io_size,
           sizeof(min_io_size));
}

// QEMU stops the rings of a paused guest, and the export then forgets what waited. Only running the
// guest shows whether there is space again, so that is tried now and then.
static void note_space(struct relay *relay, bool waits)
{
    bool is_forgotten = relay->waits_for_space && !waits && relay->unanswered != 0;
    relay->probe_ms = is_forgotten ? clock_now_ms(CLOCK_MONOTONIC) + SPACE_PROBE_MS : 0;
    relay->waits_for_space = waits || is_forgotten;
}

// QEMU ignores this while the device is stopped, so it is repeated when that starts.
static void tell_size(const struct relay *relay)
{
    const struct vhost_user_header change = {VHOST_USER_BACKEND_CONFIG_CHANGE_MSG,
                                             VHOST_USER_VERSION, 0};
    if (relay->is_size_untold && relay->front_news >= 0)
        send(relay->front_news, &change, sizeof(change), MSG_DONTWAIT | MSG_NOSIGNAL);
}

static bool read_config(struct relay *relay, int back)
{
    const uint32_t size = offsetof(struct vhost_user_config, bytes) + CONFIG_BYTES;
    struct vhost_user_config config = {.size = CONFIG_BYTES};
    if (!vhost_user_call(back, &(struct vhost_user_call){.request = VHOST_USER_GET_CONFIG,
                                                         .payload = &config,
                                                         .size = size,
                                                         .answer = &config,
                                                         .answer_size = size}))
        return false;
    note_space(relay, config.bytes[VHOST_USER_LUNFS_WAITS_AT] != 0);
    config.bytes[VHOST_USER_LUNFS_WAITS_AT] = 0;
    if (relay->driver->machine->hardware.has_small_sectors)
        make_sectors_small(config.bytes);
    relay->is_size_untold |= memcmp(relay->config, config.bytes, sizeof(uint64_t)) != 0;
    tell_size(relay);
    memcpy(relay->config, config.bytes, CONFIG_BYTES);
    return true;
}

// The guest has been promised features: an export that offers fewer is another disk.
static bool negotiate(struct relay *relay, int back)
{
    const struct vhost_user_call protocol = {.request = VHOST_USER_SET_PROTOCOL_FEATURES,
                                             .payload = &protocol_features,
                                             .size = sizeof(protocol_features)};
    const struct vhost_user_call news = {
        .request = VHOST_USER_SET_BACKEND_REQ_FD, .files = &relay->news[1], .file_count = 1};
    uint64_t features;
    if (!ask_number(back, VHOST_USER_GET_FEATURES, &features) ||
        (relay->features & ~features) != 0 || !vhost_user_call(back, &protocol) ||
        !vhost_user_call(back, &(struct vhost_user_call){.request = VHOST_USER_SET_OWNER}) ||
        !vhost_user_call(back, &news) || !read_config(relay, back))
        return false;
    if (relay->features == 0)
        relay->features = features;
    return true;
}

static void connect_export(struct relay *relay)
{
    const struct timeval patience = {.tv_sec = PATIENCE_S}; // then it counts as gone
    int back = local_socket_connect(relay->path);
    if (back < 0)
        return;
    setsockopt(back, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience));
    if (!negotiate(relay, back) || !rings_replay(&relay->rings, back)) {
        close(back);
        return;
    }
    if (relay->is_missed)
        vm_log("%s: the disk's back end reconnected", relay->path);
    // From now on the export may wait for its LUN, however long. One that dies hangs up.
    setsockopt(back, SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){0}, sizeof(struct timeval));
    relay->is_missed = false;
    relay->changed_ms = clock_now_ms(CLOCK_MONOTONIC);
    relay->back = back;
}

static void hear_export(struct relay *relay)
{
    struct vhost_user_header header;
    if (recv(relay->news[0], &header, sizeof(header), MSG_DONTWAIT) > 0 && relay->back >= 0 &&
        !read_config(relay, relay->back))
        hang_up(relay);
}

// Returns when the export has done all that it was told before.
static void await_export(struct relay *relay)
{
    uint64_t ignored;
    if (relay->back >= 0 && !ask_number(relay->back, VHOST_USER_GET_FEATURES, &ignored))
        hang_up(relay);
}

// --- QEMU ----------------------------------------------------------------------------------------

// These return false if QEMU is to be cut off.

static bool answer(const struct relay *relay, const struct rings_message *message,
                   const void *payload, uint32_t size, int file)
{
    struct vhost_user_header header = {message->header.request,
                                       VHOST_USER_VERSION | VHOST_USER_REPLY, size};
    const struct iovec parts[] = {{&header, sizeof(header)}, {(void *)payload, size}};
    return socket_files_send(relay->front, parts, 2, &file, file >= 0, 0);
}

static bool answer_number(const struct relay *relay, const struct rings_message *message,
                          uint64_t number)
{
    return answer(relay, message, &number, sizeof(number), -1);
}

static bool answer_config(struct relay *relay, struct rings_message *message)
{
    struct vhost_user_config *config = &message->config;
    relay->is_size_untold = false;
    memcpy(relay->told_capacity, relay->config, sizeof(relay->told_capacity));
    memset(config->bytes, 0, sizeof(config->bytes));
    memcpy(config->bytes, relay->config, CONFIG_BYTES);
    return config->offset == 0 && answer(relay, message, config, message->header.size, -1);
}

// QEMU asks for a new region after a reset of the device, which has abandoned the old requests.
static bool answer_inflight(struct relay *relay, struct rings_message *message)
{
    struct vhost_user_inflight *region = &message->inflight;
    CLEANUP_CLOSE int file = memfd_create("lunvm-inflight", MFD_CLOEXEC);
    region->mmap_size = virtio_inflight_region_bytes(region->queues, region->queue_size);
    region->mmap_offset = 0;
    relay->unanswered = 0;
    return file >= 0 && region->queues <= RINGS_MAX &&
           ftruncate(file, (off_t)region->mmap_size) == 0 &&
           answer(relay, message, region, sizeof(*region), file);
}

// The ring goes on behind its answered requests. The others are in the inflight region, which does
// not migrate; without an export, nobody knows whether there are any.
static bool stop_ring(struct relay *relay, const struct rings_message *message)
{
    unsigned index = message->state.index;
    struct vhost_vring_state state = {index, VHOST_USER_LUNFS_KEEP};
    const struct vhost_user_call call = {.request = VHOST_USER_GET_VRING_BASE,
                                         .payload = &state,
                                         .size = sizeof(state),
                                         .answer = &state,
                                         .answer_size = sizeof(state)};
    uint16_t answered = 0;
    if (index >= RINGS_MAX)
        return false;
    if (relay->back >= 0 && !vhost_user_call(relay->back, &call))
        hang_up(relay);
    if (!rings_find_answered(&relay->rings, index, &answered) || relay->back < 0 ||
        answered != (uint16_t)state.num)
        relay->unanswered |= 1U << index;
    rings_message_clear(&relay->rings.each[index].kick);
    state = (struct vhost_vring_state){index, answered};
    return answer(relay, message, &state, sizeof(state), -1);
}

// Takes the message's files.
static bool set_up(struct relay *relay, struct rings_message *message, struct rings_message *place)
{
    uint32_t request = message->header.request;
    rings_message_clear(place);
    *place = *message;
    message->files[0] = -1;
    if (request == VHOST_USER_SET_VRING_KICK)
        relay->unanswered &= ~(1U << (message->number & VHOST_USER_RING_MASK));
    if (request == VHOST_USER_SET_VRING_KICK && (message->number & VHOST_USER_RING_MASK) == 0)
        tell_size(relay);
    // The ring's stop follows. On this message the export would fail what waits for space.
    if (request == VHOST_USER_SET_VRING_ENABLE && place->state.num == 0)
        return true;
    if (relay->back >= 0 && !rings_message_pass(place, relay->back))
        hang_up(relay);
    return request != VHOST_USER_SET_LOG_BASE || answer_number(relay, message, 0);
}

static bool handle(struct relay *relay, struct rings_message *message)
{
    struct rings_message *place = rings_find_place(&relay->rings, message);
    switch (message->header.request) {
    case VHOST_USER_GET_FEATURES: // also QEMU's way to wait for earlier messages
        await_export(relay);
        return answer_number(relay, message, relay->features);
    case VHOST_USER_GET_PROTOCOL_FEATURES:
        return answer_number(relay, message,
                             protocol_features | BIT(VHOST_USER_PROTOCOL_F_REPLY_ACK));
    case VHOST_USER_GET_QUEUE_NUM:
        return answer_number(relay, message, RINGS_MAX);
    case VHOST_USER_GET_CONFIG:
        return answer_config(relay, message);
    case VHOST_USER_GET_INFLIGHT_FD:
        return answer_inflight(relay, message);
    case VHOST_USER_GET_VRING_BASE:
        return stop_ring(relay, message);
    case VHOST_USER_SET_BACKEND_REQ_FD:
        cleanup_close_descriptor(&relay->front_news);
        relay->front_news = dup(message->files[0]);
        break;
    default:
        if (place != NULL && !set_up(relay, message, place))
            return false;
    }
    if ((message->header.flags & VHOST_USER_NEED_REPLY) == 0)
        return true;
    await_export(relay);
    return answer_number(relay, message, 0);
}

static bool hear_qemu(struct relay *relay)
{
    struct rings_message message;
    if (!rings_message_receive(&message, relay->front))
        return false;
    bool goes_on = handle(relay, &message);
    rings_message_clear(&message);
    return goes_on;
}

// --- the thread ----------------------------------------------------------------------------------

// A disk that stays is connected before the next message, with which QEMU may start its rings.
static void keep_connected(struct relay *relay)
{
    if (relay->has_left)
        hang_up(relay);
    if (relay->back < 0 && !relay->is_away &&
        clock_now_ms(CLOCK_MONOTONIC) >= relay->changed_ms + relay->rest_ms)
        connect_export(relay);
    if (relay->probe_ms != 0 &&
        (relay->unanswered == 0 || clock_now_ms(CLOCK_MONOTONIC) >= relay->probe_ms)) {
        relay->waits_for_space = false;
        relay->probe_ms = 0;
    }
    bool is_full = relay->back >= 0 && relay->waits_for_space;
    if (is_full != relay->is_full_reported)
        driver_report(relay->driver, REPORT_FULL, relay->slot, is_full);
    relay->is_full_reported = is_full;
    driver_note_disk(relay->driver, relay->slot,
                     !relay->is_away && (relay->back < 0 || relay->waits_for_space));
}

// With the lock, which it releases while it waits. QEMU's first message waits until the disk is
// known.
static bool take_turn(struct relay *relay)
{
    enum { FRONT, BACK, NEWS, WAKE };
    eventfd_t ignored;
    struct pollfd files[] = {[FRONT] = {relay->front, relay->features != 0 ? POLLIN : 0, 0},
                             [BACK] = {relay->back, POLLIN, 0},
                             [NEWS] = {relay->news[0], POLLIN, 0},
                             [WAKE] = {relay->wake, POLLIN, 0}};
    bool is_lacking = relay->back < 0 ? !relay->is_away : relay->waits_for_space;
    pthread_mutex_unlock(&relay->lock);
    poll(files, sizeof(files) / sizeof(files[0]), is_lacking ? RETRY_MS : -1);
    pthread_mutex_lock(&relay->lock);
    if (files[WAKE].revents != 0)
        eventfd_read(relay->wake, &ignored);
    if (files[BACK].revents != 0)
        hang_up(relay);
    if (files[NEWS].revents != 0)
        hear_export(relay);
    keep_connected(relay);
    return files[FRONT].revents == 0 || hear_qemu(relay);
}

static void *run(void *context)
{
    struct relay *relay = context;
    pthread_mutex_lock(&relay->lock);
    keep_connected(relay);
    while (take_turn(relay))
        continue;
    shutdown(relay->front, SHUT_RDWR);
    relay->has_left = true;
    hang_up(relay);
    pthread_mutex_unlock(&relay->lock);
    if (relay->is_full_reported)
        driver_report(relay->driver, REPORT_FULL, relay->slot, false);
    driver_note_disk(relay->driver, relay->slot, false);
    return NULL;
}

// --- for other threads ---------------------------------------------------------------------------

static bool take_facts(struct relay *relay, struct json_object *facts)
{
    relay->is_away = true;
    relay->features = json_number(facts, "features");
    for (size_t i = 0; i < CONFIG_BYTES; i++)
        relay->config[i] = (uint8_t)json_object_get_int(json_element(facts, "config", i));
    memcpy(relay->told_capacity, relay->config, sizeof(relay->told_capacity));
    return relay->features != 0 && json_count(facts, "config") >= CONFIG_BYTES;
}

struct relay *relay_new(struct driver *driver, unsigned slot, int front, struct json_object *facts)
{
    struct relay *relay = memory_new(sizeof(*relay));
    relay->driver = driver;
    relay->slot = slot;
    relay->path = driver->machine->disks[slot - MACHINE_DISK_SLOT];
    relay->front = front;
    relay->back = relay->front_news = -1;
    if (facts != NULL && !take_facts(relay, facts)) {
        close(front);
        free(relay);
        return NULL;
    }
    pthread_mutex_init(&relay->lock, NULL);
    relay->wake = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    CHECK(relay->wake >= 0 && socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, relay->news) == 0);
    return relay;
}

void relay_serve(struct relay *relay)
{
    CHECK(pthread_create(&relay->thread, NULL, run, relay) == 0);
}

void relay_free(struct relay *relay)
{
    int files[] = {relay->wake, relay->front, relay->news[0], relay->news[1]};
    shutdown(relay->front, SHUT_RDWR);
    pthread_join(relay->thread, NULL);
    for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++)
        close(files[i]);
    cleanup_close_descriptor(&relay->front_news);
    rings_deinit(&relay->rings);
    free(relay);
}

// With the size that the guest knows, so the destination finds that the disk has grown, and says
// so.
struct json_object *relay_tell(struct relay *relay)
{
    pthread_mutex_lock(&relay->lock);
    struct json_object *facts = MEMBERS(NUMBER("features", relay->features));
    struct json_object *config = json_add_array(facts, "config");
    for (size_t i = 0; i < CONFIG_BYTES; i++)
        json_object_array_add(config, json_object_new_int(i < sizeof(relay->told_capacity)
                                                              ? relay->told_capacity[i]
                                                              : relay->config[i]));
    pthread_mutex_unlock(&relay->lock);
    return facts;
}

bool relay_leave(struct relay *relay)
{
    pthread_mutex_lock(&relay->lock);
    bool is_drained = relay->back >= 0 && relay->unanswered == 0;
    relay->is_away = true;
    relay->has_left = relay->back >= 0 && shutdown(relay->back, SHUT_RDWR) == 0;
    pthread_mutex_unlock(&relay->lock);
    return is_drained;
}

void relay_stay(struct relay *relay)
{
    pthread_mutex_lock(&relay->lock);
    relay->is_away = false;
    pthread_mutex_unlock(&relay->lock);
    eventfd_write(relay->wake, 1);
}
