// SPDX-License-Identifier: Apache-2.0
// A request's way, from the moment that it was taken from the ring to its answer.
#include <errno.h>
#include <linux/virtio_blk.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/block/block_device.h"
#include "base/block/lun_map.h"
#include "base/crc32c.h"
#include "base/histogram.h"
#include "fs/data/data_io.h"
#include "fs/export/queue/export_queue_private.h"
#include "fs/lanes/io_buffers.h"
#include "fs/lanes/pass.h"
#include "fs/volume/gate.h"
#include "vhd/map.h"

// A shorter write is copied, which is cheaper than an errand.
enum { ERRAND_BYTES_MIN = 64 << 10 };

// A part of a request that lies in one extent.
struct piece {
    struct export_transfer transfer; // first
    struct export_request *request;
    uint64_t volume_offset;
    size_t length;
};

struct export_pieces {
    struct piece piece[EXPORT_PIECES_MAX];
    struct iovec vectors[VIRTIO_VECTORS_MAX + EXPORT_PIECES_MAX];
};

struct run {
    uint64_t volume_offset, length;
    uint64_t lun_offset;
    int descriptor; // of the LUN
};

static struct export_request *request_of(struct export_transfer *transfer)
{
    return (struct export_request *)((char *)transfer - offsetof(struct export_request, transfer));
}

// --- the end of a request ------------------------------------------------------------------------

void export_queue_break(struct export_queue *queue, const char *why)
{
    if (queue->ring.problem == NULL)
        queue->ring.problem = why;
    queue->disk->broken(queue->disk, queue->ring.problem);
}

static void mark_written(struct export_queue *queue, const struct export_request *request)
{
    if (queue->memory->log == NULL)
        return;
    if (request->block.kind == VIRTIO_BLOCK_READ || request->block.kind == VIRTIO_BLOCK_ANSWERED) {
        for (unsigned i = 0; i < request->block.vector_count; i++)
            guest_memory_mark(queue->memory, request->block.vectors[i].iov_base,
                              request->block.vectors[i].iov_len);
    }
    guest_memory_mark(queue->memory, request->block.status, 1);
}

void export_request_put_back(struct export_request *request)
{
    struct export_queue *queue = request->queue;
    lane_wait_end(request->wait);
    export_space_leave(request);
    request->next_unused = queue->unused;
    queue->unused = request;
    queue->in_flight--;
}

static void forward(struct export_request *request);

// A change that is done becomes a flush, whose result is its answer.
static bool flush_instead(struct export_request *request, uint8_t status)
{
    const struct export_queue *queue = request->queue;
    enum virtio_block_kind kind = request->block.kind;
    if (!queue->writes_through || status != VIRTIO_BLK_S_OK || queue->ring.problem != NULL ||
        (kind != VIRTIO_BLOCK_WRITE && kind != VIRTIO_BLOCK_ZERO && kind != VIRTIO_BLOCK_DISCARD))
        return false;
    export_space_leave(request);
    request->block.kind = VIRTIO_BLOCK_FLUSH;
    forward(request);
    return true;
}

// Both ends are the times of the lane's turns, so counting reads no clock.
static uint64_t age_ns(const struct export_request *request)
{
    return export_lane_now_ns(request->queue->lane) - lane_wait_began_ns(request->wait);
}

static void meter_answer(const struct export_request *request, uint8_t status)
{
    static const enum io_kind kinds[] = {[VIRTIO_BLOCK_READ] = IO_READ,
                                         [VIRTIO_BLOCK_WRITE] = IO_WRITE,
                                         [VIRTIO_BLOCK_FLUSH] = IO_FLUSH};
    if (IO_METERS && request->asked < sizeof(kinds) / sizeof(kinds[0]))
        io_meter_record(&request->queue->io_meter, kinds[request->asked],
                        request->asked == VIRTIO_BLOCK_FLUSH ? 0 : request->block.length,
                        age_ns(request), status != VIRTIO_BLK_S_OK);
}

// A node that may not touch the LUN any more answers nothing: others may have taken the disk over
// by now, and whoever runs the guest decides what becomes of it (rule 36).
void export_request_answer(struct export_request *request, uint8_t status, uint32_t written)
{
    struct export_queue *queue = request->queue;
    if (flush_instead(request, status))
        return;
    meter_answer(request, status);
    export_request_put_back(request);
    if (queue->front != NULL) {
        int error = export_space_is_missing(request->result) ? -ENOSPC : -EIO;
        queue->front->answer(request, status == VIRTIO_BLK_S_OK ? 0 : error);
        return;
    }
    if (status == VIRTIO_BLK_S_IOERR && gate_has_ended(queue->disk->volume->gate))
        export_queue_break(queue, "this node has lost access to the volume");
    if (queue->ring.problem != NULL)
        return;
    *request->block.status = status;
    mark_written(queue, request);
    virtio_ring_give(&queue->ring, request->chain.head, written + 1);
    export_lane_unsettle(queue->lane, &queue->source);
}

