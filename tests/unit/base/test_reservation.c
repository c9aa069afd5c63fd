// SPDX-License-Identifier: Apache-2.0
// What a life asks of the LUN's reservations (base/block/reservation.h), against a LUN that knows
// them.
#include <errno.h>
#include <linux/nvme_ioctl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/ioctl.h>

#include <cmocka.h>

#include "base/block/reservation.h"
#include "base/block/reservation_path.h"
#include "tests/sim/lib/reservations.h"

enum { N1_PATH = 1, N1_OTHER_PATH, N2_PATH, N3_PATH };

static struct world {
    struct sim_reservations lun;
    struct sim_host n1, n2, n3;
    unsigned drain_count;
    int nvme_answer;
    bool nvme_cannot_persist;
    uint32_t nvme_dword_10; // of the last command
} world;

static int setup(void **state)
{
    (void)state;
    world = (struct world){.n1 = {.reservations = &world.lun, .first = N1_PATH, .count = 2},
                           .n2 = {.reservations = &world.lun, .first = N2_PATH, .count = 1},
                           .n3 = {.reservations = &world.lun, .first = N3_PATH, .count = 1}};
    return 0;
}

static int act(struct sim_host *host, enum reservation_action action, uint64_t key, uint64_t victim)
{
    struct reservation_commands commands = sim_host_commands(host);
    return reservation_act(&commands, action, key, victim);
}

static void test_keys_name_lives(void **state)
{
    const uint64_t now_us = 1797606000000000; // an incarnation of December 2026
    (void)state;
    assert_int_not_equal(reservation_key(0, 0), 0);
    assert_int_not_equal(reservation_key(1, now_us), reservation_key(1, now_us + 1));
    assert_int_not_equal(reservation_key(1, now_us), reservation_key(2, now_us));
    assert_int_equal(reservation_key(2, now_us), now_us << 8 | 2);
}

static void test_fenced_life_is_refused(void **state)
{
    (void)state;
    assert_int_equal(act(&world.n1, RESERVATION_REGISTER, 11, 0), 0);
    assert_int_equal(act(&world.n2, RESERVATION_REGISTER, 22, 0), 0);
    assert_int_equal(act(&world.n2, RESERVATION_SHUT_OUT, 22, 11), 0);
    assert_false(sim_reservations_admit(&world.lun, N1_PATH));
    assert_false(sim_reservations_admit(&world.lun, N1_OTHER_PATH));
    assert_true(sim_reservations_admit(&world.lun, N2_PATH));
    // Whom it would fence is left alone: it learns that it is out itself.
    assert_int_equal(act(&world.n1, RESERVATION_SHUT_OUT, 11, 22), -EBADE);
    assert_true(sim_reservations_admit(&world.lun, N2_PATH));
}

// A conflict about the victim's key is none about ours.
static void test_key_that_is_gone(void **state)
{
    (void)state;
    act(&world.n1, RESERVATION_REGISTER, 11, 0);
    act(&world.n2, RESERVATION_REGISTER, 22, 0);
    act(&world.n3, RESERVATION_REGISTER, 33, 0);
    assert_int_equal(act(&world.n2, RESERVATION_SHUT_OUT, 22, 11), 0);
    assert_int_equal(act(&world.n3, RESERVATION_SHUT_OUT, 33, 11), -ENOENT);
    assert_int_equal(act(&world.n1, RESERVATION_REGISTER, 12, 0), 0); // its next life
    assert_int_equal(act(&world.n3, RESERVATION_SHUT_OUT, 33, 11), -ENOENT);
    assert_true(sim_reservations_admit(&world.lun, N1_PATH));
}

static void test_founder_clears_all_others(void **state)
{
    (void)state;
    act(&world.n2, RESERVATION_REGISTER, 21, 0);
    act(&world.n3, RESERVATION_REGISTER, 31, 0);
    act(&world.n2, RESERVATION_SHUT_OUT, 21, 99); // takes the reservation
    assert_int_equal(act(&world.n1, RESERVATION_REGISTER, 11, 0), 0);
    assert_int_equal(act(&world.n1, RESERVATION_CLEAR, 11, 0), 0);
    assert_true(sim_reservations_admit(&world.lun, N1_PATH));
    assert_true(sim_reservations_admit(&world.lun, N1_OTHER_PATH));
    assert_false(sim_reservations_admit(&world.lun, N2_PATH));
    assert_false(sim_reservations_admit(&world.lun, N3_PATH));
}

