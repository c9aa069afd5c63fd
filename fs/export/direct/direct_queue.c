// SPDX-License-Identifier: Apache-2.0
#include "fs/export/direct/direct_queue.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/block/block_device.h"
#include "base/check.h"
#include "base/error.h"
#include "base/memory.h"
#include "fs/export/blockdev/blockdev_queue.h"
#include "fs/export/blockdev/blockdev_transport.h"
#include "fs/export/direct/direct_abi.h"
#include "fs/lanes/pass_routes.h"
#include "fs/lanes/receipt_table.h"
#include "fs/volume/gate.h"

static_assert((int)DIRECT_TAGS == (int)BLOCKDEV_QUEUE_DEPTH, "a slot for each tag");
static_assert((int)DIRECT_BATCH_MAX == (int)ROUTE_BATCH_MAX, "one command for a batch");
static_assert((int)DIRECT_BOUNDS == (int)HISTOGRAM_BOUNDS, "the kernel fills our histograms");
static_assert((int)DIRECT_LUNS_MAX >= (int)LUN_COUNT_MAX, "routes reach all LUNs");
static_assert((int)DIRECT_OFFERS_MAX == (int)ROUTE_OFFERS_MAX &&
                  (int)DIRECT_WINDOW_BLOCKS == (int)OFFER_WINDOW_BLOCKS &&
                  (int)DIRECT_BLOCK_BYTES == (int)BLOCK_BYTES,
              "the kernel takes our windows");
static_assert(sizeof(struct direct_notes) == sizeof(struct receipt_ring) &&
                  offsetof(struct direct_notes, each) == offsetof(struct receipt_ring, all) &&
                  (int)DIRECT_NOTES_DUE == (int)RECEIPT_NOTES_DUE,
              "the kernel fills our ring");

// How old the counters and the file's times can be. An idle disk has no timer.
enum { COLLECT_NS = 500 * 1000 * 1000, SECTOR = BLOCKDEV_SECTOR_BYTES };
// Less is copied, which takes fewer calls.
enum { SEND_BYTES_MIN = 32 << 10 };
// Planned for a gap between routes. The kernel stops at the first one that it has.
enum { GAP_ROUTES = 4 };

struct direct_queue {
    struct blockdev_queue common; // first
    struct route_table table;
    struct export_source news, collector;
    struct pass_routes *routes;
    int session;
    int start_result;
    bool is_active; // the kernel has counts that are not collected
    pid_t writer;
    bool was_unmapped[DIRECT_TAGS];  // a write for which the grant had no extent of its own
    struct export_transfer *refused; // sends that did not start, linked by their iocb's `data`
};

#define QUEUE_OF(pointer, member)                                                                  \
    ((struct direct_queue *)(void *)((char *)(pointer)-offsetof(struct direct_queue, member)))

// --- routes --------------------------------------------------------------------------------------

static void add_routes(struct route_table *table, const struct route *routes, size_t count)
{
    struct direct_routes batch = {.count = (uint32_t)count};
    for (size_t i = 0; i < count; i++)
        batch.each[i] = (struct direct_route){
            .sector = routes[i].offset / SECTOR,
            .sectors = routes[i].length / SECTOR,
            .lun_sector = routes[i].lun_offset / SECTOR,
            .descriptor = routes[i].descriptor,
            .is_writable = routes[i].is_writable && routes[i].is_pending ? DIRECT_WRITABLE_UNFORCED
                                                                         : routes[i].is_writable};
    ioctl(QUEUE_OF(table, table)->session, DIRECT_ROUTE, &batch); // if it fails, we serve them
}

// A route that stays would be wrong, so a failure ends the worker, and with it all routes.
static void forget_routes(struct route_table *table, uint64_t offset, uint64_t length)
{
    const struct direct_range range = {offset / SECTOR, length / SECTOR};
    CHECK(ioctl(QUEUE_OF(table, table)->session, DIRECT_FORGET, &range) == 0);
}

// The file may be writable on this node although the device is not.
static void add_hole(struct route_table *table, const struct route *hole)
{
    const struct direct_queue *queue = QUEUE_OF(table, table);
    const struct export_disk *disk = queue->common.requests->disk;
    const struct direct_route route = {.sector = hole->offset / SECTOR,
                                       .sectors = hole->length / SECTOR,
                                       .is_writable = hole->is_writable &&
                                                      !disk->block.is_read_only &&
                                                      !atomic_load(&disk->is_standby)};
    ioctl(queue->session, DIRECT_ADD_HOLE, &route);
}

