// SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only
// The bios that the daemon serves. A bio stays as it is until it is answered, so the next session
// can begin it again.
#include <linux/highmem.h>
#include <linux/nospec.h>
#include <linux/slab.h>
#include <linux/uaccess.h>
#include <linux/uio.h>

#include "lunfs_direct.h"

// Cached writes keep their tags while they wait for space (rule 97). The other tags are for reads,
// and for the discards that free space.
enum { CACHED_TAGS_MAX = DIRECT_TAGS * 3 / 4 };

static bool is_cached_write(const struct bio *bio)
{
    return is_change(bio) && !is_uncached(bio);
}

// --- waiting -------------------------------------------------------------------------------------

// The bios are of one kind.
static void queue_all(struct disk *disk, struct bio_list *bios)
{
    unsigned long flags;
    spin_lock_irqsave(&disk->waiting_lock, flags);
    if (!disk->is_removed) {
        bio_list_merge(
            &disk->waiting[is_cached_write(bios->head) ? WAITING_CACHED : WAITING_UNCACHED], bios);
        bio_list_init(bios);
        wake_up_all(&disk->news); // after the unlock, the bios may end and the disk go
    }
    spin_unlock_irqrestore(&disk->waiting_lock, flags);
    for (struct bio *bio; (bio = bio_list_pop(bios)) != NULL;)
        bio_io_error(bio);
}

void request_queue(struct disk *disk, struct bio *bio)
{
    struct bio_list one = BIO_EMPTY_LIST;
    bio_list_add(&one, bio);
    queue_all(disk, &one);
}

// The page cache writes single pages. The daemon would fetch each before the next has come.
struct gathering {
    struct blk_plug_cb callback; // first
    struct bio_list bios;
    sector_t sectors;
};

static void on_unplugged(struct blk_plug_cb *callback, bool is_from_schedule)
{
    struct gathering *gathering = container_of(callback, struct gathering, callback);
    if (!bio_list_empty(&gathering->bios)) // only they keep the disk alive
        queue_all(callback->data, &gathering->bios);
    kfree(gathering);
}

void request_gather(struct disk *disk, struct bio *bio)
{
    struct blk_plug_cb *callback =
        !is_cached_write(bio) ? NULL
                              : blk_check_plugged(on_unplugged, disk, sizeof(struct gathering));
    if (callback == NULL) {
        request_queue(disk, bio);
        return;
    }
    struct gathering *gathering = container_of(callback, struct gathering, callback);
    bio_list_add(&gathering->bios, bio);
    gathering->sectors += bio_sectors(bio);
    if (gathering->sectors >= DIRECT_REQUEST_SECTORS_MAX) {
        gathering->sectors = 0;
        queue_all(disk, &gathering->bios);
    }
}

void requests_fail_all(struct disk *disk)
{
    struct bio_list bios = BIO_EMPTY_LIST;
    spin_lock_irq(&disk->waiting_lock);
    for (unsigned kind = 0; kind < WAITING_KINDS; kind++) {
        bio_list_merge(&bios, &disk->waiting[kind]);
        bio_list_init(&disk->waiting[kind]);
    }
    disk->is_removed = true;
    spin_unlock_irq(&disk->waiting_lock);
    queue_all(disk, &bios);
}

static bool can_fetch(const struct disk *disk, unsigned kind)
{
    return READ_ONCE(disk->waiting[kind].head) != NULL &&
           (kind != WAITING_CACHED || READ_ONCE(disk->cached_count) < CACHED_TAGS_MAX);
}