static void test_last_one_leaves_nothing(void **state)
{
    (void)state;
    act(&world.n1, RESERVATION_REGISTER, 11, 0);
    act(&world.n1, RESERVATION_CLEAR, 11, 0);
    act(&world.n2, RESERVATION_REGISTER, 22, 0);
    assert_int_equal(act(&world.n1, RESERVATION_UNREGISTER, 11, 0), 0);
    assert_false(sim_reservations_admit(&world.lun, N1_PATH));
    assert_int_equal(act(&world.n2, RESERVATION_UNREGISTER, 21, 0), -EBADE); // an earlier life's
    assert_int_equal(act(&world.n2, RESERVATION_UNREGISTER, 22, 0), 0);
    assert_true(sim_reservations_admit(&world.lun, N1_PATH));
}

static void test_others_way_to_reserve_is_respected(void **state)
{
    (void)state;
    world.lun.is_foreign = true;
    assert_int_equal(act(&world.n1, RESERVATION_REGISTER, 11, 0), 0);
    assert_int_equal(act(&world.n1, RESERVATION_CLEAR, 11, 0), -EBADE);
}

// --- draining ------------------------------------------------------------------------------------

static int count_drain(void *context, bool follows_preempt)
{
    (void)context, (void)follows_preempt;
    assert_false(sim_reservations_admit(&world.lun, N1_PATH));
    return world.drain_count++ == 0 ? -EIO : 0;
}

// n1 (two paths) and n2 are members of a reserved LUN.
static void form_cluster(void)
{
    assert_int_equal(act(&world.n2, RESERVATION_REGISTER, 22, 0), 0);
    assert_int_equal(act(&world.n2, RESERVATION_CLEAR, 22, 0), 0);
    assert_int_equal(act(&world.n1, RESERVATION_REGISTER, 11, 0), 0);
}

static void test_fence_fails_until_the_lun_is_drained(void **state)
{
    (void)state;
    form_cluster();
    world.n2.drain = count_drain;
    assert_int_equal(act(&world.n2, RESERVATION_SHUT_OUT, 22, 11), -EIO);
    assert_int_equal(act(&world.n2, RESERVATION_SHUT_OUT, 22, 11), -ENOENT);
    assert_int_equal(act(&world.n2, RESERVATION_DRAIN, 22, 11), 0);
    assert_int_equal(world.drain_count, 2);
}

// --- several paths -------------------------------------------------------------------------------

static void test_path_that_was_down_gets_the_key(void **state)
{
    (void)state;
    world.n1.down = 1 << N1_PATH;
    form_cluster();
    assert_true(sim_reservations_admit(&world.lun, N1_OTHER_PATH));
    assert_int_equal(act(&world.n1, RESERVATION_CHECK, 11, 0), 0);
    assert_false(sim_reservations_admit(&world.lun, N1_PATH));
    world.n1.down = 0;
    assert_int_equal(act(&world.n1, RESERVATION_CHECK, 11, 0), RESERVATION_PATH_LACKS_KEY);
    assert_int_equal(act(&world.n1, RESERVATION_REPAIR, 11, 0), RESERVATION_PATH_LACKS_KEY);
    assert_int_equal(world.lun.keys[N1_PATH], 0);
    assert_int_equal(act(&world.n1, RESERVATION_ADD_PATHS, 11, 0), 0);
    assert_int_equal(world.lun.keys[N1_PATH], 11);
    assert_int_equal(world.n1.idle, 0);
}

