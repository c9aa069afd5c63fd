// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/export/guest_lives.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/falloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/check.h"
#include "base/crc32c.h"
#include "base/memory.h"
#include "fs/files/inode_table.h"
#include "fs/files/open_file.h"
#include "fs/files/open_inode.h"
#include "fs/files/receipts.h"
#include "fs/operations/defragment.h"
#include "fs/operations/operation.h"
#include "journal/journal.h"
#include "tests/sim/export/guest_requests.h"
#include "tests/sim/node/ring2_fsck.h"
#include "tests/sim/node/ring2_node.h"

static const struct credentials root = {.uid = 0};

// --- the guest -----------------------------------------------------------------------------------

// What was answered before it must outlast a loss of the LUN's cache.
static void flush(struct guest *guest)
{
    enum { COUNT = ZONES * ZONE_SECTORS };
    struct sector *sectors = &guest->sectors[0][0];
    uint64_t *before = memory_new(COUNT * sizeof(*before));
    for (unsigned i = 0; i < COUNT; i++)
        before[i] = sectors[i].change;
    bool is_flushed = guest_serve_flush(guest) && !guest->node.is_stopping;
    for (unsigned i = 0; i < COUNT && is_flushed; i++)
        sectors[i].flushed = before[i] > sectors[i].flushed ? before[i] : sectors[i].flushed;
    free(before);
}

static bool awaits_early_batch(const struct guest *guest)
{
    struct journal_status status;
    journal_status_get(guest->node.volume->journal, &status);
    return guest->disk->inode->spare_batch.early_ticket > status.ticket_durable;
}

static void change_sectors(struct guest *guest, unsigned zone, unsigned first, unsigned count)
{
    uint64_t change = ++guest->number;
    uint64_t number = !guest->is_filling && draw(guest, 8) == 0 ? 0 : change;
    struct sector *sectors = &guest->sectors[zone][first];
    struct request request = {zone_offset(guest, zone) + first * SECTOR, count * SECTOR,
                              block_buffer_new(ZONE_BYTES), false};
    for (unsigned i = 0; i < count; i++) {
        request.overwrites |= sectors[i].answered != 0;
        sectors[i].asked = number;
        sectors[i].zeroing = number == 0 ? change : sectors[i].zeroing;
        memcpy(request.buffer + i * SECTOR, &number, sizeof(number));
    }
    // Each write is forced on a LUN without a cache, if it takes a route that forced ones may take.
    bool is_forced = number != 0 && !guest->node.path->has_volatile_cache &&
                     kernel_routes_take_forced(&guest->kernel, request.offset, request.bytes);
    CHECK(guest_serve_change(guest, &request, number == 0) || guest->node.is_stopping);
    for (unsigned i = 0; i < count && !guest->node.is_stopping; i++) {
        sectors[i].answered = number;
        sectors[i].change = change;
        sectors[i].flushed = is_forced ? change : sectors[i].flushed;
    }
    if (guest->dies_early && !guest->node.is_stopping && awaits_early_batch(guest))
        guest->must_die |= draw(guest, 3) == 0;
    free(request.buffer);
}

// Now and then the whole zone, or the same sectors twice.
static void change(struct guest *guest, unsigned zone)
{
    unsigned grain = draw(guest, 4) == 0 ? 1 : BLOCK_BYTES / SECTOR;
    unsigned count = draw(guest, 8) == 0 ? ZONE_SECTORS : (1 + draw(guest, 3)) * grain;
    unsigned first = draw(guest, (ZONE_SECTORS - count) / grain + 1) * grain;
    bool repeats = draw(guest, count == ZONE_SECTORS ? 2 : 8) == 0;
    change_sectors(guest, zone, first, count);
    if (repeats && !guest->node.is_stopping)
        change_sectors(guest, zone, first, count);
}

// A read sees each write that was answered.
static void read_back(struct guest *guest, unsigned zone)
{
    unsigned index = draw(guest, ZONE_SECTORS);
    struct request request = {zone_offset(guest, zone) + index * SECTOR, SECTOR,
                              block_buffer_new(ZONE_BYTES), false};
    uint64_t number, answered = guest->sectors[zone][index].answered;
    bool is_read = guest_serve_read(guest, &request);
    memcpy(&number, request.buffer, sizeof(number));
    if (is_read && !guest->node.is_stopping && number != answered)
        snprintf(guest->failure, GUEST_LIVES_FAILURE_BYTES,
                 "sector %u of zone %u reads %llx after %llx was answered", index, zone,
                 (unsigned long long)number, (unsigned long long)answered);
    free(request.buffer);
}

