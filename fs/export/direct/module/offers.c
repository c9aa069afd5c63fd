// SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only
// First writes that need no daemon (rule 98). Their notes go into the daemon's shared memory, which
// the next worker reads too.
#include <linux/mm.h>
#include <linux/slab.h>
#include <linux/uaccess.h>
#include <linux/xarray.h>

#include "lunfs_direct.h"

enum {
    BLOCK_SECTORS = DIRECT_BLOCK_BYTES >> SECTOR_SHIFT,
    WINDOW_SECTORS = DIRECT_WINDOW_BLOCKS * BLOCK_SECTORS,
    WINDOWS_MAX = 1 << 16, // 4 MiB of memory, for 64 GiB of the disk. Then each new one evicts one
    RING_PAGES = DIV_ROUND_UP(sizeof(struct direct_notes), PAGE_SIZE),
};

struct window {
    u64 lun_sector, place;
    u8 lun;
    DECLARE_BITMAP(blocks, DIRECT_WINDOW_BLOCKS);
};

// Freed in the background, because the guest waits for a withdrawal.
struct offers {
    struct work_struct work;
    struct xarray windows; // changed under the session's mutex, their contents under the lock
    unsigned window_count;
    unsigned long eviction_index;
    struct page *pages[RING_PAGES];
    u64 added_count;
    unsigned write_count; // in flight, each with its room in the ring
    bool has_asked;       // for a commit
};

struct first_write {
    struct list_head link;
    struct direct_note note;
    bool is_cancelled;
};

static void *in_ring(const struct offers *offers, size_t offset)
{
    return page_address(offers->pages[offset / PAGE_SIZE]) + offset % PAGE_SIZE;
}

// Only its counts lie in the first page for certain.
static struct direct_notes *ring_of(const struct offers *offers)
{
    return in_ring(offers, 0);
}

// --- writes --------------------------------------------------------------------------------------

static bool has_room(struct offers *offers)
{
    u64 used = offers->added_count - READ_ONCE(ring_of(offers)->ended_count);
    bool asks = used >= DIRECT_NOTES_DUE && !offers->has_asked;
    offers->has_asked = used >= DIRECT_NOTES_DUE;
    return !asks && used < DIRECT_NOTES_MAX - offers->write_count;
}

// Under both locks.
static bool take(struct disk *disk, const struct bio *bio, struct first_write *write,
                 struct route *route)
{
    sector_t sector = bio->bi_iter.bi_sector;
    unsigned first = sector % WINDOW_SECTORS / BLOCK_SECTORS;
    unsigned end = min_t(unsigned, first + bio_sectors(bio) / BLOCK_SECTORS, DIRECT_WINDOW_BLOCKS);
    struct offers *offers = disk->offers;
    const struct window *window =
        offers != NULL ? xa_load(&offers->windows, sector / WINDOW_SECTORS) : NULL;
    if (window == NULL || find_next_zero_bit(window->blocks, end, first) < end ||
        bdev_write_cache(disk->luns[window->lun]->device) || !has_room(offers))
        return false;
    *route = (struct route){.sector = sector,
                            .end = sector + (end - first) * BLOCK_SECTORS,
                            .lun_sector = window->lun_sector + first * BLOCK_SECTORS,
                            .lun = window->lun};
    *write = (struct first_write){.note = {.block = sector / BLOCK_SECTORS,
                                           .place = window->place + first,
                                           .block_count = end - first}};
    list_add(&write->link, &disk->first_writes);
    offers->write_count++;
    return true;
}