static void count_done(struct export_queue *queue, const struct virtio_block_request *block)
{
    bool is_read = block->kind == VIRTIO_BLOCK_READ;
    counter_add(is_read ? &queue->counters.reads : &queue->counters.writes, 1);
    counter_add(is_read ? &queue->counters.read_bytes : &queue->counters.written_bytes,
                block->length);
}

// --- through the core ----------------------------------------------------------------------------

static void copy(const struct export_request *request, bool to_guest)
{
    uint64_t skipped = request->done;
    uint8_t *buffer = request->buffer;
    size_t left = to_guest ? (size_t)request->result : request->step_bytes;
    if (request->is_borrowed)
        return;
    for (unsigned i = 0; i < request->block.vector_count && left > 0; i++) {
        const struct iovec *vector = &request->block.vectors[i];
        if (skipped >= vector->iov_len) {
            skipped -= vector->iov_len;
            continue;
        }
        uint8_t *guest = (uint8_t *)vector->iov_base + skipped;
        size_t part = vector->iov_len - skipped < left ? vector->iov_len - skipped : left;
        memcpy(to_guest ? guest : buffer, to_guest ? buffer : guest, part);
        buffer += part;
        left -= part;
        skipped = 0;
    }
}

static bool has_data(const struct export_request *request)
{
    return request->block.kind == VIRTIO_BLOCK_READ || request->block.kind == VIRTIO_BLOCK_WRITE;
}

uint64_t export_request_data_bytes(const struct export_request *request)
{
    return has_data(request) ? request->block.length : 0;
}

// Before the vectors are read or written by this process.
static int load(struct export_request *request)
{
    return request->queue->front != NULL ? request->queue->front->load(request) : 0;
}

// Fills `request->buffer` for the step, unless it `is_unfilled`. What a front has loaded is a
// private copy already, and serves as that buffer. False: there is no memory.
static bool take_buffer(struct export_request *request)
{
    if (!request->is_unfilled && load(request) != 0)
        return false;
    request->is_borrowed = request->queue->front != NULL && !request->is_unfilled &&
                           request->step_bytes == request->block.length;
    request->buffer = request->is_borrowed
                          ? request->block.vectors->iov_base
                          : io_buffers_take(request->disk->buffers, request->step_bytes);
    if (request->buffer != NULL && request->block.kind == VIRTIO_BLOCK_WRITE &&
        !request->is_unfilled)
        copy(request, false);
    return request->buffer != NULL;
}

static void give_buffer(const struct export_request *request)
{
    if (request->buffer != NULL && !request->is_borrowed)
        io_buffers_give(request->disk->buffers, request->buffer, request->step_bytes);
}

static void forward_step(struct export_request *request)
{
    struct export_disk *disk = request->queue->disk;
    uint64_t left = request->block.length - request->done;
    request->buffer = NULL;
    request->is_unfilled = request->block.kind == VIRTIO_BLOCK_WRITE && left >= ERRAND_BYTES_MIN &&
                           atomic_load_explicit(&disk->takes_errands, memory_order_relaxed);
    if (has_data(request)) {
        request->step_bytes = left < LANE_TRANSFER_BYTES_MAX ? left : LANE_TRANSFER_BYTES_MAX;
        if (!take_buffer(request)) {
            export_request_answer(request, VIRTIO_BLK_S_IOERR, 0);
            return;
        }
    }
    lane_wait_set_cause(request->wait,
                        request->is_waiting ? REQUEST_FOR_SPACE : REQUEST_IN_OPERATION);
    request->queue->forwarded_count++;
    export_lane_note_forwarded(request->queue->lane);
    disk->forward(request);
}

void export_request_again(struct export_request *request)
{
    forward_step(request);
}

static void forward(struct export_request *request)
{
    counter_add(&request->queue->counters.forwarded, 1);
    request->done = 0;
    forward_step(request);
}