static bool sum_zones(struct guest *guest, struct open_file *file, uint32_t *checksum)
{
    uint8_t *bytes = block_buffer_new(ZONE_BYTES + 2 * BLOCK_BYTES);
    bool is_read = true;
    *checksum = 0;
    for (unsigned zone = 0; zone < ZONES && is_read; zone++) {
        is_read = operation_read(guest->node.volume, file, zone_offset(guest, zone), bytes,
                                 ZONE_BYTES) == ZONE_BYTES;
        *checksum = crc32c(*checksum, bytes, ZONE_BYTES);
    }
    free(bytes);
    return is_read;
}

static int make_file(struct guest *guest, uint64_t *inode, struct open_file **file)
{
    struct volume *volume = guest->node.volume;
    struct attributes made = {0};
    char name[24];
    snprintf(name, sizeof(name), "%llu", (unsigned long long)++guest->number);
    int result = operation_create(volume, volume->geometry.root_inode, name, S_IFREG | 0600, 0,
                                  &root, O_RDWR, &made, file);
    *inode = made.inode;
    return result;
}

static void snapshot(struct guest *guest)
{
    struct open_file *file;
    struct volume *volume = guest->node.volume;
    struct snapshot made;
    if (make_file(guest, &made.inode, &file) != 0)
        return;
    uint64_t write_count = guest->kernel.write_count;
    bool is_made = operation_clone(volume, guest->inode, file) == 0;
    if (is_made && !guest->node.is_stopping &&
        kernel_routes_has_write_before(&guest->kernel, write_count))
        snprintf(guest->failure, GUEST_LIVES_FAILURE_BYTES, "a write outlasts a clone");
    if (is_made && guest->snapshot.inode == 0 && sum_zones(guest, file, &made.checksum) &&
        operation_sync_file(volume, file, false) == 0 && !guest->node.is_stopping)
        guest->snapshot = made;
    operation_release(volume, file);
}

static void defragment(struct guest *guest)
{
    struct defragment job = {.moves_shared = draw(guest, 2) == 0};
    uint64_t offset = zone_offset(guest, draw(guest, ZONES));
    operation_defragment(guest->node.volume, guest->inode, &job, &offset);
}

static void end_work(struct guest *guest)
{
    guest->working--;
    wait_queue_wake_all(guest->node.volume->scheduler, &guest->ended);
}

// Block after block of the first zone, with a flush after each, and then again.
static void write_log(struct guest *guest)
{
    enum { STEP = BLOCK_BYTES / SECTOR };
    for (unsigned first = 0; !guest->node.is_stopping; first = (first + STEP) % ZONE_SECTORS) {
        change_sectors(guest, 0, first, STEP);
        if (!guest->node.is_stopping)
            flush(guest);
    }
}

static void run_queue(void *argument)
{
    struct guest *guest = argument;
    unsigned queue = guest->next_queue++ % QUEUES;
    if (guest->is_calm && queue == 0)
        write_log(guest);
    if (guest->is_calm && guest->is_filling && queue != 0) { // beside the zeroes ahead of the log
        environment_sleep(guest->node.volume->environment, draw(guest, 3000000));
        if (!guest->node.is_stopping)
            change_sectors(guest, queue, 0, BLOCK_BYTES / SECTOR);
    }
    // One hole after the other uses the spare blocks up as fast as possible.
    for (unsigned zone = queue; guest->dies_early && zone < ZONES && !guest->node.is_stopping;
         zone += QUEUES)
        change_sectors(guest, zone, 0, BLOCK_BYTES / SECTOR);
    while (!guest->node.is_stopping) {
        if (guest->is_calm) // the other queues leave the log alone most of the time
            environment_sleep(guest->node.volume->environment, draw(guest, 8000000));
        if (guest->node.is_stopping)
            break;
        unsigned luck = draw(guest, 60);
        if (luck == 0 && !guest->is_filling)
            snapshot(guest);
        else if (luck < 3)
            flush(guest);
        else if (luck == 3 && !guest->is_filling)
            defragment(guest);
        else if (luck < 15)
            read_back(guest, draw(guest, ZONES / QUEUES) * QUEUES + queue);
        else
            change(guest, draw(guest, ZONES / QUEUES) * QUEUES + queue);
    }
    end_work(guest);
}