// A cache writes single pages, whose notes would soon fill the ring.
struct first_write *first_write_begin(struct disk *disk, const struct bio *bio, struct route *route,
                                      bool *epoch)
{
    unsigned long flags;
    if (READ_ONCE(disk->offers) == NULL || bio_op(bio) != REQ_OP_WRITE || !is_uncached(bio) ||
        (bio->bi_opf & REQ_FUA) || bio_sectors(bio) == 0 ||
        (bio->bi_iter.bi_sector | bio_sectors(bio)) % BLOCK_SECTORS != 0)
        return NULL;
    struct first_write *write = kmalloc(sizeof(*write), GFP_NOWAIT | __GFP_NOWARN);
    if (write == NULL)
        return NULL;
    read_lock(&disk->routes_lock);
    spin_lock_irqsave(&disk->offers_lock, flags);
    bool is_taken = take(disk, bio, write, route);
    if (is_taken)
        *epoch = count_in(disk);
    spin_unlock_irqrestore(&disk->offers_lock, flags);
    read_unlock(&disk->routes_lock);
    if (is_taken)
        return write;
    kfree(write);
    return NULL;
}

static void add_note(struct disk *disk, const struct direct_note *note)
{
    struct offers *offers = disk->offers;
    struct window *window = xa_load(&offers->windows, note->block / DIRECT_WINDOW_BLOCKS);
    size_t index = offers->added_count % DIRECT_NOTES_MAX;
    struct direct_note *entry =
        in_ring(offers, offsetof(struct direct_notes, each) + index * sizeof(*note));
    if (window != NULL) // so that the next write there asks for a route
        bitmap_clear(window->blocks, note->block % DIRECT_WINDOW_BLOCKS, note->block_count);
    *entry = *note;
    smp_store_release(&ring_of(offers)->added_count, ++offers->added_count);
    WRITE_ONCE(disk->note_count, disk->note_count + 1);
    WRITE_ONCE(disk->is_settled, false);
}

bool first_write_end(struct disk *disk, struct first_write *write, bool is_written)
{
    unsigned long flags;
    spin_lock_irqsave(&disk->offers_lock, flags);
    bool is_noted = is_written && !write->is_cancelled;
    list_del(&write->link);
    if (!write->is_cancelled)
        disk->offers->write_count--;
    if (is_noted)
        add_note(disk, &write->note);
    spin_unlock_irqrestore(&disk->offers_lock, flags);
    kfree(write);
    return is_noted;
}

void offers_settle(struct disk *disk, u64 note_count)
{
    spin_lock_irq(&disk->offers_lock);
    if (disk->note_count == note_count)
        WRITE_ONCE(disk->is_settled, true);
    spin_unlock_irq(&disk->offers_lock);
}

// --- withdrawing ---------------------------------------------------------------------------------

bool offers_withdraw(struct disk *disk, sector_t sector, sector_t end)
{
    u64 first_block = sector / BLOCK_SECTORS;
    u64 end_block = end / BLOCK_SECTORS + (end % BLOCK_SECTORS != 0);
    const struct first_write *write;
    struct window *window;
    unsigned long index;
    bool is_in_flight = false;
    if (disk->offers != NULL && sector < end) {
        xa_for_each_range (&disk->offers->windows, index, window, sector / WINDOW_SECTORS,
                           (end - 1) / WINDOW_SECTORS) {
            u64 base = (u64)index * DIRECT_WINDOW_BLOCKS;
            u64 from = max(first_block, base), to = min(end_block, base + DIRECT_WINDOW_BLOCKS);
            spin_lock_irq(&disk->offers_lock);
            bitmap_clear(window->blocks, from - base, to - from);
            spin_unlock_irq(&disk->offers_lock);
        }
    }
    spin_lock_irq(&disk->offers_lock);
    list_for_each_entry (write, &disk->first_writes, link)
        is_in_flight |= write->note.block < end_block &&
                        first_block < write->note.block + write->note.block_count;
    spin_unlock_irq(&disk->offers_lock);
    return is_in_flight;
}

static void free_offers(struct work_struct *work)
{
    struct offers *offers = container_of(work, struct offers, work);
    struct window *window;
    unsigned long index;
    xa_for_each (&offers->windows, index, window) {
        kfree(window);
        cond_resched();
    }
    xa_destroy(&offers->windows);
    unpin_user_pages_dirty_lock(offers->pages, RING_PAGES, true);
    kfree(offers);
}