static void test_fence_over_a_path_without_the_key(void **state)
{
    (void)state;
    world.n1.down = 1 << N1_OTHER_PATH;
    form_cluster();
    world.n1.down = 1 << N1_PATH;
    assert_int_equal(act(&world.n1, RESERVATION_SHUT_OUT, 11, 22), -EAGAIN);
    assert_int_equal(world.lun.keys[N1_OTHER_PATH], 0);
    assert_int_equal(act(&world.n1, RESERVATION_ADD_PATHS, 11, 0), 0);
    assert_int_equal(act(&world.n1, RESERVATION_SHUT_OUT, 11, 22), 0);
    assert_false(sim_reservations_admit(&world.lun, N2_PATH));
}

static void test_fenced_key_is_not_registered_again(void **state)
{
    static const enum reservation_action actions[] = {RESERVATION_CHECK, RESERVATION_REPAIR,
                                                      RESERVATION_RESTORE, RESERVATION_RESERVE,
                                                      RESERVATION_ADD_PATHS};
    (void)state;
    form_cluster();
    assert_int_equal(act(&world.n2, RESERVATION_SHUT_OUT, 22, 11), 0);
    for (size_t i = 0; i < sizeof(actions) / sizeof(actions[0]); i++)
        assert_int_equal(act(&world.n1, actions[i], 11, 0), -EBADE);
    assert_int_equal(world.lun.keys[N1_PATH] | world.lun.keys[N1_OTHER_PATH], 0);
}

static void fence_n1_now(void *context, unsigned nexus)
{
    (void)context;
    assert_int_equal(world.n1.idle, 1u << nexus);
    assert_int_equal(act(&world.n2, RESERVATION_SHUT_OUT, 22, 11), 0);
}

static void test_fence_while_a_path_is_added(void **state)
{
    (void)state;
    world.n1.down = 1 << N1_OTHER_PATH;
    form_cluster();
    world.n1.down = 0;
    world.n1.registers = fence_n1_now;
    assert_int_equal(act(&world.n1, RESERVATION_ADD_PATHS, 11, 0), RESERVATION_UNVERIFIED);
    assert_int_equal(world.lun.keys[N1_PATH] | world.lun.keys[N1_OTHER_PATH], 0);
}

// Two adapters with two paths each. The array keeps one registration for an adapter.
static void test_shared_registration_is_no_witness(void **state)
{
    enum { FIRST = 8 };
    for (int round = 0; round < 8; round++) {
        bool is_fenced = round & 1;
        setup(state);
        world.n1.first = FIRST;
        world.n1.count = 4;
        world.lun.same_as[FIRST + 1] = FIRST;
        world.lun.same_as[FIRST + 3] = FIRST + 2;
        world.lun.lists_shared_twice = round & 2;
        world.n1.down = 3 << (FIRST + 2);
        form_cluster();
        world.n1.down = round & 4 ? 3 << FIRST : 0;
        world.n1.registers = is_fenced ? fence_n1_now : NULL;
        assert_int_equal(act(&world.n1, RESERVATION_ADD_PATHS, 11, 0),
                         is_fenced ? RESERVATION_UNVERIFIED : 0);
        assert_int_equal(sim_reservations_admit(&world.lun, FIRST + 3), !is_fenced);
    }
}

static void test_refused_path_is_registered_anew(void **state)
{
    (void)state;
    form_cluster();
    world.lun.is_refused[N1_OTHER_PATH] = true;
    assert_int_equal(act(&world.n1, RESERVATION_REPAIR, 11, 0), RESERVATION_PATH_LACKS_KEY);
    assert_int_equal(act(&world.n1, RESERVATION_ADD_PATHS, 11, 0), 0);
    assert_true(sim_reservations_admit(&world.lun, N1_OTHER_PATH));
    world.lun.is_refused[N1_PATH] = true;
    assert_int_equal(act(&world.n1, RESERVATION_RENEW, 11, 0), 0);
    assert_true(sim_reservations_admit(&world.lun, N1_PATH));
}