// --- a worker's life -----------------------------------------------------------------------------

// Leaves its bytes in free space, wherever the allocator goes next.
static void write_other(void *argument)
{
    struct guest *guest = argument;
    struct volume *volume = guest->node.volume;
    struct attributes empty = {0}, out;
    struct open_file *file;
    uint8_t *bytes = memset(block_buffer_new(ZONE_BYTES), OTHER_BYTE, ZONE_BYTES);
    CHECK(make_file(guest, &guest->other, &file) == 0);
    CHECK(operation_allocate(volume, file, 0, 0, 2 * ZONES * ZONE_STRIDE) == 0);
    for (uint64_t zone = 0; zone < 2 * ZONES; zone++)
        CHECK(operation_write(volume, file, zone * ZONE_STRIDE, bytes, ZONE_BYTES) == ZONE_BYTES);
    CHECK(operation_release(volume, file) == 0);
    CHECK(operation_set_attributes(volume, guest->other, &empty, SET_SIZE, &out) == 0);
    CHECK(operation_sync_volume(volume) == 0);
    free(bytes);
}

// The disk begins like a clone of a template: with shared blocks, and without spare ones.
static void share_zones(struct guest *guest, struct open_file *file)
{
    uint8_t *zeroes = block_buffer_new(ZONE_BYTES);
    for (unsigned zone = 0; zone < ZONES; zone++)
        CHECK(operation_write(guest->node.volume, file, zone_offset(guest, zone), zeroes,
                              ZONE_BYTES) == ZONE_BYTES);
    free(zeroes);
    snapshot(guest);
}

static void make_disk(void *argument)
{
    struct guest *guest = argument;
    struct volume *volume = guest->node.volume;
    struct attributes wanted = {.stat = {.st_size = ZONES * ZONE_STRIDE}}, out;
    struct claim_wish wish = {.claim = {.node_id = 1, .export_id = {1}}};
    struct open_file *file;
    CHECK(make_file(guest, &guest->inode, &file) == 0);
    CHECK(operation_set_attributes(volume, guest->inode, &wanted, SET_SIZE, &out) == 0);
    if (draw(guest, 4) == 0)
        share_zones(guest, file);
    CHECK(operation_claim(volume, file, &wish) == 0 && operation_end_claim(file, true) == 0);
    CHECK(operation_release(volume, file) == 0);
    guest->claim = wish.claim;
}

static void resume(void *argument)
{
    struct guest *guest = argument;
    struct claim_wish wish = {
        .claim = guest->claim, .resumes = true, .receipts = &guest->receipts, .ring = &guest->ring};
    struct claim_wish again = wish;
    again.resumes = false;
    int result = operation_open(guest->node.volume, guest->inode, O_RDONLY, &guest->disk);
    if (result == 0)
        result = operation_claim(guest->node.volume, guest->disk, &wish);
    if (result == -EBUSY && guest->was_elsewhere) // the new ownership is not on the LUN
        result = operation_claim(guest->node.volume, guest->disk, &again);
    guest->is_served = result == 0;
    CHECK(guest->is_served || guest->node.is_stopping);
    end_work(guest);
}

// Another host takes the disk of the dead worker, zeroes it without moving a block, and lets it go.
static void zero_elsewhere(void *argument)
{
    struct guest *guest = argument;
    struct volume *volume = guest->node.volume;
    struct claim_wish wish = {.claim = {.node_id = 2, .export_id = {2}}, .is_forced = true};
    struct open_file *file;
    CHECK(operation_open(volume, guest->inode, O_RDONLY, &file) == 0);
    CHECK(operation_claim(volume, file, &wish) == 0);
    for (unsigned zone = 0; zone < ZONES; zone++)
        CHECK(operation_allocate(volume, file, FALLOC_FL_ZERO_RANGE | FALLOC_FL_KEEP_SIZE,
                                 zone_offset(guest, zone), ZONE_BYTES) == 0);
    CHECK(operation_end_claim(file, false) == 0 && operation_release(volume, file) == 0);
    CHECK(operation_sync_volume(volume) == 0);
    memset(guest->sectors, 0, sizeof(guest->sectors));
    guest->claim.generation = wish.claim.generation + 1;
    guest->was_elsewhere = true;
}

