// SPDX-License-Identifier: Apache-2.0
// The write cache between a drive and a storage that reorders requests, answers late, and loses all
// that was not flushed when its host dies. A sector holds the number of the write that has filled
// it.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/random.h"
#include "hypervisor/engine/native/devices/cache/write_cache.h"

enum { SECTOR = 512, PART = BLOCK_BUFFER_BYTES / SECTOR, SECTORS = 4 * PART };

struct disk {
    uint32_t sectors[SECTORS];
};

struct guest {
    struct disk view; // as the completed writes have left it
    uint32_t open, numbers[BLOCK_TAGS];
    struct block_request requests[BLOCK_TAGS];
};

static uint8_t buffers[BLOCK_STORAGE_TAGS][BLOCK_BUFFER_BYTES];
static struct world {
    struct random random;
    struct output_gate gate;
    struct cache_image image;
    struct write_cache cache;
    struct block_storage front;
    struct guest guest, of_standby;
    int standby_image;
    uint64_t sealed;
    uint32_t last_number, failed;
    struct disk current, durable;
    struct block_request requests[BLOCK_STORAGE_TAGS];
    enum { IDLE, SUBMITTED, EXECUTED } states[BLOCK_STORAGE_TAGS];
    bool fails_writes;
} w;

// Moves the request's numbers between a tag's buffer and a disk.
static void transfer(struct disk *disk, unsigned tag, const struct block_request *request)
{
    uint32_t *sectors = disk->sectors + request->offset / SECTOR;
    for (size_t i = 0; i < request->bytes / SECTOR; i++) {
        if (request->operation == BLOCK_READ)
            memcpy(buffers[tag] + i * SECTOR, &sectors[i], sizeof(*sectors));
        else if (request->operation == BLOCK_WRITE)
            memcpy(&sectors[i], buffers[tag] + i * SECTOR, sizeof(*sectors));
        else
            sectors[i] = 0;
    }
}

// --- the storage ---------------------------------------------------------------------------------

static void on_submit(void *context, unsigned tag, const struct block_request *request)
{
    (void)context;
    assert_int_equal(w.states[tag], IDLE);
    w.requests[tag] = *request;
    w.states[tag] = SUBMITTED;
}

static bool advance(unsigned tag)
{
    bool fails = w.fails_writes && w.requests[tag].operation == BLOCK_WRITE;
    if (w.states[tag] == IDLE)
        return false;
    w.states[tag] = w.states[tag] == SUBMITTED ? EXECUTED : IDLE;
    if (w.states[tag] == IDLE)
        write_cache_hear(&w.cache, tag, !fails);
    else if (w.requests[tag].operation == BLOCK_FLUSH)
        w.durable = w.current;
    else if (!fails)
        transfer(&w.current, tag, &w.requests[tag]);
    write_cache_work(&w.cache);
    return true;
}

static void settle(void)
{
    write_cache_work(&w.cache);
    for (unsigned tag = 0; tag < BLOCK_STORAGE_TAGS;)
        tag = advance(tag) ? 0 : tag + 1;
}

// --- the guest -----------------------------------------------------------------------------------

static void on_complete(void *context, unsigned tag, bool is_good)
{
    const struct block_request *request = &w.guest.requests[tag];
    const uint32_t *wanted = w.guest.view.sectors + request->offset / SECTOR;
    (void)context;
    assert_true(w.guest.open >> tag & 1);
    w.guest.open &= ~(1U << tag);
    w.failed |= (uint32_t)!is_good << tag;
    if (request->operation != BLOCK_READ)
        transfer(&w.guest.view, tag, request);
    for (size_t i = 0; i < request->bytes / SECTOR && request->operation == BLOCK_READ; i++)
        assert_memory_equal(buffers[tag] + i * SECTOR, &wanted[i], sizeof(*wanted));
}

static void submit(unsigned tag)
{
    for (size_t at = 0; at < w.guest.requests[tag].bytes; at += SECTOR)
        memcpy(buffers[tag] + at, &w.guest.numbers[tag], sizeof(uint32_t));
    w.front.submit(w.front.context, tag, &w.guest.requests[tag]);
    write_cache_work(&w.cache);
}