void offers_withdraw_all(struct disk *disk)
{
    struct offers *offers = disk->offers;
    struct first_write *write;
    if (offers == NULL)
        return;
    spin_lock_irq(&disk->offers_lock);
    WRITE_ONCE(disk->offers, NULL);
    list_for_each_entry (write, &disk->first_writes, link)
        write->is_cancelled = true;
    spin_unlock_irq(&disk->offers_lock);
    queue_work(direct_workqueue, &offers->work);
}

// --- offering ------------------------------------------------------------------------------------

static int begin_offers(struct disk *disk, u64 address)
{
    if (!PAGE_ALIGNED(address))
        return -EINVAL;
    struct offers *offers = kzalloc(sizeof(*offers), GFP_NOIO);
    if (offers == NULL)
        return -ENOMEM;
    int pinned =
        pin_user_pages_fast(address, RING_PAGES, FOLL_WRITE | FOLL_LONGTERM, offers->pages);
    if (pinned != RING_PAGES) {
        unpin_user_pages(offers->pages, max(pinned, 0));
        kfree(offers);
        return -EFAULT;
    }
    INIT_WORK(&offers->work, free_offers);
    xa_init(&offers->windows);
    offers->added_count = READ_ONCE(ring_of(offers)->added_count);
    spin_lock_irq(&disk->offers_lock);
    WRITE_ONCE(disk->offers, offers);
    spin_unlock_irq(&disk->offers_lock);
    return 0;
}

static void evict_one(struct disk *disk, struct offers *offers)
{
    if (xa_find_after(&offers->windows, &offers->eviction_index, ULONG_MAX, XA_PRESENT) == NULL) {
        offers->eviction_index = 0;
        xa_find(&offers->windows, &offers->eviction_index, ULONG_MAX, XA_PRESENT);
    }
    struct window *window = xa_erase(&offers->windows, offers->eviction_index);
    spin_lock_irq(&disk->offers_lock); // a write may have found it before
    offers->window_count--;
    spin_unlock_irq(&disk->offers_lock);
    kfree(window);
}

// An empty one, if the index had none. NULL: there is no memory.
static struct window *make_window(struct disk *disk, unsigned long index)
{
    struct offers *offers = disk->offers;
    struct window *window = xa_load(&offers->windows, index);
    if (window != NULL)
        return window;
    if (offers->window_count == WINDOWS_MAX)
        evict_one(disk, offers);
    window = kzalloc(sizeof(*window), GFP_NOIO);
    if (window == NULL || xa_insert(&offers->windows, index, window, GFP_NOIO) != 0) {
        kfree(window);
        return NULL;
    }
    offers->window_count++;
    return window;
}

static int add_offer(struct disk *disk, const struct direct_offer *wanted)
{
    if (wanted->window >> 44 != 0 || (wanted->lun_sector + WINDOW_SECTORS) >> 55 != 0)
        return -EINVAL;
    int lun = route_open_lun(disk, wanted->descriptor);
    if (lun < 0)
        return lun;
    struct window *window = make_window(disk, wanted->window);
    if (window == NULL)
        return -ENOMEM;
    spin_lock_irq(&disk->offers_lock);
    window->lun_sector = wanted->lun_sector;
    window->place = wanted->place;
    window->lun = (u8)lun;
    memcpy(window->blocks, wanted->blocks, sizeof(window->blocks));
    spin_unlock_irq(&disk->offers_lock);
    return 0;
}

int offers_add(struct disk *disk, const struct direct_offers __user *wanted)
{
    u64 address;
    u32 count;
    if (get_user(address, &wanted->notes_address) != 0 || get_user(count, &wanted->count) != 0)
        return -EFAULT;
    if (disk->is_recalled || disk->is_read_only)
        return disk->is_recalled ? -EBUSY : -EINVAL;
    int result = disk->offers == NULL ? begin_offers(disk, address) : 0;
    for (u32 i = 0; result == 0 && i < min_t(u32, count, DIRECT_OFFERS_MAX); i++) {
        struct direct_offer offer;
        result = copy_from_user(&offer, &wanted->each[i], sizeof(offer)) != 0
                     ? -EFAULT
                     : add_offer(disk, &offer);
    }
    return result;
}
