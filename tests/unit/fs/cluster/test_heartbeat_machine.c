// SPDX-License-Identifier: Apache-2.0
// What a heartbeat does before its first beat and after a stall; the rest of its life is the
// simulator's.
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/block/block_device.h"
#include "fs/cluster/fencing/heartbeat_machine.h"

enum { SLOT = 1, OURS = 100, OTHERS = 99 };

static struct heartbeat_machine machine;
static const struct geometry geometry = {.slot_count = 4, .slot_table_block = 32};
static _Alignas(BLOCK_BYTES) uint8_t buffer[BLOCK_BYTES];

static uint64_t now_ns;

static int setup(void **state)
{
    struct heartbeat_config config = {.lease = lease_config_default(1000000000),
                                      .geometry = &geometry,
                                      .slot = SLOT,
                                      .node_id = 1,
                                      .incarnation = OURS,
                                      .state = HEARTBEAT_JOINING,
                                      .watch_ns = 500000000};
    (void)state;
    now_ns = 1;
    heartbeat_machine_init(&machine, &config, buffer, now_ns);
    return 0;
}

static void expect(enum heartbeat_io_type type)
{
    assert_int_equal(heartbeat_machine_next(&machine, now_ns)->type, type);
}

static void read_mailbox(uint64_t victim_incarnation)
{
    struct mailbox_content content = {.victim_incarnation = victim_incarnation};
    expect(HEARTBEAT_IO_READ_MAILBOX);
    mailbox_encode(buffer, &geometry, SLOT, &content);
    heartbeat_machine_completed(&machine, 0, now_ns);
}

static void read_slot(enum heartbeat_state state, uint64_t incarnation)
{
    struct heartbeat_content content = {.state = state, .incarnation = incarnation};
    expect(HEARTBEAT_IO_READ_BEAT);
    heartbeat_encode(buffer, &geometry, SLOT, &content);
    heartbeat_machine_completed(&machine, 0, now_ns);
}

// Whoever has not beaten has no last word either: the slot is somebody else's by now.
static void expect_silence(enum heartbeat_end end)
{
    assert_int_equal(machine.end, end);
    heartbeat_machine_set_state(&machine, HEARTBEAT_STOPPED);
    expect(HEARTBEAT_IO_NONE);
}

static void test_a_free_slot_is_taken(void **state)
{
    (void)state;
    read_mailbox(OTHERS);
    read_slot(HEARTBEAT_FREE, OTHERS);
    expect(HEARTBEAT_IO_WRITE_BEAT);
    assert_int_equal(machine.end, HEARTBEAT_ALIVE);
}

static void test_a_note_ends_it(void **state)
{
    (void)state;
    read_mailbox(OURS);
    expect_silence(HEARTBEAT_END_POISONED);
}

static void test_a_slot_in_use_is_left_alone(void **state)
{
    static const enum heartbeat_state states[] = {HEARTBEAT_JOINING, HEARTBEAT_RUNNING,
                                                  HEARTBEAT_SUSPENDED, HEARTBEAT_STOPPED};
    for (size_t i = 0; i < sizeof(states) / sizeof(states[0]); i++) {
        setup(state);
        read_mailbox(0);
        read_slot(states[i], OTHERS);
        expect_silence(HEARTBEAT_END_SLOT);
    }
}

static void test_what_cannot_be_read_is_in_use(void **state)
{
    (void)state;
    read_mailbox(0);
    expect(HEARTBEAT_IO_READ_BEAT);
    memset(buffer, 0, sizeof(buffer));
    heartbeat_machine_completed(&machine, 0, now_ns);
    expect_silence(HEARTBEAT_END_SLOT);
}

static void test_an_error_is_no_answer(void **state)
{
    (void)state;
    read_mailbox(0);
    expect(HEARTBEAT_IO_READ_BEAT);
    heartbeat_machine_completed(&machine, -5, now_ns);
    const struct heartbeat_io *io = heartbeat_machine_next(&machine, now_ns);
    assert_int_equal(io->type, HEARTBEAT_IO_NONE);
    io = heartbeat_machine_next(&machine, io->wake_ns);
    assert_int_equal(io->type, HEARTBEAT_IO_READ_BEAT);
}

// --- renewing an expired lease (rule 47) -------------------------------------------------------

