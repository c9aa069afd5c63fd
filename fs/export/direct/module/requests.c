// SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only
// The bios that the daemon serves. A bio stays as it is until it is answered, so the next session
// can begin it again.
#include <linux/highmem.h>
#include <linux/nospec.h>
#include <linux/uaccess.h>

#include "lunfs_direct.h"

void request_queue(struct disk *disk, struct bio *bio)
{
    unsigned long flags;
    spin_lock_irqsave(&disk->waiting_lock, flags);
    bool is_removed = disk->is_removed;
    if (!is_removed) {
        bio_list_add(&disk->waiting, bio);
        wake_up_all(&disk->news); // after the unlock, the bio may end and the disk go
    }
    spin_unlock_irqrestore(&disk->waiting_lock, flags);
    if (is_removed)
        bio_io_error(bio);
}

static struct bio *pop(struct disk *disk)
{
    spin_lock_irq(&disk->waiting_lock);
    struct bio *bio = bio_list_pop(&disk->waiting);
    spin_unlock_irq(&disk->waiting_lock);
    return bio;
}

void requests_fail_all(struct disk *disk)
{
    spin_lock_irq(&disk->waiting_lock);
    disk->is_removed = true;
    spin_unlock_irq(&disk->waiting_lock);
    for (struct bio *bio; (bio = pop(disk)) != NULL;)
        bio_io_error(bio);
}

bool requests_have_news(struct disk *disk)
{
    return routes_are_drained(disk) || routes_have_passed(disk) ||
           READ_ONCE(disk->must_report_activity) ||
           (READ_ONCE(disk->waiting.head) != NULL && !bitmap_full(disk->tags, DIRECT_TAGS));
}

// --- fetching ------------------------------------------------------------------------------------

static u8 operation_of(const struct bio *bio)
{
    if (bio->bi_opf & REQ_PREFLUSH)
        return DIRECT_FLUSH;
    switch (bio_op(bio)) {
    case REQ_OP_READ:
        return DIRECT_READ;
    case REQ_OP_WRITE:
        return DIRECT_WRITE;
    case REQ_OP_DISCARD:
        return DIRECT_DISCARD;
    case REQ_OP_WRITE_ZEROES:
        return DIRECT_ZERO;
    default:
        return U8_MAX;
    }
}

static bool has_data(u8 operation)
{
    return operation == DIRECT_READ || operation == DIRECT_WRITE;
}

static struct direct_request describe(const struct disk *disk, const struct bio *bio, unsigned tag)
{
    struct direct_request request = {.tag = (u16)tag, .operation = operation_of(bio)};
    if (request.operation == DIRECT_FLUSH)
        return request;
    const struct route *route = route_find(disk, bio->bi_iter.bi_sector);
    request.sector = bio->bi_iter.bi_sector;
    request.sectors = bio_sectors(bio);
    if (request.operation == DIRECT_ZERO && (bio->bi_opf & REQ_NOUNMAP))
        request.flags |= DIRECT_NO_UNMAP;
    if (has_data(request.operation) &&
        (route == NULL || (request.operation == DIRECT_WRITE && !route->is_writable)))
        request.flags |= DIRECT_NO_ROUTE;
    return request;
}

int requests_fetch(struct disk *disk, struct direct_news __user *news)
{
    u32 events = routes_are_drained(disk) ? DIRECT_DRAINED : 0, count = 0;
    if (routes_have_passed(disk)) {
        WRITE_ONCE(disk->has_barrier, false);
        events |= DIRECT_PASSED;
    }
    if (READ_ONCE(disk->must_report_activity)) {
        WRITE_ONCE(disk->must_report_activity, false);
        events |= DIRECT_ACTIVE;
    }
    for (; count < DIRECT_BATCH_MAX; count++) {
        unsigned tag = find_first_zero_bit(disk->tags, DIRECT_TAGS);
        struct bio *bio = tag < DIRECT_TAGS ? pop(disk) : NULL;
        if (bio == NULL)
            break;
        set_bit(tag, disk->tags);
        disk->fetched[tag] = bio;
        disk->fetched_at[tag] = bio_start_io_acct(bio);
        const struct direct_request request = describe(disk, bio, tag);
        if (copy_to_user(&news->requests[count], &request, sizeof(request)) != 0)
            return -EFAULT;
    }
    return put_user(events, &news->events) != 0 ? -EFAULT : put_user(count, &news->count);
}

// --- answering -----------------------------------------------------------------------------------

static struct bio *find_fetched(const struct disk *disk, u32 tag)
{
    return tag < DIRECT_TAGS ? disk->fetched[array_index_nospec(tag, DIRECT_TAGS)] : NULL;
}

int request_copy(struct disk *disk, const struct direct_answer *answer)
{
    struct bio *bio = find_fetched(disk, answer->tag);
    char __user *buffer = u64_to_user_ptr(answer->address);
    struct bio_vec vector;
    struct bvec_iter at;
    if (bio == NULL || !has_data(operation_of(bio)))
        return -EINVAL;
    bio_for_each_segment (vector, bio, at) {
        void *bytes = bvec_kmap_local(&vector);
        unsigned long left = bio_op(bio) == REQ_OP_READ
                                 ? copy_from_user(bytes, buffer, vector.bv_len)
                                 : copy_to_user(buffer, bytes, vector.bv_len);
        if (bio_op(bio) == REQ_OP_READ)
            flush_dcache_page(vector.bv_page);
        kunmap_local(bytes);
        if (left != 0)
            return -EFAULT;
        buffer += vector.bv_len;
    }
    return 0;
}

static struct bio *take_fetched(struct disk *disk, unsigned tag)
{
    struct bio *bio = disk->fetched[tag];
    disk->fetched[tag] = NULL;
    clear_bit(tag, disk->tags);
    bio_end_io_acct(bio, disk->fetched_at[tag]);
    return bio;
}

// The daemon sees a flush before a write, and a forced write, as separate steps.
static bool has_next_step(struct bio *bio)
{
    if (bio->bi_opf & REQ_PREFLUSH) {
        bio->bi_opf &= ~REQ_PREFLUSH;
        return bio_sectors(bio) > 0;
    }
    if (!(bio->bi_opf & REQ_FUA))
        return false;
    bio_advance(bio, bio->bi_iter.bi_size);
    bio->bi_opf = (bio->bi_opf & ~REQ_FUA) | REQ_PREFLUSH;
    return true;
}

int request_answer(struct disk *disk, const struct direct_answer *answer)
{
    if (find_fetched(disk, answer->tag) == NULL)
        return -EINVAL;
    struct bio *bio = take_fetched(disk, answer->tag);
    if (answer->error == 0 && has_next_step(bio)) {
        request_queue(disk, bio);
        return 0;
    }
    if (answer->error != 0)
        bio->bi_status = answer->error == -ENOSPC ? BLK_STS_NOSPC : BLK_STS_IOERR;
    bio_endio(bio);
    if (requests_have_news(disk))
        wake_up_all(&disk->news);
    return 0;
}

void requests_take_back(struct disk *disk)
{
    unsigned tag;
    for_each_set_bit (tag, disk->tags, DIRECT_TAGS)
        request_queue(disk, take_fetched(disk, tag));
}