static void verify_sector(struct guest *guest, unsigned zone, unsigned index, const uint8_t *bytes)
{
    struct sector *sector = &guest->sectors[zone][index];
    uint64_t number;
    memcpy(&number, bytes, sizeof(number));
    bool is_recent = (number != 0 ? number : sector->zeroing) >= sector->flushed;
    bool is_good = guest->has_lost_cache ? number <= guest->number && is_recent
                                         : number == sector->answered || number == sector->asked;
    if (!is_good)
        snprintf(guest->failure, GUEST_LIVES_FAILURE_BYTES,
                 "sector %u of zone %u has %llx, and %llx was answered", index, zone,
                 (unsigned long long)number, (unsigned long long)sector->answered);
    sector->answered = sector->asked = number;
}

static void verify_snapshot(struct guest *guest)
{
    struct open_file *file;
    uint32_t checksum;
    CHECK(operation_open(guest->node.volume, guest->snapshot.inode, O_RDONLY, &file) == 0);
    if (!sum_zones(guest, file, &checksum) || checksum != guest->snapshot.checksum)
        snprintf(guest->failure, GUEST_LIVES_FAILURE_BYTES, "a snapshot has changed");
    CHECK(operation_release(guest->node.volume, file) == 0);
}

static void verify(void *argument)
{
    struct guest *guest = argument;
    uint8_t *bytes = block_buffer_new(ZONE_BYTES + 2 * BLOCK_BYTES);
    for (unsigned zone = 0; zone < ZONES; zone++) {
        CHECK(operation_read(guest->node.volume, guest->disk, zone_offset(guest, zone), bytes,
                             ZONE_BYTES) == ZONE_BYTES);
        for (unsigned i = 0; i < ZONE_SECTORS; i++)
            verify_sector(guest, zone, i, bytes + i * SECTOR);
    }
    free(bytes);
    if (guest->snapshot.inode != 0)
        verify_snapshot(guest);
}

static void discard_all(void *argument)
{
    struct guest *guest = argument;
    int punch = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE;
    CHECK(operation_allocate(guest->node.volume, guest->disk, punch, 0, ZONES * ZONE_STRIDE) == 0);
    CHECK(operation_sync_file(guest->node.volume, guest->disk, true) == 0);
    memset(guest->sectors, 0, sizeof(guest->sectors));
}

// In a dense disk, the copies of one queue then fill the gaps to which I/O threads write for the
// next. The third has its zone in another unit, and its write has the gaps offered.
static void share_beside_gaps(void *argument)
{
    struct guest *guest = argument;
    for (unsigned zone = 0; zone < ZONES; zone += QUEUES)
        change_sectors(guest, zone, 0, ZONE_SECTORS);
    snapshot(guest);
    for (unsigned zone = QUEUES - 1; zone < ZONES; zone += QUEUES)
        change_sectors(guest, zone, 0, BLOCK_BYTES / SECTOR);
    change_sectors(guest, QUEUES - 1, BLOCK_BYTES / SECTOR, BLOCK_BYTES / SECTOR);
}

static void share_first_unit(void *argument)
{
    struct guest *guest = argument;
    change_sectors(guest, 0, 0, ZONE_SECTORS);
    change_sectors(guest, 1, 0, ZONE_SECTORS);
    snapshot(guest);
}

// In a dense disk, the second queue writes into the first one's copy while its spare blocks are
// being committed. The worker dies at the first answer.
static void write_into_new_copy(void *argument)
{
    struct guest *guest = argument;
    unsigned queue = guest->next_queue++ % QUEUES;
    while (queue == 1 && guest->disk->inode->copies.count == 0 && !guest->node.is_stopping)
        environment_sleep(guest->node.volume->environment, 10000);
    if (queue < 2 && !guest->node.is_stopping) {
        change_sectors(guest, queue, 0, BLOCK_BYTES / SECTOR);
        guest->must_die = true;
    }
    end_work(guest);
}