static void test_path_to_another_lun_gets_no_key(void **state)
{
    for (unsigned stray = N1_PATH; stray <= N1_OTHER_PATH; stray++) {
        setup(state);
        form_cluster();
        world.lun.keys[stray] = 0;
        world.n1.astray = 1u << stray;
        assert_int_equal(act(&world.n1, RESERVATION_CHECK, 11, 0), RESERVATION_PATH_LACKS_KEY);
        assert_int_equal(act(&world.n1, RESERVATION_FIND, 11, 22), 0);
        assert_int_equal(act(&world.n1, RESERVATION_ADD_PATHS, 11, 0), RESERVATION_PATH_ASTRAY);
        assert_int_equal(world.lun.keys[stray], 0);
        assert_int_equal(world.n1.idle, 1u << stray);
    }
}

static void test_lun_that_cannot_preempt_keeps_no_key(void **state)
{
    (void)state;
    static const int answers[] = {-EOPNOTSUPP, -EINVAL, -EPERM, 0};
    world.lun.ignores_preempts = true;
    for (size_t i = 0; i < sizeof(answers) / sizeof(answers[0]); i++) {
        world.lun.preempt_error = answers[i];
        assert_int_equal(act(&world.n1, RESERVATION_REGISTER, 11, 0), RESERVATION_CANNOT_PREEMPT);
        assert_int_equal(world.lun.keys[N1_PATH] | world.lun.keys[N1_OTHER_PATH], 0);
    }
}

static void test_unanswered_rehearsal_proves_nothing(void **state)
{
    (void)state;
    world.lun.preempt_error = -EIO;
    assert_int_equal(act(&world.n1, RESERVATION_REGISTER, 11, 0), -EIO);
    world.lun.preempt_error = -ENOLINK;
    assert_int_equal(act(&world.n1, RESERVATION_REGISTER, 11, 0), -ENOLINK);
    assert_int_equal(world.lun.keys[N1_PATH], 11);
    world.lun.preempt_error = 0;
    world.lun.preempts_absent_keys = true;
    assert_int_equal(act(&world.n1, RESERVATION_REGISTER, 11, 0), 0);
}

static void test_twin_is_recognised(void **state)
{
    (void)state;
    form_cluster();
    assert_int_equal(act(&world.n3, RESERVATION_IS_TWIN, 0, 22), -ENOENT);
    world.lun.same_as[N3_PATH] = N2_PATH;
    assert_int_equal(act(&world.n3, RESERVATION_IS_TWIN, 0, 22), 0);
    assert_int_equal(act(&world.n3, RESERVATION_IS_TWIN, 0, 11), -ENOENT);
    assert_int_equal(world.lun.keys[N2_PATH], 22);
}

static void lose_path(void *context, unsigned nexus)
{
    (void)context;
    world.n1.down |= 1u << nexus;
}

static void test_path_that_fails_after_its_registration(void **state)
{
    (void)state;
    form_cluster();
    world.lun.keys[N1_OTHER_PATH] = 0;
    world.n1.registers = lose_path;
    assert_int_equal(act(&world.n1, RESERVATION_ADD_PATHS, 11, 0), 0);
    world.lun.keys[N1_PATH] = 0;
    assert_int_equal(act(&world.n1, RESERVATION_ADD_PATHS, 11, 0), RESERVATION_UNVERIFIED);
}

static void test_earlier_key_leaves_a_path_that_is_down(void **state)
{
    (void)state;
    form_cluster();
    act(&world.n1, RESERVATION_REGISTER, reservation_key(1, 100), 0);
    world.n1.down = 1 << N1_PATH;
    assert_int_equal(act(&world.n1, RESERVATION_RENEW, reservation_key(1, 200), 0), 0);
    assert_false(sim_reservations_admit(&world.lun, N1_PATH));
    assert_int_equal(world.lun.keys[N1_OTHER_PATH], reservation_key(1, 200));
    assert_int_equal(world.lun.keys[N2_PATH], 22);
}

// --- an array that has lost its keys -------------------------------------------------------------