static void note_returned(struct export_queue *queue)
{
    queue->forwarded_count--;
    export_lane_note_returned(queue->lane);
    if (queue->is_held_back)
        export_lane_activate(queue->lane, &queue->source);
    queue->is_held_back = false;
}

// The step's result is there.
static void on_returned(struct export_post *post)
{
    struct export_request *request =
        (struct export_request *)((char *)post - offsetof(struct export_request, to_lane));
    note_returned(request->queue);
    if (request->block.kind == VIRTIO_BLOCK_READ && request->result > 0)
        copy(request, true);
    give_buffer(request);
    if (request->result > 0)
        request->done += (uint64_t)request->result;
    if (request->result == -ENOTCONN)
        export_queue_break(request->queue, "the export is being stopped");
    if (has_data(request) && request->result > 0 && request->done < request->block.length) {
        forward_step(request);
        return;
    }
    if (export_space_is_missing(request->result) && export_space_wait(request))
        return;
    bool is_good =
        request->result >= 0 && (!has_data(request) || request->done == request->block.length);
    bool is_read = request->block.kind == VIRTIO_BLOCK_READ;
    export_request_answer(request, is_good ? VIRTIO_BLK_S_OK : VIRTIO_BLK_S_IOERR,
                          is_read ? (uint32_t)request->done : 0);
}

void export_request_return(struct export_request *request)
{
    request->to_lane.function = on_returned;
    export_lane_post(request->queue->lane, &request->to_lane);
}

// --- straight to the LUN -------------------------------------------------------------------------

// Only here is the latency the LUN's: the slow path also waits for locks and commits.
static void note_latency(const struct export_request *request)
{
    struct export_queue *queue = request->queue;
    if (!share_pace_is_on(&queue->disk->pace))
        return;
    uint64_t began_ns = atomic_load_explicit(&request->wait->since_ns, memory_order_relaxed);
    share_pace_complete(&queue->disk->pace, &queue->meter, request->block.length,
                        export_lane_now_ns(queue->lane) - began_ns);
}

// The last transfer of the request has completed.
static void transferred(struct export_request *request)
{
    struct export_disk *disk = request->queue->disk;
    bool is_read = request->block.kind == VIRTIO_BLOCK_READ;
    int error = request->error;
    free(request->pieces);
    request->pieces = NULL;
    if (error == 0 && is_read)
        lane_note_read(disk->pass);
    else if (!is_read)
        lane_note_write(disk->pass);
    pass_leave(disk->pass);
    if (error != 0 && request->queue->front != NULL && request->queue->front->retry(request, error))
        return;
    // A device that wants buffers aligned in another way, or that will have space later.
    if (error == -EINVAL || (disk->space.is_of_lun && export_space_is_missing(error))) {
        forward(request);
        return;
    }
    if (lane_must_repeat(disk->volume, !is_read, error)) {
        forward(request);
        return;
    }
    // The core writes it again, which is the rare way to wait until it may be answered.
    if (error == 0 && !is_read && disk->is_settled != NULL && !disk->is_settled(disk)) {
        forward(request);
        return;
    }
    if (error != 0) {
        counter_add(&request->queue->counters.errors, 1);
        disk->volume->failed(disk->volume->context, error);
    } else {
        count_done(request->queue, &request->block);
        note_latency(request);
    }
    export_request_answer(request, error == 0 ? VIRTIO_BLK_S_OK : VIRTIO_BLK_S_IOERR,
                          is_read && error == 0 ? (uint32_t)request->block.length : 0);
}

static void end_errand(struct export_request *request, int result)
{
    struct export_errand *errand = request->errand;
    request->errand = NULL;
    errand->result = result;
    errand->done(errand);
}

static void transferred_for_core(struct export_request *request)
{
    free(request->pieces);
    request->pieces = NULL;
    pass_leave(request->disk->pass);
    end_errand(request, request->error);
}

static void note_result(struct export_request *request, long result, size_t length)
{
    if (result != (long)length && request->error == 0)
        request->error = result < 0 ? (int)result : -EIO;
    if (--request->transfer_count > 0)
        return;
    if (request->errand != NULL)
        transferred_for_core(request);
    else
        transferred(request);
}

static void note_written(const struct export_request *request, uint64_t offset, size_t length)
{
    if (request->block.kind != VIRTIO_BLOCK_READ)
        lane_note_written(request->queue->disk->volume->writes, offset, length);
}