#define SECOND_NS ((uint64_t)1000000000)

static void write_beat(void)
{
    expect(HEARTBEAT_IO_WRITE_BEAT);
    heartbeat_machine_completed(&machine, 0, now_ns);
}

static void read_claim(enum claim_purpose purpose)
{
    const struct block_expectation is = {
        .format_id = geometry.format_id, .address = FORMAT_CLAIM_BLOCK, .type = BLOCK_TYPE_CLAIM};
    expect(HEARTBEAT_IO_READ_CLAIM);
    memset(buffer, 0, sizeof(buffer));
    format_block_init(buffer, &is);
    ((struct claim_disk *)(void *)buffer)->purpose = le32_make(purpose);
    format_block_seal(buffer, 1);
    heartbeat_machine_completed(&machine, 0, now_ns);
}

static void run_and_stall(void)
{
    heartbeat_machine_allow_renewal(&machine);
    read_mailbox(0);
    read_slot(HEARTBEAT_FREE, OTHERS);
    write_beat();
    read_mailbox(0);
    assert_true(lease_is_valid(&machine.lease, now_ns));
    now_ns += 300 * SECOND_NS;
}

static void probe(void)
{
    read_claim(CLAIM_CLUSTER);
    read_mailbox(0);
    read_slot(HEARTBEAT_RUNNING, OURS);
}

static void test_lease_is_renewed_after_the_last_check(void **state)
{
    (void)state;
    run_and_stall();
    probe();
    write_beat();
    read_mailbox(0);
    assert_false(lease_is_valid(&machine.lease, now_ns));
    read_claim(CLAIM_CLUSTER);
    assert_true(lease_is_valid(&machine.lease, now_ns));
}

// Each I/O takes more than half a beat, so the next beat is due whenever a round ends.
static void test_slow_lun_still_gets_looks(void **state)
{
    unsigned look_count = 0;
    (void)state;
    heartbeat_machine_allow_renewal(&machine);
    read_mailbox(0);
    read_slot(HEARTBEAT_FREE, OTHERS);
    write_beat();
    read_mailbox(0);
    expect(HEARTBEAT_IO_NONE);
    heartbeat_machine_watch(&machine, SLOT + 1, true);
    for (now_ns += SECOND_NS; now_ns < 60 * SECOND_NS;) {
        look_count += heartbeat_machine_next(&machine, now_ns)->type == HEARTBEAT_IO_READ_SLOT;
        now_ns += SECOND_NS * 6 / 10;
        mailbox_encode(buffer, &geometry, SLOT, &(struct mailbox_content){0});
        heartbeat_machine_completed(&machine, 0, now_ns);
        assert_true(lease_is_valid(&machine.lease, now_ns));
    }
    assert_true(look_count >= 4);
}

static void test_tool_that_took_the_volume_prevents_renewal(void **state)
{
    static const enum claim_purpose purposes[] = {CLAIM_FSCK, CLAIM_MKFS, CLAIM_TOOL, CLAIM_IDLE};
    for (size_t i = 0; i < sizeof(purposes) / sizeof(purposes[0]); i++) {
        setup(state);
        run_and_stall();
        read_claim(purposes[i]);
        expect_silence(HEARTBEAT_END_SLOT);

        setup(state); // it took the claim just after the probe
        run_and_stall();
        probe();
        write_beat();
        read_mailbox(0);
        read_claim(purposes[i]);
        expect_silence(HEARTBEAT_END_SLOT);
        assert_false(lease_is_valid(&machine.lease, now_ns));
    }
}

// The note against this node may have been overwritten by one against its successor.
static void test_recovered_node_does_not_beat(void **state)
{
    for (int has_successor = 0; has_successor <= 1; has_successor++) {
        setup(state);
        run_and_stall();
        read_claim(CLAIM_CLUSTER);
        read_mailbox(OTHERS);
        read_slot(has_successor ? HEARTBEAT_RUNNING : HEARTBEAT_FREE,
                  has_successor ? OTHERS : OURS);
        expect_silence(HEARTBEAT_END_SLOT);
    }
}

static void test_old_probe_is_repeated(void **state)
{
    (void)state;
    run_and_stall();
    probe();
    now_ns += lease_probe_window_ns(&machine.config.lease);
    probe();
    write_beat();
}