static void test_keys_are_restored_before_the_reservation(void **state)
{
    (void)state;
    form_cluster();
    world.lun = (struct sim_reservations){0};
    assert_int_equal(act(&world.n1, RESERVATION_CHECK, 11, 0), -ENOKEY);
    assert_int_equal(act(&world.n1, RESERVATION_SHUT_OUT, 11, 22), -ENOKEY);
    assert_int_equal(act(&world.n1, RESERVATION_RESTORE, 11, 0), 0);
    assert_int_equal(act(&world.n1, RESERVATION_ADD_PATHS, 11, 0), -ENOLCK);
    assert_int_equal(act(&world.n1, RESERVATION_CHECK, 11, 0), -ENOLCK);
    assert_int_equal(act(&world.n1, RESERVATION_FIND, 11, 22), -ENOENT);
    assert_int_equal(act(&world.n2, RESERVATION_RESTORE, 22, 0), 0);
    assert_int_equal(act(&world.n1, RESERVATION_FIND, 11, 22), 0);
    assert_int_equal(act(&world.n1, RESERVATION_RESERVE, 11, 0), 0);
    assert_int_equal(act(&world.n2, RESERVATION_CHECK, 22, 0), 0);
    assert_false(sim_reservations_admit(&world.lun, N3_PATH));
}

static void fence_n2_now(void *context, unsigned nexus)
{
    (void)context, (void)nexus;
    assert_int_equal(act(&world.n1, RESERVATION_SHUT_OUT, 11, 22), -ENOENT);
}

static void test_fence_while_a_key_is_restored(void **state)
{
    (void)state;
    assert_int_equal(act(&world.n1, RESERVATION_RESTORE, 11, 0), 0);
    world.n2.registers = fence_n2_now;
    assert_int_equal(act(&world.n2, RESERVATION_RESTORE, 22, 0), RESERVATION_UNVERIFIED);
    assert_false(sim_reservations_admit(&world.lun, N2_PATH));
}

// A peer reserves while this host waits for a silent path.
static void test_key_is_restored_without_asking_other_paths(void **state)
{
    (void)state;
    world.n1.down = 1 << N1_OTHER_PATH;
    assert_int_equal(act(&world.n1, RESERVATION_RESTORE, 11, 0), 0);
    assert_int_equal(world.n1.timeouts, 0);
    world.lun = (struct sim_reservations){0};
    world.n1.down = 1 << N1_PATH;
    assert_int_equal(act(&world.n1, RESERVATION_RESTORE, 11, 0), 0);
    assert_int_equal(world.n1.timeouts, 1); // before the registration
    world.lun = (struct sim_reservations){0};
    world.n1.down = 0;
    world.n1.rejects = 1 << N1_PATH;
    assert_int_equal(act(&world.n1, RESERVATION_RESTORE, 11, 0), 0);
    assert_int_equal(world.lun.keys[N1_OTHER_PATH], 11);
}

// --- several LUNs --------------------------------------------------------------------------------

static int merged(enum reservation_action action, int first, int second)
{
    int result = 0;
    if (reservation_merge(action, first, &result))
        reservation_merge(action, second, &result);
    return result;
}

static void test_one_lun_does_not_hide_the_next(void **state)
{
    (void)state;
    assert_int_equal(merged(RESERVATION_CHECK, -ENOLCK, -ENOKEY), -ENOKEY);
    assert_int_equal(merged(RESERVATION_CHECK, -ENOKEY, -ENOLCK), -ENOKEY);
    assert_int_equal(merged(RESERVATION_CHECK, -ENOLCK, 0), -ENOLCK);
    assert_int_equal(merged(RESERVATION_REPAIR, -ENOLINK, -EBADE), -EBADE);
    assert_int_equal(merged(RESERVATION_ADD_PATHS, -EIO, RESERVATION_UNVERIFIED),
                     RESERVATION_UNVERIFIED);
    assert_int_equal(merged(RESERVATION_RESTORE, RESERVATION_UNVERIFIED, -EBADE),
                     RESERVATION_UNVERIFIED);
    assert_int_equal(merged(RESERVATION_CLEAR, RESERVATION_UNDRAINED, -EBADE), -EBADE);
    assert_int_equal(merged(RESERVATION_CLEAR, RESERVATION_UNDRAINED, 0), RESERVATION_UNDRAINED);
    assert_int_equal(merged(RESERVATION_SHUT_OUT, -ENOENT, 0), -ENOENT);
    assert_int_equal(merged(RESERVATION_SHUT_OUT, -EIO, -ENOENT), -EIO);
}