bool requests_have_news(struct disk *disk)
{
    return routes_are_drained(disk) || routes_have_passed(disk) ||
           READ_ONCE(disk->must_report_activity) || !list_empty(&disk->sent) ||
           ((can_fetch(disk, WAITING_UNCACHED) || can_fetch(disk, WAITING_CACHED)) &&
            !bitmap_full(disk->tags, DIRECT_TAGS));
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

static bool can_follow(const struct bio_list *bios, const struct bio *next)
{
    const struct bio *first = bios->head;
    const blk_opf_t alone = REQ_PREFLUSH | REQ_FUA | REQ_DRV;
    return next != NULL && ((first->bi_opf | next->bi_opf) & alone) == 0 &&
           bio_op(first) == REQ_OP_WRITE && bio_op(next) == REQ_OP_WRITE && !is_uncached(first) &&
           !is_uncached(next) && next->bi_iter.bi_sector == bio_end_sector(bios->tail) &&
           bio_end_sector(next) - first->bi_iter.bi_sector <= DIRECT_REQUEST_SECTORS_MAX;
}

// False: no bio can be fetched. Cached writes come first, because their limit lets the others in.
static bool pop_adjacent(struct disk *disk, struct bio_list *bios)
{
    spin_lock_irq(&disk->waiting_lock);
    struct bio_list *waiting =
        &disk->waiting[can_fetch(disk, WAITING_CACHED) ? WAITING_CACHED : WAITING_UNCACHED];
    bool has_bio = !bio_list_empty(waiting);
    while (has_bio && (bio_list_empty(bios) || can_follow(bios, waiting->head)))
        bio_list_add(bios, bio_list_pop(waiting));
    spin_unlock_irq(&disk->waiting_lock);
    return has_bio;
}

static bool does_route_follow(const struct disk *disk, const struct bio *bio)
{
    const struct route *next = route_find_from(&disk->routes, bio_end_sector(bio));
    if (next != NULL && next->sector <= bio->bi_iter.bi_sector) // the one that does not admit it
        next = route_find_from(&disk->routes, next->end);
    return next != NULL && next->sector < bio_end_sector(bio) + DIRECT_REQUEST_SECTORS_MAX;
}

static struct direct_request describe(const struct disk *disk, unsigned tag)
{
    const struct bio_list *bios = &disk->fetched[tag].bios;
    const struct bio *bio = bios->head;
    struct direct_request request = {.tag = (u16)tag, .operation = operation_of(bio)};
    if (request.operation == DIRECT_FLUSH)
        return request;
    const struct route *route = route_find(&disk->routes, bio->bi_iter.bi_sector);
    request.sector = bio->bi_iter.bi_sector;
    request.sectors = (u32)(bio_end_sector(bios->tail) - request.sector);
    if (request.operation == DIRECT_ZERO && (bio->bi_opf & REQ_NOUNMAP))
        request.flags |= DIRECT_NO_UNMAP;
    if (has_data(request.operation) && !route_admits(route, bio))
        request.flags |=
            DIRECT_NO_ROUTE | (does_route_follow(disk, bio) ? DIRECT_ROUTE_FOLLOWS : 0);
    if (!is_uncached(bio))
        request.flags |= DIRECT_CACHED;
    if (is_of_other_writer(bio))
        request.flags |= DIRECT_OTHER_WRITER;
    if (is_unlocked_read(bio))
        request.flags |= DIRECT_UNLOCKED;
    return request;
}

// A change by the daemon may leave an extent that only the daemon's flush commits (rule 96).
static void begin_request(struct disk *disk, unsigned tag)
{
    struct fetched *request = &disk->fetched[tag];
    struct bio *bio;
    set_bit(tag, disk->tags);
    WRITE_ONCE(disk->cached_count, disk->cached_count + is_cached_write(request->bios.head));
    bio_list_for_each (bio, &request->bios)
        request->began_at = bio_start_io_acct(bio);
    if (is_change(request->bios.head)) {
        WRITE_ONCE(disk->is_settled, false);
        disk->changes_in_progress++;
        disk->change_count++;
    }
    request->change_count = disk->changes_in_progress == 0 ? disk->change_count : U64_MAX;
    request->note_count = READ_ONCE(disk->note_count);
}

static u32 take_events(struct disk *disk)
{
    u32 events = routes_are_drained(disk) ? DIRECT_DRAINED : 0;
    if (routes_have_passed(disk)) {
        WRITE_ONCE(disk->has_barrier, false);
        events |= DIRECT_PASSED;
    }
    if (READ_ONCE(disk->must_report_activity)) {
        WRITE_ONCE(disk->must_report_activity, false);
        events |= DIRECT_ACTIVE;
    }
    return list_empty(&disk->sent) ? events : events | DIRECT_SENT;
}

int requests_fetch(struct disk *disk, struct direct_news __user *news)
{
    u32 events = take_events(disk), count = 0;
    for (; count < DIRECT_BATCH_MAX; count++) {
        unsigned tag = find_first_zero_bit(disk->tags, DIRECT_TAGS);
        if (tag >= DIRECT_TAGS || !pop_adjacent(disk, &disk->fetched[tag].bios))
            break;
        begin_request(disk, tag);
        const struct direct_request request = describe(disk, tag);
        if (copy_to_user(&news->requests[count], &request, sizeof(request)) != 0)
            return -EFAULT;
    }
    return put_user(events, &news->events) != 0 ? -EFAULT : put_user(count, &news->count);
}

// --- answering -----------------------------------------------------------------------------------

static struct fetched *find_fetched(struct disk *disk, u32 tag)
{
    struct fetched *request =
        tag < DIRECT_TAGS ? &disk->fetched[array_index_nospec(tag, DIRECT_TAGS)] : NULL;
    return request != NULL && !bio_list_empty(&request->bios) ? request : NULL;
}

struct fetched *request_find_data(struct disk *disk, u32 tag)
{
    struct fetched *request = find_fetched(disk, tag);
    return request != NULL && has_data(operation_of(request->bios.head)) ? request : NULL;
}

// By pages, because a file system may send slab memory, which copy_to_user refuses with a BUG.
static bool copy_bio(struct bio *bio, struct iov_iter *buffer)
{
    struct bio_vec part;
    struct bvec_iter at;
    bio_for_each_segment (part, bio, at) {
        bool is_read = bio_op(bio) == REQ_OP_READ;
        size_t copied = is_read
                            ? copy_page_from_iter(part.bv_page, part.bv_offset, part.bv_len, buffer)
                            : copy_page_to_iter(part.bv_page, part.bv_offset, part.bv_len, buffer);
        if (is_read)
            flush_dcache_page(part.bv_page);
        if (copied != part.bv_len)
            return false;
    }
    return true;
}

int request_copy(struct disk *disk, const struct direct_answer *answer)
{
    const struct fetched *request = request_find_data(disk, answer->tag);
    void __user *address = u64_to_user_ptr(answer->address);
    struct iov_iter buffer;
    if (request == NULL)
        return -EINVAL;
    struct bio *bio = request->bios.head;
    size_t bytes = (bio_end_sector(request->bios.tail) - bio->bi_iter.bi_sector) << SECTOR_SHIFT;
    if (!access_ok(address, bytes))
        return -EFAULT;
    iov_iter_ubuf(&buffer, bio_op(bio) == REQ_OP_READ ? WRITE : READ, address, bytes);
    bio_list_for_each (bio, &request->bios) {
        if (!copy_bio(bio, &buffer))
            return -EFAULT;
    }
    return 0;
}

static struct bio_list end_request(struct disk *disk, struct fetched *request)
{
    struct bio_list bios = request->bios;
    struct bio *bio;
    bio_list_init(&request->bios);
    clear_bit(request - disk->fetched, disk->tags);
    disk->changes_in_progress -= is_change(bios.head);
    WRITE_ONCE(disk->cached_count, disk->cached_count - is_cached_write(bios.head));
    bio_list_for_each (bio, &bios)
        bio_end_io_acct(bio, request->began_at);
    return bios;
}

// The daemon sees a flush before a write, and a forced write, as separate steps.
static void end_step(struct disk *disk, struct bio *bio)
{
    if ((bio->bi_opf & REQ_PREFLUSH) && bio_sectors(bio) > 0) {
        bio->bi_opf &= ~REQ_PREFLUSH;
        transfer_defer(disk, bio);
    } else if ((bio->bi_opf & (REQ_PREFLUSH | REQ_FUA)) == REQ_FUA) {
        bio_advance(bio, bio->bi_iter.bi_size);
        bio->bi_opf = (bio->bi_opf & ~REQ_FUA) | REQ_PREFLUSH;
        request_queue(disk, bio);
    } else {
        bio_endio(bio);
    }
}

// Without a LUN the session holds no routes, and may need to see each request.
static void note_flushed(struct disk *disk, const struct fetched *request)
{
    if (disk->sends_flushes && request->change_count == disk->change_count && !disk->is_recalled &&
        disk->lun_count > 0)
        offers_settle(disk, request->note_count);
}

int request_answer(struct disk *disk, const struct direct_answer *answer)
{
    struct fetched *request = find_fetched(disk, answer->tag);
    if (request == NULL || request->send_count > 0)
        return -EINVAL;
    if (answer->error == 0 && operation_of(request->bios.head) == DIRECT_FLUSH)
        note_flushed(disk, request);
    struct bio_list bios = end_request(disk, request);
    for (struct bio *bio; (bio = bio_list_pop(&bios)) != NULL;) {
        if (answer->error == 0) {
            end_step(disk, bio);
            continue;
        }
        bio->bi_status = answer->error == -ENOSPC ? BLK_STS_NOSPC : BLK_STS_IOERR;
        bio_endio(bio);
    }
    if (requests_have_news(disk))
        wake_up_all(&disk->news);
    return 0;
}

void requests_take_back(struct disk *disk)
{
    unsigned tag;
    for_each_set_bit (tag, disk->tags, DIRECT_TAGS) {
        struct bio_list bios = end_request(disk, &disk->fetched[tag]);
        queue_all(disk, &bios);
    }
}