static void test_stall_timeout_ends_it(void **state)
{
    (void)state;
    machine.config.lease.stall_timeout_ns = 200 * SECOND_NS;
    run_and_stall();
    expect(HEARTBEAT_IO_NONE);
    expect_silence(HEARTBEAT_END_STALL);
}

static void look_at_victim(uint64_t incarnation)
{
    struct heartbeat_content content = {.state = HEARTBEAT_RUNNING, .incarnation = incarnation};
    assert_int_equal(machine.io.type, HEARTBEAT_IO_READ_SLOT);
    heartbeat_encode(buffer, &geometry, SLOT + 1, &content);
    heartbeat_machine_completed(&machine, 0, now_ns);
}

// The read began when the victim's predecessor still had the slot.
static void test_old_read_does_not_end_a_fence(void **state)
{
    (void)state;
    read_mailbox(0);
    read_slot(HEARTBEAT_FREE, OTHERS);
    write_beat();
    read_mailbox(0);
    heartbeat_machine_watch(&machine, SLOT + 1, true);
    expect(HEARTBEAT_IO_READ_SLOT);
    heartbeat_machine_fence(&machine, SLOT + 1, 8, 0, "it died");
    look_at_victim(7);
    expect(HEARTBEAT_IO_READ_SLOT);
    look_at_victim(8);
    assert_int_equal(machine.slots[SLOT + 1].fence_verdict, LEASE_FENCE_WAITING);
    expect(HEARTBEAT_IO_WRITE_NOTE);
}

// --- an unreadable heartbeat (rule 133) ----------------------------------------------------------

enum { VICTIM = SLOT + 1, VICTIM_LIFE = 8 };

struct victim {
    int error;          // of reads of its heartbeat
    bool write_repairs; // that
    bool has_note;
    uint64_t blank_ns; // of the first write of its heartbeat; 0: none
};

static int serve(struct victim *victim, const struct heartbeat_io *io)
{
    struct mailbox_content note = {.victim_incarnation = victim->has_note ? VICTIM_LIFE : 0};
    if (io->type == HEARTBEAT_IO_READ_MAILBOX || io->type == HEARTBEAT_IO_READ_NOTE)
        mailbox_encode(buffer, &geometry, io->slot, &note);
    victim->has_note |= io->type == HEARTBEAT_IO_WRITE_NOTE;
    if (io->type == HEARTBEAT_IO_WRITE_BLANK) {
        assert_true(victim->has_note);
        victim->blank_ns = victim->blank_ns != 0 ? victim->blank_ns : now_ns;
        victim->error = victim->write_repairs ? 0 : victim->error;
    }
    if (io->type != HEARTBEAT_IO_READ_SLOT)
        return 0;
    memset(buffer, 0, sizeof(buffer));
    return victim->error;
}

// Whether the fence completes within a minute. The victim's last heartbeat was seen long ago.
static bool is_fenced(struct victim *victim)
{
    setup(NULL);
    read_mailbox(0);
    read_slot(HEARTBEAT_FREE, OTHERS);
    write_beat();
    read_mailbox(0);
    heartbeat_machine_watch(&machine, VICTIM, true);
    expect(HEARTBEAT_IO_READ_SLOT);
    look_at_victim(VICTIM_LIFE);
    while (now_ns < 60 * SECOND_NS && machine.slots[VICTIM].fence_verdict != LEASE_FENCE_DONE) {
        if (now_ns > 20 * SECOND_NS)
            heartbeat_machine_fence(&machine, VICTIM, VICTIM_LIFE, 0, "it is silent");
        const struct heartbeat_io *io = heartbeat_machine_next(&machine, now_ns);
        if (io->type == HEARTBEAT_IO_NONE)
            now_ns = io->wake_ns;
        else
            heartbeat_machine_completed(&machine, serve(victim, io), now_ns);
    }
    assert_int_equal(machine.end, HEARTBEAT_ALIVE);
    return machine.slots[VICTIM].fence_verdict == LEASE_FENCE_DONE;
}