// Nothing happens if the tag is in use, or the result would depend on an open request.
static void ask(unsigned tag, enum block_operation operation, uint64_t sector, uint32_t count)
{
    const struct block_request request = {operation, sector * SECTOR, count * SECTOR, false};
    for (unsigned i = 0; i < BLOCK_TAGS; i++) {
        const struct block_request *other = &w.guest.requests[i];
        if ((w.guest.open >> i & 1) != 0 &&
            (i == tag || (other->offset < request.offset + request.bytes &&
                          request.offset < other->offset + other->bytes)))
            return;
    }
    w.guest.requests[tag] = request;
    w.guest.numbers[tag] = ++w.last_number;
    w.guest.open |= 1U << tag;
    submit(tag);
}

// --- the hosts -----------------------------------------------------------------------------------

static void start_host(void)
{
    const struct write_cache_wires wires = {
        {(uint8_t *)buffers, on_submit, NULL}, &w.gate, &w.image, on_complete, NULL, NULL};
    memset(w.states, 0, sizeof(w.states));
    w.gate = (struct output_gate){.is_closed = false};
    w.front = write_cache_init(&w.cache, &wires);
}

static int set_up(void **state)
{
    (void)state;
    memset(&w, 0, sizeof(w));
    w.standby_image = memfd_create("standby", 0);
    start_host();
    w.image.is_replicated = true;
    output_gate_close(&w.gate);
    return ftruncate(w.standby_image, CACHE_IMAGE_BYTES);
}

static int tear_down(void **state)
{
    (void)state;
    cache_image_close(&w.image);
    return close(w.standby_image);
}

static void make_checkpoint(void)
{
    const uint8_t *bytes;
    for (uint64_t page = 0;
         w.image.is_replicated && (bytes = cache_image_take_changed(&w.image, &page)) != NULL;)
        assert_true(
            pwrite(w.standby_image, bytes, CACHE_PAGE_BYTES, (off_t)page * CACHE_PAGE_BYTES) > 0);
    w.of_standby = w.guest;
    w.sealed = output_gate_seal(&w.gate);
}

static void commit_epoch(void)
{
    make_checkpoint();
    assert_true(output_gate_confirm(&w.gate, w.sealed));
    settle();
}

static void fail_over(void)
{
    for (size_t i = 0; i < SECTORS; i++) {
        if (random_one_in(&w.random, 2))
            w.current.sectors[i] = w.durable.sectors[i];
    }
    cache_image_close(&w.image);
    assert_true(cache_image_adopt(&w.image, w.standby_image, 0));
    start_host();
    w.guest = w.of_standby;
    for (unsigned tag = 0; tag < BLOCK_TAGS; tag++) {
        if ((w.of_standby.open >> tag & 1) != 0)
            submit(tag);
    }
}

// --- cases ---------------------------------------------------------------------------------------

static void a_write_waits_for_no_checkpoint_and_a_flush_for_one(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 200; i++) {
        ask(0, i % 2 == 0 ? BLOCK_WRITE : BLOCK_ZERO, i, 8);
        assert_true(w.guest.open == 0 && !w.gate.has_output);
    }
    ask(0, BLOCK_FLUSH, 0, 0);
    ask(1, BLOCK_WRITE, 0, 8);
    ask(2, BLOCK_READ, 0, 300);
    settle();
    assert_true(w.guest.open == 1 && w.gate.has_output && w.current.sectors[0] == 0);
    commit_epoch();
    assert_int_equal(w.guest.open, 0);
    assert_memory_equal(&w.durable, &w.guest.view, sizeof(w.durable));
    ask(0, BLOCK_FLUSH, 0, 0);
    settle();
    assert_true(w.guest.open == 0 && !w.gate.has_output);
}

static void a_full_cache_ends_the_epoch_and_makes_writes_wait(void **state)
{
    const uint32_t lengths[] = {1, PART},
                   counts[] = {CACHE_ENTRIES, (32 << 20) / BLOCK_BUFFER_BYTES};
    (void)state;
    for (size_t i = 0; i < 2; i++) {
        for (uint32_t count = 0; count <= counts[i]; count++) {
            assert_true(w.guest.open == 0 && w.gate.has_output == (count >= counts[i] / 2));
            ask(0, BLOCK_WRITE, count % PART, lengths[i]);
        }
        assert_int_equal(w.guest.open, 1);
        commit_epoch();
        commit_epoch();
        assert_memory_equal(&w.durable, &w.guest.view, sizeof(w.durable));
    }
}