static void forget_holes(struct route_table *table)
{
    CHECK(ioctl(QUEUE_OF(table, table)->session, DIRECT_FORGET_HOLES) == 0);
}

static void add_offers(struct route_table *table, struct receipt_ring *ring,
                       const struct route_offer *offers, size_t count)
{
    struct direct_offers batch = {.notes_address = (uintptr_t)ring, .count = (uint32_t)count};
    for (size_t i = 0; i < count; i++) {
        const struct offer_window *window = &offers[i].window;
        batch.each[i] =
            (struct direct_offer){.window = window->index,
                                  .lun_sector = (uint64_t)(offers[i].lun_offset / SECTOR),
                                  .place = window->index * OFFER_WINDOW_BLOCKS + window->distance,
                                  .descriptor = offers[i].descriptor};
        memcpy(batch.each[i].blocks, window->offered, sizeof(window->offered));
    }
    ioctl(QUEUE_OF(table, table)->session, DIRECT_OFFER, &batch); // if it fails, we serve them
}

static bool withdraw_offers(struct route_table *table, uint64_t offset, uint64_t length)
{
    const struct direct_range range = {offset / SECTOR, length / SECTOR};
    int result = ioctl(QUEUE_OF(table, table)->session, DIRECT_WITHDRAW, &range);
    CHECK(result >= 0);
    return result > 0;
}

static void withdraw_all_offers(struct route_table *table)
{
    CHECK(ioctl(QUEUE_OF(table, table)->session, DIRECT_WITHDRAW_ALL) == 0);
}

static void recall_routes(struct route_table *table)
{
    CHECK(ioctl(QUEUE_OF(table, table)->session, DIRECT_RECALL) == 0);
}

static bool set_barrier(struct route_table *table)
{
    return ioctl(QUEUE_OF(table, table)->session, DIRECT_BARRIER) == 0;
}

// --- counting ------------------------------------------------------------------------------------

static void fill_meter(struct io_kind_meter *meter, const struct direct_count *count)
{
    counter_add(&meter->bytes, count->bytes);
    counter_add(&meter->latency.sum_ns, count->sum_ns);
    for (unsigned i = 0; i < HISTOGRAM_BUCKETS; i++)
        counter_add(&meter->latency.buckets[i], count->buckets[i]);
}

static void note_count(struct direct_queue *queue, bool is_write, const struct direct_count *count,
                       struct io_kind_meter *meter)
{
    struct lane_counters *counters = &queue->common.requests->counters;
    fill_meter(meter, count);
    uint64_t transfers = histogram_count(&meter->latency);
    counter_add(is_write ? &counters->writes : &counters->reads, transfers);
    counter_add(is_write ? &counters->written_bytes : &counters->read_bytes, count->bytes);
    pass_routes_note(queue->routes, is_write, transfers,
                     environment_event_wall_ns_at(count->last_ns));
}

// Each flush has gone to every LUN that has routes.
static void collect(struct direct_queue *queue)
{
    struct export_queue *requests = queue->common.requests;
    struct direct_counts counts = {.index = 0};
    struct direct_other_counts others = {0};
    struct io_meter of_disk = {0};
    bool has_lun = ioctl(queue->session, DIRECT_COLLECT, &counts) == 0;
    queue->is_active = false;
    CHECK(ioctl(queue->session, DIRECT_COLLECT_OTHERS, &others) == 0);
    note_count(queue, false, &others.hole_reads, &of_disk.of[IO_READ]);
    fill_meter(&of_disk.of[IO_FLUSH], &others.flushes);
    counter_add(&queue->routes->flushes, histogram_count(&of_disk.of[IO_FLUSH].latency));
    io_meter_merge(&requests->io_meter, &of_disk);
    while (has_lun) {
        struct io_meter meter = {0};
        note_count(queue, false, &counts.of[DIRECT_READ], &meter.of[IO_READ]);
        note_count(queue, true, &counts.of[DIRECT_WRITE], &meter.of[IO_WRITE]);
        io_meter_merge(&requests->io_meter, &meter);
        fill_meter(&meter.of[IO_FLUSH], &others.flushes);
        if (lun_meter_is_on(requests->lun_meter))
            lun_meter_merge(requests->lun_meter, counts.descriptor, &meter);
        counts.index++;
        has_lun = ioctl(queue->session, DIRECT_COLLECT, &counts) == 0;
    }
}

