// SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only
// The data of a fetched request goes between its own pages and a place that the daemon names. This
// is the daemon's own I/O, without the copy through its memory.
#include <linux/file.h>
#include <linux/slab.h>
#include <linux/uaccess.h>

#include "lunfs_direct.h"

struct send {
    struct list_head link;
    struct disk *disk;
    struct fetched *request;
    struct file *lun; // as in struct lun
    u64 cookie;
    atomic_t pending; // the clones in flight, and one while they are submitted
    blk_status_t status;
};

static void put_send(struct send *send)
{
    struct disk *disk = send->disk;
    unsigned long flags;
    if (!atomic_dec_and_test(&send->pending))
        return;
    spin_lock_irqsave(&disk->waiting_lock, flags);
    list_add_tail(&send->link, &disk->sent);
    disk->sends_in_flight--;
    wake_up_all(&disk->news); // after the unlock, the session may end and the disk go
    spin_unlock_irqrestore(&disk->waiting_lock, flags);
}

static void on_sent(struct bio *clone)
{
    struct send *send = clone->bi_private;
    if (clone->bi_status != BLK_STS_OK)
        WRITE_ONCE(send->status, clone->bi_status);
    bio_put(clone);
    put_send(send);
}

static void send_part(struct send *send, struct block_device *device, struct bio *bio,
                      sector_t offset, sector_t sectors, sector_t lun_sector)
{
    struct bio *clone = bio_alloc_clone(device, bio, GFP_NOIO, &send->disk->clones);
    if (clone == NULL) {
        WRITE_ONCE(send->status, BLK_STS_RESOURCE);
        return;
    }
    bio_trim(clone, offset, sectors);
    transfer_detach(clone);
    clone->bi_opf = bio_op(bio) | REQ_SYNC | REQ_IDLE;
    clone->bi_iter.bi_sector = lun_sector;
    clone->bi_private = send;
    clone->bi_end_io = on_sent;
    atomic_inc(&send->pending);
    submit_bio_noacct(clone);
}

static void send_parts(struct send *send, struct block_device *device,
                       const struct direct_send *wanted)
{
    sector_t first = send->request->bios.head->bi_iter.bi_sector + wanted->first_sector;
    sector_t end = first + wanted->sectors;
    struct blk_plug plug;
    struct bio *bio;
    blk_start_plug(&plug);
    bio_list_for_each (bio, &send->request->bios) {
        sector_t from = max(first, bio->bi_iter.bi_sector), to = min(end, bio_end_sector(bio));
        if (from < to)
            send_part(send, device, bio, from - bio->bi_iter.bi_sector, to - from,
                      wanted->lun_sector + (from - first));
    }
    blk_finish_plug(&plug);
}

static bool can_send(const struct fetched *request, struct block_device *device,
                     const struct direct_send *wanted)
{
    unsigned mask = alignment_mask_of(device);
    sector_t sectors = bio_end_sector(request->bios.tail) - request->bios.head->bi_iter.bi_sector;
    u64 bits = (wanted->lun_sector | wanted->first_sector | wanted->sectors) << SECTOR_SHIFT;
    struct bio *bio;
    bio_list_for_each (bio, &request->bios) {
        if (!transfer_is_aligned(bio, mask))
            return false;
    }
    return (bits & mask) == 0 && wanted->lun_sector >> 55 == 0 && wanted->sectors != 0 &&
           (u64)wanted->first_sector + wanted->sectors <= sectors;
}

// The request stays fetched from here until the result is reaped.
static int hold_request(struct send *send, struct block_device *device,
                        const struct direct_send *wanted)
{
    struct disk *disk = send->disk;
    mutex_lock(&disk->session_mutex);
    send->request = request_find_data(disk, wanted->tag);
    bool is_valid = send->request != NULL && can_send(send->request, device, wanted);
    if (is_valid) {
        send->request->send_count++;
        spin_lock_irq(&disk->waiting_lock);
        disk->sends_in_flight++;
        spin_unlock_irq(&disk->waiting_lock);
    }
    mutex_unlock(&disk->session_mutex);
    return is_valid ? 0 : -EINVAL;
}

static void free_send(struct send *send)
{
    if (send->lun != NULL)
        fput(send->lun);
    kfree(send);
}

int send_start(struct disk *disk, const struct direct_send *wanted)
{
    struct send *send = kzalloc(sizeof(*send), GFP_NOIO);
    if (send == NULL)
        return -ENOMEM;
    send->disk = disk;
    send->cookie = wanted->cookie;
    send->lun = fget(wanted->descriptor);
    atomic_set(&send->pending, 1);
    struct block_device *device = send->lun != NULL ? lun_check(disk, send->lun) : ERR_PTR(-EBADF);
    int result = IS_ERR(device) ? (int)PTR_ERR(device) : hold_request(send, device, wanted);
    if (result != 0) {
        free_send(send);
        return result;
    }
    send_parts(send, device, wanted);
    put_send(send);
    return 0;
}

bool sends_have_ended(struct disk *disk)
{
    spin_lock_irq(&disk->waiting_lock);
    bool have_ended = disk->sends_in_flight == 0;
    spin_unlock_irq(&disk->waiting_lock);
    return have_ended;
}

static struct send *pop_sent(struct disk *disk)
{
    spin_lock_irq(&disk->waiting_lock);
    struct send *send = list_first_entry_or_null(&disk->sent, struct send, link);
    if (send != NULL)
        list_del(&send->link);
    spin_unlock_irq(&disk->waiting_lock);
    return send;
}

int sends_reap(struct disk *disk, struct direct_results __user *results)
{
    struct send *send;
    u32 count = 0;
    while (count < DIRECT_BATCH_MAX && (send = pop_sent(disk)) != NULL) {
        u64 cookie = send->cookie;
        s64 error = blk_status_to_errno(send->status);
        send->request->send_count--;
        free_send(send);
        if (results == NULL)
            continue;
        if (put_user(cookie, &results->each[count].cookie) != 0 ||
            put_user(error, &results->each[count].error) != 0)
            return -EFAULT;
        count++;
    }
    return results != NULL ? put_user(count, &results->count) : 0;
}