// Equal lengths make the ends of the data meet exactly.
static void a_ring_that_is_always_full_overwrites_nothing(void **state)
{
    const struct cache_entry entry = {{BLOCK_WRITE, 0, BLOCK_BUFFER_BYTES, false}, 0, buffers[0]};
    (void)state;
    while (w.image.first < 200) {
        memcpy(buffers[0], &w.image.end, sizeof(w.image.end));
        if (!cache_image_append(&w.image, &entry))
            cache_image_drop(&w.image, w.image.first + 1);
        assert_memory_equal(cache_image_get(&w.image, w.image.first).data, &w.image.first,
                            sizeof(w.image.first));
    }
}

static void a_lost_write_fails_the_next_flush_even_on_the_standby(void **state)
{
    (void)state;
    w.fails_writes = true;
    ask(0, BLOCK_WRITE, 0, 1);
    commit_epoch();
    commit_epoch();
    fail_over();
    for (unsigned tag = 1; tag <= 2; tag++) {
        ask(tag, BLOCK_FLUSH, 0, 0);
        settle();
    }
    assert_true(w.guest.open == 0 && w.failed == 1U << 1);
}

static void a_write_from_before_the_standby_is_flushed(void **state)
{
    (void)state;
    output_gate_open(&w.gate);
    ask(0, BLOCK_WRITE, 0, 1);
    output_gate_close(&w.gate);
    settle();
    assert_true(w.guest.open == 0 && w.durable.sectors[0] == w.last_number);
}

static void a_damaged_image_is_refused(void **state)
{
    const le32_t beyond = le32_make(CACHE_DATA_PAGES);
    const off_t at =
        (off_t)CACHE_ENTRIES_PAGE * CACHE_PAGE_BYTES + offsetof(struct cache_entry_wire, data_page);
    (void)state;
    ask(0, BLOCK_WRITE, 0, 1);
    make_checkpoint();
    cache_image_close(&w.image);
    assert_int_equal(pwrite(w.standby_image, &beyond, sizeof(beyond), at), sizeof(beyond));
    assert_false(cache_image_adopt(&w.image, w.standby_image, 0));
}

static void take_steps(uint64_t count, uint64_t length_max)
{
    static const enum block_operation operations[] = {BLOCK_WRITE, BLOCK_WRITE, BLOCK_WRITE,
                                                      BLOCK_WRITE, BLOCK_WRITE, BLOCK_WRITE,
                                                      BLOCK_READ,  BLOCK_READ,  BLOCK_ZERO};
    while (count-- > 0) {
        uint64_t choice = random_below(&w.random, 400),
                 sector = random_below(&w.random, 3 * length_max);
        unsigned tag = (unsigned)random_below(&w.random, BLOCK_TAGS);
        uint32_t length = 1 + (uint32_t)random_below(&w.random, length_max);
        if (choice < 81)
            ask(tag, choice == 0 ? BLOCK_DISCARD : operations[choice % 9], sector, length);
        else if (choice < 84)
            ask(tag, BLOCK_FLUSH, 0, 0);
        else if (choice < 88 && w.gate.is_closed && !output_gate_confirm(&w.gate, w.sealed))
            make_checkpoint();
        else if (!advance(BLOCK_TAGS + tag % 4) &&
                 !advance(BLOCK_STORAGE_TAGS - 1 - (tag > 24 ? 0 : tag)))
            advance(tag);
    }
}

// Long runs of large writes wrap the rings. Every fourth standby is one that takes no caches.
static void the_disk_is_as_the_surviving_guest_remembers_it(void **state)
{
    for (uint64_t seed = 0; seed < 400; seed++) {
        uint64_t length_max = seed % 100 < 2 ? PART : 12;
        assert_int_equal(tear_down(state) | set_up(state), 0);
        random_init(&w.random, seed);
        w.image.is_replicated = seed % 4 != 3;
        take_steps(seed % 100 < 3 ? 40000 : random_below(&w.random, 3000), length_max);
        if (seed % 5 != 0)
            fail_over();
        output_gate_open(&w.gate);
        take_steps(random_below(&w.random, 60), length_max);
        settle();
        assert_true(w.guest.open == 0 && w.failed == 0 && w.image.first == w.image.end);
        assert_memory_equal(&w.current, &w.guest.view, sizeof(w.current));
    }
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(a_write_waits_for_no_checkpoint_and_a_flush_for_one),
        CASE(a_full_cache_ends_the_epoch_and_makes_writes_wait),
        CASE(a_ring_that_is_always_full_overwrites_nothing),
        CASE(a_lost_write_fails_the_next_flush_even_on_the_standby),
        CASE(a_write_from_before_the_standby_is_flushed),
        CASE(a_damaged_image_is_refused),
        CASE(the_disk_is_as_the_surviving_guest_remembers_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