static void meter_transfer(const struct export_request *request,
                           const struct export_transfer *transfer, size_t length, long result)
{
    struct lun_meter *meter = request->queue->lun_meter;
    if (lun_meter_is_on(meter))
        lun_meter_record(meter, transfer->iocb.aio_fildes,
                         request->block.kind == VIRTIO_BLOCK_READ ? IO_READ : IO_WRITE, length,
                         age_ns(request), result);
}

static void on_transfer(struct export_transfer *transfer, long result)
{
    struct export_request *request = request_of(transfer);
    meter_transfer(request, transfer, request->block.length, result);
    note_written(request, request->volume_offset, request->block.length);
    note_result(request, result, request->block.length);
}

static void on_piece(struct export_transfer *transfer, long result)
{
    struct piece *piece = (struct piece *)transfer;
    meter_transfer(piece->request, transfer, piece->length, result);
    note_written(piece->request, piece->volume_offset, piece->length);
    note_result(piece->request, result, piece->length);
}

static void prepare(struct iocb *iocb, const struct export_request *request, struct iovec *vectors,
                    unsigned vector_count, const struct run *run)
{
    int descriptor = run->descriptor;
    long long offset = (long long)run->lun_offset;
    bool is_read = request->block.kind == VIRTIO_BLOCK_READ;
    if (vector_count == 1 && is_read)
        io_prep_pread(iocb, descriptor, vectors->iov_base, vectors->iov_len, offset);
    else if (vector_count == 1)
        io_prep_pwrite(iocb, descriptor, vectors->iov_base, vectors->iov_len, offset);
    else if (is_read)
        io_prep_preadv(iocb, descriptor, vectors, (int)vector_count, offset);
    else
        io_prep_pwritev(iocb, descriptor, vectors, (int)vector_count, offset);
}

static void start_transfer(struct export_request *request, struct export_transfer *transfer)
{
    if (request->queue->front != NULL)
        request->queue->front->submit(request, transfer);
    else
        export_lane_submit(request->queue->lane, transfer);
}

// Cuts the request's vectors at the ends of extents, and of LUNs. The runs begin after `skipped`
// bytes.
static void submit_pieces(struct export_request *request, const struct run *runs, unsigned count,
                          size_t skipped)
{
    const struct iovec *from = request->block.vectors;
    struct iovec *to = request->pieces->vectors;
    for (; skipped >= from->iov_len; from++)
        skipped -= from->iov_len;
    for (unsigned i = 0; i < count; i++) {
        struct piece *piece = &request->pieces->piece[i];
        struct iovec *first = to;
        for (uint64_t left = runs[i].length; left > 0; to++) {
            size_t part = from->iov_len - skipped < left ? from->iov_len - skipped : left;
            *to = (struct iovec){(uint8_t *)from->iov_base + skipped, part};
            left -= part;
            skipped += part;
            if (skipped == from->iov_len) {
                from++;
                skipped = 0;
            }
        }
        piece->request = request;
        piece->volume_offset = runs[i].volume_offset;
        piece->length = runs[i].length;
        piece->transfer.complete = on_piece;
        prepare(&piece->transfer.iocb, request, first, (unsigned)(to - first), &runs[i]);
        start_transfer(request, &piece->transfer);
    }
}

static void submit_whole(struct export_request *request, const struct run *run)
{
    request->volume_offset = run->volume_offset;
    request->transfer.complete = on_transfer;
    prepare(&request->transfer.iocb, request, request->block.vectors, request->block.vector_count,
            run);
    start_transfer(request, &request->transfer);
}

// Where the file has what the disk has at `*offset`, and how much of `*length` from there on.
// False: only an image's library knows, or it has to hear of the first write.
static bool find_in_file(const struct export_disk *disk, bool is_write, uint64_t *offset,
                         uint64_t *length)
{
    if (disk->map == NULL)
        return true;
    if (is_write && !atomic_load_explicit(&disk->may_write_mapped, memory_order_acquire))
        return false;
    struct vhd_extent extent = vhd_map_lookup(disk->map, *offset, *length);
    *offset = extent.file_offset;
    *length = extent.length;
    return extent.source == VHD_SOURCE_FILE && (!is_write || extent.can_write);
}