// In a dense disk, the other queues write just when the zeroes ahead of the first one's log begin.
static void write_beside_zeroes(void *argument)
{
    enum { STEP = BLOCK_BYTES / SECTOR };
    struct guest *guest = argument;
    struct environment *environment = guest->node.volume->environment;
    unsigned queue = guest->next_queue++ % QUEUES;
    for (unsigned first = 0; queue == 0 && first < 5 * STEP && !guest->node.is_stopping;
         first += STEP) {
        change_sectors(guest, 0, first, STEP);
        guest->log_writes++;
        if (!guest->node.is_stopping)
            flush(guest);
    }
    while (queue != 0 && guest->log_writes < 3 && !guest->node.is_stopping)
        environment_sleep(environment, 50000);
    if (queue != 0 && !guest->node.is_stopping)
        change_sectors(guest, queue, 0, STEP);
    end_work(guest);
}

// After share_beside_gaps.
static void write_into_gap(void *argument)
{
    struct guest *guest = argument;
    unsigned queue = guest->next_queue++ % QUEUES;
    if (queue < 2)
        change_sectors(guest, queue, 0, BLOCK_BYTES / SECTOR);
    end_work(guest);
}

static void copy_twice(void *argument)
{
    struct guest *guest = argument;
    change_sectors(guest, 0, 0, ZONE_SECTORS);
    snapshot(guest);
    change_sectors(guest, 0, 0, ZONE_SECTORS);
    change_sectors(guest, 0, 0, ZONE_SECTORS);
}

// As a freeze does.
static void return_spare_blocks(void *argument)
{
    struct guest *guest = argument;
    inode_table_settle(guest->node.volume->inodes);
    CHECK(operation_sync_volume(guest->node.volume) == 0);
}

// So many coroutines, until they have ended or the steps are over.
static void work(struct guest *guest, void (*body)(void *argument), unsigned count, unsigned steps)
{
    guest->working = count;
    guest->must_die = false;
    for (unsigned i = 0; i < count; i++)
        coroutine_start(guest->node.volume->scheduler, "guest", body, guest);
    scheduler_run(guest->node.volume->scheduler);
    while (guest->working > 0 && !guest->must_die && steps-- > 0)
        CHECK(world_step(&guest->world));
}

// Timelines that random requests seldom meet.
static void run_timeline(struct guest *guest)
{
    guest->is_filling = true; // no write becomes zeroes
    guest->dies_early = false;
    guest->log_writes = 0;
    ring2_run(&guest->world, discard_all, guest);
    if (!guest->is_dense) {
        ring2_run(&guest->world, copy_twice, guest);
    } else if (draw(guest, 3) == 0) {
        ring2_run(&guest->world, share_beside_gaps, guest);
        work(guest, write_into_gap, QUEUES, 1000);
    } else if (draw(guest, 2) == 0) {
        work(guest, write_beside_zeroes, QUEUES, 1000);
    } else {
        ring2_run(&guest->world, share_first_unit, guest);
        ring2_run(&guest->world, return_spare_blocks, guest);
        work(guest, write_into_new_copy, QUEUES, 1000);
    }
}

// Many lives are short, so that workers die while the first spare blocks are being committed.
static void run_guest(struct guest *guest)
{
    if (draw(guest, guest->is_dense ? 6 : 16) == 0) {
        run_timeline(guest);
        return;
    }
    guest->is_filling = draw(guest, 2) == 0;
    if (guest->is_filling)
        ring2_run(&guest->world, discard_all, guest);
    if (guest->is_filling && guest->is_dense && draw(guest, 4) == 0) {
        ring2_run(&guest->world, share_beside_gaps, guest);
        guest->is_filling = false;
    }
    if (draw(guest, 2) == 0)
        ring2_run(&guest->world, return_spare_blocks, guest);
    guest->dies_early = guest->is_filling && draw(guest, 3) == 0;
    guest->is_calm = !guest->dies_early && draw(guest, 4) == 0;
    unsigned steps_max = guest->is_calm ? 256 : 8u << draw(guest, guest->is_filling ? 5 : 7);
    work(guest, run_queue, QUEUES, guest->dies_early ? 100 : draw(guest, steps_max));
}