static void test_silence_counts_once_the_heartbeat_is_readable(void **state)
{
    struct victim repaired = {.error = -ENODATA, .write_repairs = true};
    struct victim stuck = {.error = -ENODATA};
    struct victim cut_off = {.error = -EIO, .write_repairs = true};
    (void)state;
    assert_true(is_fenced(&repaired));
    assert_true(now_ns >= repaired.blank_ns + lease_silence_ns(&machine.config.lease));
    assert_false(is_fenced(&stuck));
    assert_false(is_fenced(&cut_off));
    assert_int_equal(cut_off.blank_ns, 0);
}

// --- a large cluster (rule 72) -------------------------------------------------------------------

static const struct geometry large = {.slot_count = HEARTBEAT_SLOTS_MAX, .slot_table_block = 32};
static unsigned reads[HEARTBEAT_SLOTS_MAX];
static uint32_t silent_slot; // SLOT: none

static void answer(const struct heartbeat_io *io)
{
    struct heartbeat_content content = {.state = HEARTBEAT_FREE};
    if (io->type == HEARTBEAT_IO_READ_SLOT) {
        reads[io->slot]++;
        content =
            (struct heartbeat_content){.state = HEARTBEAT_RUNNING,
                                       .incarnation = 1 + io->slot,
                                       .beat = io->slot == silent_slot ? 0 : now_ns / SECOND_NS};
    }
    if (io->type == HEARTBEAT_IO_READ_MAILBOX)
        mailbox_encode(buffer, &large, io->slot, &(struct mailbox_content){0});
    else if (!io->is_write)
        heartbeat_encode(buffer, &large, io->slot, &content);
    heartbeat_machine_completed(&machine, 0, now_ns);
}

// Returns the reads of other slots in that time.
static unsigned run_for(unsigned seconds)
{
    unsigned sum = 0;
    memset(reads, 0, sizeof(reads));
    for (uint64_t end_ns = now_ns + seconds * SECOND_NS; now_ns < end_ns;) {
        const struct heartbeat_io *io = heartbeat_machine_next(&machine, now_ns);
        if (io->type == HEARTBEAT_IO_NONE)
            now_ns = io->wake_ns;
        else
            answer(io);
    }
    for (uint32_t slot = 0; slot < HEARTBEAT_SLOTS_MAX; slot++)
        sum += reads[slot];
    return sum;
}

static void start_among(uint32_t node_count)
{
    setup(NULL);
    machine.config.geometry = &large;
    silent_slot = SLOT;
    for (uint32_t slot = 0; slot < node_count; slot++)
        heartbeat_machine_watch(&machine, slot, slot != SLOT);
    run_for(10);
}

static void test_reads_do_not_grow_with_the_cluster(void **state)
{
    (void)state;
    for (uint32_t node_count = 2; node_count <= HEARTBEAT_SLOTS_MAX; node_count++) {
        start_among(node_count);
        assert_in_range(run_for(60), 120, 120 * HEARTBEAT_STEADY_READS_MAX + node_count);
        assert_true(reads[0] >= 14);
    }
}

static void test_a_silent_slot_is_read_at_the_full_rate(void **state)
{
    (void)state;
    start_among(HEARTBEAT_SLOTS_MAX);
    silent_slot = 7;
    run_for(9);
    run_for(10);
    assert_int_equal(reads[7], 20);
    assert_true(lease_watch_silent_ns(&machine.slots[7].watch) >= 14 * SECOND_NS);
}

int main(void)
{
#define TEST(function) cmocka_unit_test_setup(function, setup)
    const struct CMUnitTest tests[] = {
        TEST(test_a_free_slot_is_taken),
        TEST(test_a_note_ends_it),
        TEST(test_a_slot_in_use_is_left_alone),
        TEST(test_what_cannot_be_read_is_in_use),
        TEST(test_an_error_is_no_answer),
        TEST(test_lease_is_renewed_after_the_last_check),
        TEST(test_slow_lun_still_gets_looks),
        TEST(test_tool_that_took_the_volume_prevents_renewal),
        TEST(test_recovered_node_does_not_beat),
        TEST(test_old_probe_is_repeated),
        TEST(test_stall_timeout_ends_it),
        TEST(test_old_read_does_not_end_a_fence),
        TEST(test_silence_counts_once_the_heartbeat_is_readable),
        TEST(test_reads_do_not_grow_with_the_cluster),
        TEST(test_a_silent_slot_is_read_at_the_full_rate),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