// Where the request's bytes lie, extent by extent, and on which LUN; 0: some of them are the
// core's.
static unsigned translate(const struct export_request *request, struct run runs[EXPORT_PIECES_MAX])
{
    uint64_t offset = request->block.offset, end = offset + request->block.length;
    const struct export_disk *disk = request->queue->disk;
    const struct export_front *front = request->queue->front;
    uint64_t sector_mask = disk->volume->sector_bytes - 1;
    bool is_write = request->block.kind != VIRTIO_BLOCK_READ;
    unsigned run_count = 0;
    while (offset < end) {
        struct run *run = &runs[run_count];
        uint64_t file_offset = offset, length = end - offset;
        if (run_count == EXPORT_PIECES_MAX ||
            !find_in_file(disk, is_write, &file_offset, &length) ||
            !pass_translate(disk->pass, is_write, file_offset, &run->volume_offset, &run->length))
            return 0;
        if (front != NULL && length > front->transfer_bytes_max)
            length = front->transfer_bytes_max;
        if (run->length > length)
            run->length = length;
        run->descriptor =
            lun_map_find(disk->volume->luns, run->volume_offset, &run->lun_offset, &run->length);
        if (run->descriptor < 0)
            return 0;
        if (((run->lun_offset | run->length) & sector_mask) != 0)
            return 0; // the end of the file lies within the last sector, or an image's block in one
        offset += run->length;
        run_count++;
    }
    return run_count;
}

// Whole sectors on the LUN, from whole sectors in memory: what O_DIRECT asks for.
static bool is_aligned(const struct export_request *request)
{
    uint64_t bits = request->block.offset | request->block.length;
    for (unsigned i = 0; i < request->block.vector_count; i++)
        bits |= (uintptr_t)request->block.vectors[i].iov_base | request->block.vectors[i].iov_len;
    return (bits & (request->queue->disk->volume->sector_bytes - 1)) == 0;
}

static void on_first_write(struct export_transfer *transfer, long result)
{
    struct export_request *request = request_of(transfer);
    struct export_disk *disk = request->queue->disk;
    size_t length = request->block.length;
    meter_transfer(request, transfer, length, result);
    note_written(request, request->volume_offset, length);
    give_buffer(request);
    if (result != (long)length) {
        first_write_abandon(disk->pass, &request->first_write);
    } else if (first_write_end(disk->pass, &request->first_write, request->checksum)) {
        transferred(request);
        return;
    }
    pass_leave(disk->pass);
    forward(request);
}

// The data is copied, because a guest that changed its pages during the transfer would make the
// checksum wrong.
static bool submit_checked(struct export_request *request, const struct run *run)
{
    size_t length = request->block.length;
    request->done = 0;
    request->step_bytes = length;
    request->is_unfilled = false;
    if (!take_buffer(request))
        return false;
    request->checksum = crc32c(0, request->buffer, length);
    prepare(&request->transfer.iocb, request, &(struct iovec){request->buffer, length}, 1, run);
    export_lane_submit(request->queue->lane, &request->transfer);
    return true;
}

static bool submit_unchecked(struct export_request *request, const struct run *run)
{
    const struct export_front *front = request->queue->front;
    bool is_too_long = front != NULL && run->length > front->transfer_bytes_max;
    if (is_too_long && load(request) != 0)
        return false;
    request->buffer = NULL;
    prepare(&request->transfer.iocb, request, request->block.vectors, request->block.vector_count,
            run);
    if (is_too_long)
        export_lane_submit(request->queue->lane, &request->transfer);
    else
        start_transfer(request, &request->transfer);
    return true;
}

// Into offered blocks (fs/lanes/first_writes.h).
static bool submit_first_write(struct export_request *request)
{
    struct export_disk *disk = request->queue->disk;
    size_t length = request->block.length;
    if (request->block.kind != VIRTIO_BLOCK_WRITE || disk->map != NULL ||
        length > LANE_TRANSFER_BYTES_MAX ||
        !first_write_begin(disk->pass, request->block.offset, length, &request->first_write))
        return false;
    struct run run = {.volume_offset = request->first_write.volume_block * BLOCK_BYTES,
                      .length = length};
    run.descriptor =
        lun_map_find(disk->volume->luns, run.volume_offset, &run.lun_offset, &run.length);
    request->error = 0;
    request->volume_offset = run.volume_offset;
    request->transfer.complete = on_first_write;
    bool is_on_one_lun = run.descriptor >= 0 && run.length == length;
    if (is_on_one_lun && (request->first_write.needs_checksum ? submit_checked(request, &run)
                                                              : submit_unchecked(request, &run)))
        return true;
    first_write_abandon(disk->pass, &request->first_write);
    return false;
}

