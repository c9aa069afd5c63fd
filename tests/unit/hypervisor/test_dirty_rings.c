// SPDX-License-Identifier: Apache-2.0
// The reset of a dirty ring, against a KVM that a signal interrupts halfway. It has then taken
// entries off the ring whose pages stay writable, and reports success.
#include <linux/kvm.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "hypervisor/engine/native/machine/dirty_rings.h"

enum { WRITTEN = 100 };

static struct {
    struct kvm_dirty_gfn entries[DIRTY_RING_ENTRIES];
    unsigned next;
    int signal; // that arrives during the first reset
    bool has_lost_pages;
} kvm;

static bool interrupts(int signal)
{
    sigset_t blocked;
    pthread_sigmask(SIG_BLOCK, NULL, &blocked);
    return sigismember(&blocked, signal) == 0;
}

int fake_ioctl(int file, unsigned long request, ...) __asm__("__wrap_ioctl");

int fake_ioctl(int file, unsigned long request, ...)
{
    (void)file;
    assert_int_equal(request, KVM_RESET_DIRTY_RINGS);
    bool is_cut = kvm.next == 0 && interrupts(kvm.signal);
    kvm.has_lost_pages |= is_cut;
    while (kvm.next < (is_cut ? WRITTEN / 2 : WRITTEN))
        kvm.entries[kvm.next++].flags = 0;
    return (int)kvm.next;
}

// Returns whether the rings know of a loss.
static bool empty_with(int signal)
{
    struct dirty_rings rings = {.are_in_use = true, .count = 1, .each[0].entries = kvm.entries};
    kvm.next = 0;
    kvm.signal = signal;
    kvm.has_lost_pages = false;
    for (unsigned i = 0; i < WRITTEN; i++)
        kvm.entries[i] = (struct kvm_dirty_gfn){.flags = KVM_DIRTY_GFN_F_DIRTY, .offset = i};
    assert_true(dirty_rings_empty(&rings, &(struct guest_ram){.region_count = 0}, -1, 0, 1));
    assert_int_equal(kvm.next, WRITTEN);
    return rings.have_lost_pages;
}

static void test_a_signal_waits_for_the_reset(void **state)
{
    (void)state;
    assert_false(empty_with(SIGUSR1));
    assert_false(kvm.has_lost_pages);
    assert_true(interrupts(SIGUSR1));
}

static void test_a_stop_counts_as_a_loss(void **state)
{
    (void)state;
    assert_true(empty_with(SIGSTOP));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_signal_waits_for_the_reset),
        cmocka_unit_test(test_a_stop_counts_as_a_loss),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