static enum export_turn serve_collector(struct export_source *source)
{
    collect(QUEUE_OF(source, collector));
    return EXPORT_IDLE;
}

// --- transfers without a copy --------------------------------------------------------------------

static void submit(struct export_request *request, struct export_transfer *transfer)
{
    const struct blockdev_slot *slot = blockdev_slot_of(request);
    struct direct_queue *queue = QUEUE_OF(slot->queue, common);
    const struct iocb *iocb = &transfer->iocb;
    if (slot->buffer != NULL) {
        export_lane_submit(request->queue->lane, transfer);
        return;
    }
    const struct direct_send send = {
        .cookie = (uintptr_t)transfer,
        .lun_sector = (uint64_t)iocb->u.c.offset / SECTOR,
        .tag = blockdev_slot_tag(slot),
        .first_sector =
            (uint32_t)(((char *)iocb->u.c.buf - (char *)slot->vector.iov_base) / SECTOR),
        .sectors = (uint32_t)(iocb->u.c.nbytes / SECTOR),
        .descriptor = iocb->aio_fildes};
    if (ioctl(queue->session, DIRECT_SEND, &send) == 0)
        return;
    transfer->iocb.data = queue->refused;
    queue->refused = transfer;
    export_lane_activate(request->queue->lane, &queue->news);
}

// With a buffer, errors take their usual way.
static bool retry(struct export_request *request, int error)
{
    (void)error;
    if (blockdev_slot_of(request)->buffer != NULL)
        return false;
    blockdev_queue_repeat(request);
    return true;
}

static void end_refused(struct direct_queue *queue)
{
    for (struct export_transfer *transfer; (transfer = queue->refused) != NULL;) {
        queue->refused = transfer->iocb.data;
        transfer->complete(transfer, -EINVAL);
    }
}

// False: there may be more.
static bool reap(struct direct_queue *queue)
{
    struct direct_results results;
    CHECK(ioctl(queue->session, DIRECT_REAP, &results) == 0);
    for (uint32_t i = 0; i < results.count; i++) {
        // NOLINTNEXTLINE(performance-no-int-to-ptr): the kernel returns our own cookie
        struct export_transfer *transfer = (void *)(uintptr_t)results.each[i].cookie;
        long error = results.each[i].error;
        transfer->complete(transfer, error != 0 ? error : (long)transfer->iocb.u.c.nbytes);
    }
    return results.count < DIRECT_BATCH_MAX;
}

// --- requests ------------------------------------------------------------------------------------

static void receive(struct direct_queue *queue, const struct direct_request *request)
{
    static const enum virtio_block_kind kinds[] = {
        [DIRECT_READ] = VIRTIO_BLOCK_READ,   [DIRECT_WRITE] = VIRTIO_BLOCK_WRITE,
        [DIRECT_FLUSH] = VIRTIO_BLOCK_FLUSH, [DIRECT_DISCARD] = VIRTIO_BLOCK_DISCARD,
        [DIRECT_ZERO] = VIRTIO_BLOCK_ZERO,
    };
    const struct export_disk *disk = queue->common.requests->disk;
    const struct virtio_block_request block = {
        .kind =
            request->operation <= DIRECT_ZERO ? kinds[request->operation] : VIRTIO_BLOCK_ANSWERED,
        .offset = request->sector * SECTOR,
        .length = (uint64_t)request->sectors * SECTOR,
        .may_unmap = (request->flags & DIRECT_NO_UNMAP) == 0,
    };
    const struct blockdev_queue *common = &queue->common;
    bool is_read = block.kind == VIRTIO_BLOCK_READ, is_write = block.kind == VIRTIO_BLOCK_WRITE;
    bool has_no_route = (request->flags & DIRECT_NO_ROUTE) != 0;
    bool unmaps =
        block.kind == VIRTIO_BLOCK_DISCARD || (block.kind == VIRTIO_BLOCK_ZERO && block.may_unmap);
    struct blockdev_origin origin = {.sender = (request->flags & DIRECT_CACHED) != 0
                                                   ? EXPORT_SENDER_CACHE
                                                   : EXPORT_SENDER_PROGRAM,
                                     .is_other_writer = (request->flags & DIRECT_OTHER_WRITER) != 0,
                                     .is_unlocked = (request->flags & DIRECT_UNLOCKED) != 0,
                                     .has_pages = block.length >= SEND_BYTES_MIN};
    // In standby the hand-over must see every request that is not admitted in advance (rule 63).
    bool may_route = !common->is_failing &&
                     (common->is_open || blockdev_queue_admits(common, block.kind, &origin));
    origin.routes = may_route && (unmaps || (is_read && has_no_route)) ? queue->routes : NULL;
    CHECK(request->tag < BLOCKDEV_QUEUE_DEPTH);
    bool is_unmapped =
        has_no_route && may_route &&
        !pass_routes_add(queue->routes, disk->pass, block.offset, is_write,
                         common->is_open && !disk->block.is_read_only,
                         (request->flags & DIRECT_ROUTE_FOLLOWS) != 0 ? GAP_ROUTES
                                                                      : ROUTE_BATCH_MAX);
    queue->was_unmapped[request->tag] = is_write && is_unmapped;
    if ((is_read || is_write) && !queue->is_active)
        counter_add(&queue->routes->missed_count, 1);
    blockdev_queue_receive(&queue->common.slots[request->tag], &block, &origin);
}