// --- NVMe status codes ---------------------------------------------------------------------------

// The linker sends the library's calls here.
int __wrap_ioctl(int descriptor, unsigned long request, ...); // NOLINT
int __wrap_ioctl(int descriptor, unsigned long request, ...)  // NOLINT
{
    va_list arguments;
    (void)descriptor;
    if (request == NVME_IOCTL_ID)
        return 1;
    assert_int_equal(request, NVME_IOCTL_IO_CMD);
    va_start(arguments, request);
    world.nvme_dword_10 = va_arg(arguments, struct nvme_passthru_cmd *)->cdw10;
    va_end(arguments);
    return world.nvme_cannot_persist && world.nvme_dword_10 >> 30 == 3 ? 0x2 : world.nvme_answer;
}

static int nvme_result(int answer)
{
    world.nvme_answer = answer;
    return reservation_protocol_nvme()->register_key(-1, 0, 11, false);
}

static void test_nvme_path_errors_are_not_refusals(void **state)
{
    (void)state;
    assert_int_equal(nvme_result(0x6), -EIO);           // internal error
    assert_int_equal(nvme_result(0x370), -ENOLINK);     // host path error
    assert_int_equal(nvme_result(0x2), -EOPNOTSUPP);    // invalid field
    assert_int_equal(nvme_result(0x303), -ENOLINK);     // ANA transition
    assert_int_equal(nvme_result(0x82), -EBUSY);        // namespace not ready
    assert_int_equal(nvme_result(0x4002), -EOPNOTSUPP); // invalid field, do not retry
    assert_int_equal(nvme_result(0x4083), -EBADE);
}

static void test_nvme_target_need_not_persist(void **state)
{
    (void)state;
    assert_int_equal(nvme_result(0), 0);
    assert_int_equal(world.nvme_dword_10 >> 30, 3);
    world.nvme_cannot_persist = true;
    assert_int_equal(nvme_result(0), 0);
    assert_int_equal(world.nvme_dword_10 >> 30, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_keys_name_lives, setup),
        cmocka_unit_test_setup(test_unanswered_rehearsal_proves_nothing, setup),
        cmocka_unit_test_setup(test_nvme_target_need_not_persist, setup),
        cmocka_unit_test(test_shared_registration_is_no_witness),
        cmocka_unit_test_setup(test_refused_path_is_registered_anew, setup),
        cmocka_unit_test_setup(test_path_to_another_lun_gets_no_key, setup),
        cmocka_unit_test_setup(test_lun_that_cannot_preempt_keeps_no_key, setup),
        cmocka_unit_test_setup(test_twin_is_recognised, setup),
        cmocka_unit_test_setup(test_fenced_life_is_refused, setup),
        cmocka_unit_test_setup(test_key_that_is_gone, setup),
        cmocka_unit_test_setup(test_founder_clears_all_others, setup),
        cmocka_unit_test_setup(test_last_one_leaves_nothing, setup),
        cmocka_unit_test_setup(test_others_way_to_reserve_is_respected, setup),
        cmocka_unit_test_setup(test_fence_fails_until_the_lun_is_drained, setup),
        cmocka_unit_test_setup(test_path_that_was_down_gets_the_key, setup),
        cmocka_unit_test_setup(test_fence_over_a_path_without_the_key, setup),
        cmocka_unit_test_setup(test_fenced_key_is_not_registered_again, setup),
        cmocka_unit_test_setup(test_fence_while_a_path_is_added, setup),
        cmocka_unit_test_setup(test_earlier_key_leaves_a_path_that_is_down, setup),
        cmocka_unit_test_setup(test_keys_are_restored_before_the_reservation, setup),
        cmocka_unit_test_setup(test_fence_while_a_key_is_restored, setup),
        cmocka_unit_test_setup(test_path_that_fails_after_its_registration, setup),
        cmocka_unit_test_setup(test_key_is_restored_without_asking_other_paths, setup),
        cmocka_unit_test_setup(test_one_lun_does_not_hide_the_next, setup),
        cmocka_unit_test_setup(test_nvme_path_errors_are_not_refusals, setup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
