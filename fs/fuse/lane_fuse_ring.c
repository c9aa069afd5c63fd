// SPDX-License-Identifier: Apache-2.0
#include "fs/fuse/lane_fuse_ring.h"

#include <fcntl.h>

#include "base/block/io_meter.h"
#include "base/block/lun_map.h"
#include "fs/fuse/fuse_server_request.h"
#include "fs/fuse/ring/ring_queue.h"
#include "fs/lanes/pass.h"

// A WRITE has its handle, offset and size where a READ has them.
static struct fuse_handle *handle_of(const struct fuse_server *server,
                                     const struct ring_headers *headers)
{
    return server->handle_table[headers->read.fh % FUSE_STATE_FILES];
}

static bool is_direct(const struct fuse_handle *handle, const struct ring_headers *headers)
{
    if (headers->in.opcode == FUSE_READ)
        return headers->read.lock_owner != 0;
    return (headers->write.write_flags & FUSE_WRITE_CACHE) == 0 && handle->has_marked &&
           fuse_lane_is_plain_write(handle, (int)headers->write.flags, headers->in.uid);
}

// Inside the pass. The LUN's descriptor, or -1 if the range is not one piece of one LUN.
static int locate(const struct lane_volume *volume, struct pass *pass, struct ring_entry *entry,
                  uint64_t *on_lun)
{
    const struct fuse_read_in *range = &entry->headers.read;
    uint64_t run;
    if (range->offset + range->size > pass_size(pass) ||
        !pass_translate(pass, entry->headers.in.opcode == FUSE_WRITE, range->offset,
                        &entry->volume_offset, &run))
        return -1;
    int lun = lun_map_find(volume->luns, entry->volume_offset, on_lun, &run);
    return run < range->size ? -1 : lun;
}

bool lane_ring_begin(struct fuse_server *server, struct ring_entry *entry)
{
    const struct ring_headers *headers = &entry->headers;
    const struct lane_volume *volume = &server->lane_volume;
    struct fuse_handle *handle = handle_of(server, headers);
    bool is_write = headers->in.opcode == FUSE_WRITE;
    if (handle->pass == NULL || atomic_load(&handle->is_lost) || !is_direct(handle, headers) ||
        headers->read.size == 0 ||
        ((headers->read.offset | headers->read.size) & (volume->sector_bytes - 1)) != 0 ||
        !lane_enter(volume, handle->pass, is_write ? PASS_WRITE : PASS_READ))
        return false;
    uint64_t on_lun;
    int lun = locate(volume, handle->pass, entry, &on_lun);
    if (lun < 0) {
        pass_leave(handle->pass);
        return false;
    }
    lane_wait_begin_for(&entry->wait, is_write ? "write" : "read", handle->inode, headers->in.pid);
    ring_entry_transfer(entry, lun, on_lun);
    return true;
}

bool lane_ring_end(struct fuse_server *server, struct ring_entry *entry, int result,
                   struct lane_counters *counters, struct lun_meter *meter)
{
    const struct ring_headers *headers = &entry->headers;
    const struct lane_volume *volume = &server->lane_volume;
    struct fuse_handle *handle = handle_of(server, headers);
    bool is_write = headers->in.opcode == FUSE_WRITE;
    uint32_t bytes = headers->read.size;
    bool is_served = result == (int)bytes && !lane_must_repeat(volume, is_write, 0);
    if (lun_meter_is_on(meter))
        lun_meter_record_range(meter, is_write ? IO_WRITE : IO_READ, entry->volume_offset, bytes,
                               lane_wait_began_ns(&entry->wait), result);
    if (is_write)
        lane_note_written(volume->writes, entry->volume_offset, bytes);
    if (is_served && is_write)
        lane_note_write(handle->pass);
    else if (is_served && (headers->read.flags & O_NOATIME) == 0)
        lane_note_read(handle->pass);
    pass_leave(handle->pass);
    lane_wait_end(&entry->wait);
    if (!is_served || !fuse_lane_may_answer(server, handle, is_write, result))
        return false;
    atomic_fetch_add(is_write ? &counters->writes : &counters->reads, 1);
    atomic_fetch_add(is_write ? &counters->written_bytes : &counters->read_bytes, bytes);
    ring_entry_answer_transfer(entry);
    return true;
}