// It leaves the kernel with offers, and the disk clean.
static void write_and_flush(void *argument)
{
    struct guest *guest = argument;
    guest->is_filling = true;
    discard_all(guest);
    for (unsigned i = 0; i < 3; i++)
        change_sectors(guest, 0, i * BLOCK_BYTES / SECTOR, BLOCK_BYTES / SECTOR);
    CHECK(operation_sync_file(guest->node.volume, guest->disk, false) == 0);
}

static void let_go(void *argument)
{
    struct guest *guest = argument;
    while (guest->working > 0)
        wait_queue_wait(guest->node.volume->scheduler, &guest->ended);
    kernel_routes_stop(&guest->kernel);
    if (guest->disk != NULL) {
        operation_end_claim(guest->disk, true);
        operation_release(guest->node.volume, guest->disk);
    }
    guest->disk = NULL;
    guest->is_served = false;
}

static void live(struct guest *guest, struct sim_disk *lun, unsigned lives_left)
{
    CHECK(ring2_mount(&guest->node, 1, &guest->world, lun, false) == 0);
    kernel_routes_start(&guest->kernel, guest->node.path, guest->node.volume->scheduler,
                        guest->node.volume->environment);
    if (guest->inode == 0)
        ring2_run(&guest->world, make_disk, guest);
    ring2_run(&guest->world, write_other, guest);
    bool is_short = lives_left > 0 && draw(guest, 4) == 0;
    bool goes_elsewhere = is_short && guest->receipts.count > 0 && draw(guest, 2) == 0;
    if (goes_elsewhere)
        ring2_run(&guest->world, zero_elsewhere, guest);
    work(guest, resume, 1, is_short ? draw(guest, goes_elsewhere ? 6 : 20) : UINT32_MAX);
    if (guest->is_served)
        ring2_run(&guest->world, verify, guest);
    if (lives_left == 0) {
        ring2_run(&guest->world, write_and_flush, guest);
        ring2_run(&guest->world, let_go, guest);
        CHECK(ring2_unmount(&guest->node, 1) == 0);
        CHECK(guest->receipts.count == 0);
        return;
    }
    if (guest->is_served)
        run_guest(guest);
    bool loses_host = lives_left == 1 && draw(guest, 2) == 0; // and the records in its memory
    guest->has_lost_cache = loses_host || (lives_left == 1 && guest->node.path->has_volatile_cache);
    guest->node.spares_disk = lives_left != 1;
    ring2_crash(&guest->node, let_go, guest);
    if (loses_host) {
        memset(&guest->receipts, 0, sizeof(guest->receipts));
        memset(&guest->ring, 0, sizeof(guest->ring));
    }
}

bool guest_lives_run(uint64_t seed, char failure[GUEST_LIVES_FAILURE_BYTES])
{
    const struct sim_disk_options options = {.size_bytes = VOLUME_BYTES,
                                             .sector_bytes = SECTOR,
                                             .has_volatile_cache = seed % 4 >= 2,
                                             .latency_ns_min = 1000,
                                             .latency_ns_max = 200000};
    static const struct ring2_geometry geometry = {
        .size_bytes = VOLUME_BYTES, .slot_count = 2, .journal_bytes = 8 << 20};
    struct scheduler *scheduler = scheduler_new();
    struct guest *guest = memory_new(sizeof(*guest));
    guest->failure = failure;
    failure[0] = '\0';
    wait_queue_init(&guest->ended);
    random_init(&guest->random, seed);
    guest->is_dense = draw(guest, 2) == 0;
    guest->is_direct = seed % 2 == 0;
    world_init(&guest->world, seed, scheduler);
    struct sim_disk *lun = sim_disk_new(&guest->world, &options);
    ring2_format(&guest->world, lun, &geometry);
    for (unsigned left = 2 + draw(guest, LIVES); left > 0; left--)
        live(guest, lun, left - 1);
    bool has_failed = failure[0] != '\0' ||
                      ring2_fsck_run(&guest->world, lun, failure, GUEST_LIVES_FAILURE_BYTES) != 0;
    sim_disk_free(lun);
    world_deinit(&guest->world);
    scheduler_free(scheduler);
    free(guest);
    return has_failed;
}