static enum export_turn serve_news(struct export_source *source)
{
    struct direct_queue *queue = QUEUE_OF(source, news);
    struct export_lane *lane = queue->common.requests->lane;
    struct direct_news news;
    CHECK(ioctl(queue->session, DIRECT_FETCH, &news) == 0);
    end_refused(queue);
    bool is_reaped = (news.events & DIRECT_SENT) == 0 || reap(queue);
    if ((news.events & DIRECT_ACTIVE) != 0) {
        queue->is_active = true;
        atomic_store(&queue->routes->missed_count, 0);
    }
    if ((news.events & DIRECT_PASSED) != 0)
        pass_routes_passed(queue->routes);
    if ((news.events & DIRECT_DRAINED) != 0) {
        collect(queue);
        CHECK(ioctl(queue->session, DIRECT_RELEASE) == 0);
        pass_routes_drained(queue->routes);
    } else if ((news.events & DIRECT_ACTIVE) != 0) {
        export_lane_rest(lane, &queue->collector, export_lane_now_ns(lane) + COLLECT_NS);
    }
    for (uint32_t i = 0; i < news.count; i++)
        receive(queue, &news.requests[i]);
    return news.count == DIRECT_BATCH_MAX || !is_reaped ? EXPORT_AGAIN : EXPORT_IDLE;
}

static int copy_data(const struct blockdev_slot *slot)
{
    const struct direct_answer copy = {.address = (uintptr_t)slot->buffer,
                                       .tag = blockdev_slot_tag(slot)};
    return ioctl(QUEUE_OF(slot->queue, common)->session, DIRECT_COPY, &copy) == 0 ? 0 : -EIO;
}

// Further writes are likely to follow: into the copy that this one has made, or beside a first
// write.
static void prepare_for_neighbours(const struct direct_queue *queue,
                                   const struct blockdev_slot *slot)
{
    struct pass *pass = queue->common.requests->disk->pass;
    if (!pass_routes_add(queue->routes, pass, slot->block.offset, true, true, 1) &&
        slot->origin.sender == EXPORT_SENDER_PROGRAM)
        pass_routes_add_offers(queue->routes, pass, slot->block.offset);
}

static void answer(struct blockdev_slot *slot, int error)
{
    const struct direct_queue *queue = QUEUE_OF(slot->queue, common);
    if (error == 0 && queue->was_unmapped[blockdev_slot_tag(slot)] && queue->common.is_open &&
        !queue->common.is_failing)
        prepare_for_neighbours(queue, slot);
    const struct direct_answer result = {.tag = blockdev_slot_tag(slot), .error = error};
    CHECK(ioctl(queue->session, DIRECT_ANSWER, &result) == 0);
}

static bool configure(int session, pid_t writer)
{
    const struct direct_settings settings = {.sends_flushes = 1, .writer_pid = writer};
    return ioctl(session, DIRECT_CONFIGURE, &settings) == 0;
}