// True: the pass is entered, and will be left by the last transfer.
static bool submit(struct export_request *request)
{
    struct export_disk *disk = request->queue->disk;
    struct run runs[EXPORT_PIECES_MAX];
    unsigned kind = request->block.kind == VIRTIO_BLOCK_READ ? PASS_READ : PASS_WRITE;
    if (!is_aligned(request) || !lane_enter(disk->volume, disk->pass, kind))
        return false;
    unsigned run_count = translate(request, runs);
    if (run_count == 0 && submit_first_write(request))
        return true;
    if (run_count > 1)
        request->pieces = malloc(sizeof(*request->pieces));
    if (run_count == 0 || (run_count > 1 && request->pieces == NULL)) {
        pass_leave(disk->pass);
        return false;
    }
    request->error = 0;
    request->transfer_count = run_count;
    if (run_count == 1)
        submit_whole(request, &runs[0]);
    else
        submit_pieces(request, runs, run_count, 0);
    return true;
}

// --- errands for the core ------------------------------------------------------------------------

// Where the errand's pieces lie on the LUNs. 0: they are too many.
static unsigned place_errand(const struct export_request *request,
                             struct run runs[EXPORT_PIECES_MAX])
{
    const struct export_errand *errand = request->errand;
    const struct export_front *front = request->queue->front;
    uint64_t bytes_max = front != NULL ? front->transfer_bytes_max : UINT64_MAX;
    unsigned count = 0;
    for (const struct data_piece *piece = errand->pieces;
         piece < errand->pieces + errand->piece_count; piece++) {
        uint64_t at = piece->volume_block * BLOCK_BYTES,
                 end = at + piece->block_count * BLOCK_BYTES;
        for (; at < end; at += runs[count++].length) {
            if (count == EXPORT_PIECES_MAX)
                return 0;
            struct run *run = &runs[count];
            *run = (struct run){.volume_offset = at, .length = MIN(end - at, bytes_max)};
            run->descriptor =
                lun_map_find(request->disk->volume->luns, at, &run->lun_offset, &run->length);
            if (run->descriptor < 0)
                return 0;
        }
    }
    return count;
}

// It is counted in the pass, and checks the lease, as any transfer of this thread.
static bool submit_for_core(struct export_request *request)
{
    struct export_disk *disk = request->disk;
    struct run runs[EXPORT_PIECES_MAX];
    if (!is_aligned(request) || !lane_enter(disk->volume, disk->pass, PASS_WRITE))
        return false;
    unsigned count = place_errand(request, runs);
    if (count > 0 && export_lane_has_room(request->queue->lane, count))
        request->pieces = malloc(sizeof(*request->pieces));
    if (request->pieces == NULL) {
        pass_leave(disk->pass);
        return false;
    }
    request->error = 0;
    request->transfer_count = count;
    size_t in_step =
        (size_t)((uint8_t *)request->errand->pieces->buffer - (uint8_t *)request->buffer);
    submit_pieces(request, runs, count, request->done + in_step);
    return true;
}

static int fill_buffer(struct export_request *request)
{
    int result = load(request);
    if (result == 0)
        copy(request, false);
    return result;
}

static void on_errand(struct export_post *post)
{
    struct export_request *request =
        (struct export_request *)((char *)post - offsetof(struct export_request, to_lane));
    if (request->errand->pieces == NULL)
        end_errand(request, fill_buffer(request));
    else if (!submit_for_core(request))
        end_errand(request, -EAGAIN);
}

void export_request_send_on_errand(struct export_request *request, struct export_errand *errand)
{
    request->errand = errand;
    request->to_lane.function = on_errand;
    export_lane_post(request->queue->lane, &request->to_lane);
}

// --- the beginning ---------------------------------------------------------------------------

static const char *const operation_names[] = {
    [VIRTIO_BLOCK_READ] = "read",         [VIRTIO_BLOCK_WRITE] = "write",
    [VIRTIO_BLOCK_FLUSH] = "flush",       [VIRTIO_BLOCK_DISCARD] = "discard",
    [VIRTIO_BLOCK_ZERO] = "write-zeroes", [VIRTIO_BLOCK_ANSWERED] = "request",
};

void export_request_begin(struct export_request *request)
{
    const struct virtio_block_request *block = &request->block;
    request->asked = block->kind;
    lane_wait_begin(request->wait, operation_names[block->kind],
                    export_lane_now_ns(request->queue->lane));
    if (block->kind == VIRTIO_BLOCK_ANSWERED)
        export_request_answer(request, block->answer, block->written);
    else if (has_data(request) && block->length == 0)
        export_request_answer(request, VIRTIO_BLK_S_OK, 0);
    else if (!has_data(request) || !submit(request))
        forward(request);
}
