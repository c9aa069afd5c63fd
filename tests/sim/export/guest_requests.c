// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/export/guest_requests.h"

#include <linux/falloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/crc32c.h"
#include "fs/data/data_source.h"
#include "fs/files/open_file.h"
#include "fs/lanes/first_writes.h"
#include "fs/lanes/pass.h"
#include "tests/sim/export/guest_lives.h"

static bool write_lun(struct guest *guest, uint64_t place, const struct request *request)
{
    return block_device_write(guest->node.path, guest->node.volume->scheduler, place,
                              request->buffer, request->bytes) == 0;
}

static bool write_first(struct guest *guest, struct pass *pass, const struct request *request)
{
    struct first_write write;
    if (!first_write_begin(pass, request->offset, request->bytes, &write))
        return false;
    if (request->overwrites && (write.needs_checksum || !guest->is_direct))
        snprintf(guest->failure, GUEST_LIVES_FAILURE_BYTES, "a written block was offered");
    if (write_lun(guest, write.volume_block * BLOCK_BYTES, request))
        return first_write_end(pass, &write, crc32c(0, request->buffer, request->bytes));
    first_write_abandon(pass, &write);
    return false;
}

// Some requests have buffers that an I/O thread cannot use.
static bool write_as_lane(struct guest *guest, const struct request *request)
{
    struct pass *pass = open_file_pass(guest->disk);
    uint64_t place, run;
    if (draw(guest, 5) == 0 || !pass_enter(pass, PASS_WRITE))
        return false;
    bool is_done = pass_translate(pass, true, request->offset, &place, &run)
                       ? run >= request->bytes && write_lun(guest, place, request)
                       : write_first(guest, pass, request);
    pass_leave(pass);
    return is_done && !atomic_load(&pass->is_unsettled);
}

static bool read_as_lane(struct guest *guest, const struct request *request)
{
    struct pass *pass = open_file_pass(guest->disk);
    uint64_t place, run;
    if (!pass_enter(pass, PASS_READ))
        return false;
    bool is_done = pass_translate(pass, false, request->offset, &place, &run) &&
                   run >= request->bytes &&
                   block_device_read(guest->node.path, guest->node.volume->scheduler, place,
                                     request->buffer, request->bytes) == 0;
    pass_leave(pass);
    return is_done;
}

static bool transfer_in_kernel(struct guest *guest, const struct request *request, bool is_write)
{
    return guest->is_direct &&
           kernel_routes_transfer(&guest->kernel, open_file_pass(guest->disk), is_write,
                                  request->offset, request->buffer, request->bytes);
}

// The buffer that the core is given holds other bytes until it is loaded.
struct source {
    struct data_source common; // first
    struct guest *guest;
    const struct request *request;
    uint8_t *buffer;
};

static int load(struct data_source *common)
{
    const struct source *source = (struct source *)common;
    memcpy(source->buffer, source->request->buffer, source->request->bytes);
    return 0;
}

static bool send_pieces(struct data_source *common, const struct data_piece *pieces, size_t count)
{
    const struct source *source = (struct source *)common;
    struct pass *pass = open_file_pass(source->guest->disk);
    if (draw(source->guest, 8) == 0 || !pass_enter(pass, PASS_WRITE))
        return false;
    bool is_sent = true;
    for (size_t i = 0; i < count && is_sent; i++) {
        const struct request part = {.bytes = pieces[i].block_count * BLOCK_BYTES,
                                     .buffer = source->request->buffer +
                                               ((uint8_t *)pieces[i].buffer - source->buffer)};
        is_sent = write_lun(source->guest, pieces[i].volume_block * BLOCK_BYTES, &part);
    }
    pass_leave(pass);
    return is_sent;
}

static ssize_t write_in_core(struct guest *guest, const struct request *request)
{
    struct source source = {{load, send_pieces},
                            guest,
                            request,
                            memset(block_buffer_new(ZONE_BYTES), OTHER_BYTE, ZONE_BYTES)};
    ssize_t result = operation_write_from(guest->node.volume, guest->disk, request->offset,
                                          source.buffer, &source.common, request->bytes);
    free(source.buffer);
    return result;
}

static void route_hole(struct guest *guest, uint64_t offset)
{
    if (guest->is_direct)
        operation_route_hole(guest->node.volume, guest->disk, offset, &guest->kernel.routes);
}

static bool serve_in_daemon(struct guest *guest, const struct request *request, int zero_mode)
{
    struct volume *volume = guest->node.volume;
    if (zero_mode == 0 && write_as_lane(guest, request))
        return true;
    uint64_t write_count = guest->kernel.write_count;
    ssize_t result = zero_mode != 0
                         ? operation_allocate(volume, guest->disk, zero_mode | FALLOC_FL_KEEP_SIZE,
                                              request->offset, request->bytes)
                         : write_in_core(guest, request);
    if (zero_mode != 0 && result == 0 && !guest->node.is_stopping &&
        kernel_routes_has_write_before(&guest->kernel, write_count))
        snprintf(guest->failure, GUEST_LIVES_FAILURE_BYTES, "a write outlasts a discard");
    return result >= 0 && operation_settle_file(volume, guest->disk) == 0;
}

// It is answered before its commit, and leaves open what the sectors read until they are changed.
static void discard(struct guest *guest, const struct request *request)
{
    uint64_t mark = kernel_routes_fetch(&guest->kernel, true);
    if (operation_allocate(guest->node.volume, guest->disk,
                           FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, request->offset,
                           request->bytes) == 0)
        route_hole(guest, request->offset);
    kernel_routes_answer(&guest->kernel, true, mark);
}

bool guest_serve_change(struct guest *guest, const struct request *request, bool zeroes)
{
    int mode = draw(guest, 2) == 0 ? FALLOC_FL_PUNCH_HOLE : FALLOC_FL_ZERO_RANGE;
    bool unmaps = zeroes && mode == FALLOC_FL_PUNCH_HOLE && guest->is_direct;
    if (unmaps && draw(guest, 2) == 0)
        discard(guest, request);
    if (zeroes ? unmaps && kernel_routes_unmap(&guest->kernel, request->offset, request->bytes)
               : transfer_in_kernel(guest, request, true))
        return true;
    uint64_t mark = kernel_routes_fetch(&guest->kernel, true);
    bool is_served = serve_in_daemon(guest, request, zeroes ? mode : 0);
    if (is_served && unmaps)
        route_hole(guest, request->offset);
    if (is_served && !zeroes && guest->is_direct)
        kernel_routes_follow_write(&guest->kernel, open_file_pass(guest->disk), request->offset);
    kernel_routes_answer(&guest->kernel, true, mark);
    return is_served;
}

bool guest_serve_flush(struct guest *guest)
{
    if (guest->is_direct && kernel_routes_flush(&guest->kernel))
        return true;
    uint64_t mark = kernel_routes_fetch(&guest->kernel, false);
    bool is_flushed = operation_sync_file(guest->node.volume, guest->disk, true) == 0;
    if (is_flushed)
        kernel_routes_answer(&guest->kernel, false, mark);
    return is_flushed;
}

bool guest_serve_read(struct guest *guest, const struct request *request)
{
    bool is_read = transfer_in_kernel(guest, request, false) || read_as_lane(guest, request);
    if (!is_read) {
        is_read = operation_read(guest->node.volume, guest->disk, request->offset, request->buffer,
                                 request->bytes) == (ssize_t)request->bytes;
        route_hole(guest, request->offset);
    }
    return is_read;
}