static void expect_writer(struct blockdev_queue *common, pid_t writer)
{
    struct direct_queue *queue = QUEUE_OF(common, common);
    if (queue->writer == writer)
        return;
    queue->writer = writer;
    configure(queue->session, writer);
}

// A module that lacks this marks no read as unlocked, so it gets no routes for those.
static bool set_reader_checks(int session, uint32_t is_on)
{
    return ioctl(session, DIRECT_CHECK_READERS, &is_on) == 0;
}

static void check_readers(struct blockdev_queue *common, bool is_on)
{
    const struct direct_queue *queue = QUEUE_OF(common, common);
    CHECK(set_reader_checks(queue->session, is_on) || errno == ENOTTY);
}

// --- life ----------------------------------------------------------------------------------------

// The thread may sleep after the sources' turns, so the drain is looked for here too.
static bool quiesce(struct blockdev_queue *common)
{
    struct direct_queue *queue = QUEUE_OF(common, common);
    if (pass_routes_recall(queue->routes))
        return true;
    if (serve_news(&queue->news) == EXPORT_AGAIN)
        export_lane_activate(common->requests->lane, &queue->news);
    return pass_routes_recall(queue->routes);
}

static void stop(struct blockdev_queue *common)
{
    struct direct_queue *queue = QUEUE_OF(common, common);
    struct export_lane *lane = common->requests->lane;
    export_lane_unwatch(lane, queue->session);
    export_lane_forget(lane, &queue->news);
    export_lane_forget(lane, &queue->collector);
    close(queue->session);
    free(queue);
}

// The kernel reads the gate itself, so it stops at the same moment as the I/O threads.
static int attach(const struct blockdev_queue_config *config)
{
    static_assert(GATE_RUNNING == 0 && __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__,
                  "the first byte of the gate's state tells");
    const struct gate *gate = config->requests->disk->volume->gate;
    struct direct_attachment attachment = {
        .number = config->number,
        .now_ns = environment_event_now_ns(),
        .lease_address = (uintptr_t)&gate->lease_until_ns,
        .closed_addresses = {(uintptr_t)&gate->state, (uintptr_t)&gate->is_barred,
                             (uintptr_t)&gate->is_held},
    };
    for (unsigned i = 0; i < DIRECT_BOUNDS; i++)
        attachment.bounds_ns[i] = histogram_bounds_ns[i];
    int session = open(DIRECT_CONTROL_PATH, O_RDWR | O_CLOEXEC);
    if (session >= 0 && ioctl(session, DIRECT_ATTACH, &attachment) == 0 &&
        configure(session, DIRECT_SAME_WRITER))
        return session;
    int error = errno == ENOTTY ? -ERROR_OLD_RELEASE : -errno;
    if (session >= 0)
        close(session);
    return error;
}

static bool start_step(void *argument)
{
    struct direct_queue *queue = argument;
    queue->start_result =
        export_lane_watch(queue->common.requests->lane, queue->session, &queue->news);
    return true;
}

int direct_queue_start(const struct blockdev_queue_config *config, struct blockdev_queue **out)
{
    static const struct blockdev_transport transport = {.submit = submit,
                                                        .retry = retry,
                                                        .transfer_bytes_max = UINT64_MAX,
                                                        .copy = copy_data,
                                                        .answer = answer,
                                                        .expect_writer = expect_writer,
                                                        .check_readers = check_readers,
                                                        .quiesce = quiesce,
                                                        .stop = stop};
    int session = attach(config);
    if (session < 0)
        return session;
    struct direct_queue *queue = memory_new(sizeof(*queue));
    queue->table = (struct route_table){add_routes,          forget_routes, add_hole,
                                        forget_holes,        add_offers,    withdraw_offers,
                                        withdraw_all_offers, recall_routes, set_barrier};
    queue->news.serve = serve_news;
    queue->collector.serve = serve_collector;
    queue->routes = config->routes;
    queue->routes->table = &queue->table;
    atomic_store(&queue->routes->needs_ownership, !set_reader_checks(session, false));
    queue->session = session;
    queue->writer = DIRECT_SAME_WRITER;
    blockdev_queue_init(&queue->common, &transport, config->requests, config->attention);
    export_lane_call(config->requests->lane, start_step, queue);
    int result = queue->start_result;
    if (result == 0)
        *out = &queue->common;
    else
        blockdev_queue_stop(&queue->common);
    return result;
}
