// SPDX-License-Identifier: Apache-2.0
#include "fs/daemon/write_barrier.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/block/lun_map.h"
#include "base/check.h"
#include "base/memory.h"
#include "base/runtime/environment_event.h"
#include "fs/volume/gate.h"

enum {
    FIFO_PRIORITY = 50, // the heartbeat's
    BARRED_POLL_MS = 20,
    SLEEP_MS_MAX = 60000,
};

struct covered_lun {
    int descriptor; // the number that the rest of the worker uses
    int writable;   // its original description, which also holds the slot's lock (rule 9)
    int read_only;
};

struct write_barrier {
    struct gate *gate;
    uint64_t lease_ns;
    pthread_t thread;
    int stop_event;
    pthread_mutex_t lock; // of what follows
    bool is_barred;
    unsigned lun_count;
    struct covered_lun luns[LUN_COUNT_MAX + 1]; // and one that is only being tried
};

// Under the lock. A barrier that cannot keep its promise ends the worker.
static void apply(const struct write_barrier *barrier, const struct covered_lun *lun)
{
    int result =
        dup3(barrier->is_barred ? lun->read_only : lun->writable, lun->descriptor, O_CLOEXEC);
    CHECK(result == lun->descriptor);
}

static void set_barred(struct write_barrier *barrier, bool is_barred)
{
    if (barrier->is_barred == is_barred) // only this thread changes it
        return;
    pthread_mutex_lock(&barrier->lock);
    barrier->is_barred = is_barred;
    for (unsigned i = 0; i < barrier->lun_count; i++)
        apply(barrier, &barrier->luns[i]);
    pthread_mutex_unlock(&barrier->lock);
}

// Returns the milliseconds until the next step. The gate is closed for as long as any descriptor is
// read-only, and the guard relies on the barrier only while all of them are.
static int step(struct write_barrier *barrier)
{
    struct gate *gate = barrier->gate;
    uint64_t now_ns = environment_event_now_ns();
    uint64_t bar_at_ns = gate_bar_at_ns(gate, barrier->lease_ns);
    if (now_ns >= bar_at_ns) {
        atomic_store(&gate->is_barred, true);
        set_barred(barrier, true);
        gate_confirm_barrier(gate, barrier->lease_ns, environment_event_now_ns());
        return BARRED_POLL_MS;
    }
    atomic_store(&gate->barrier_until_ns, 0);
    set_barred(barrier, false);
    atomic_store(&gate->is_barred, false);
    // The first lease may begin at any time, and is not announced.
    uint64_t sleep_ns = bar_at_ns == UINT64_MAX ? barrier->lease_ns / 4 : bar_at_ns - now_ns;
    return sleep_ns / 1000000 < SLEEP_MS_MAX ? (int)(sleep_ns / 1000000) + 1 : SLEEP_MS_MAX;
}

static void *run(void *argument)
{
    struct write_barrier *barrier = argument;
    struct pollfd stop = {.fd = barrier->stop_event, .events = POLLIN};
    const struct sched_param priority = {.sched_priority = FIFO_PRIORITY};
    pthread_setname_np(pthread_self(), "lunfs-barrier");
    pthread_setschedparam(pthread_self(), SCHED_FIFO, &priority); // the heartbeat logs a refusal
    while (poll(&stop, 1, step(barrier)) <= 0)
        continue;
    return NULL;
}

static void barrier_free(struct write_barrier *barrier)
{
    if (barrier->stop_event >= 0)
        close(barrier->stop_event);
    pthread_mutex_destroy(&barrier->lock);
    free(barrier);
}

int write_barrier_start(struct gate *gate, uint64_t lease_ns, struct write_barrier **barrier)
{
    struct write_barrier *self = memory_new(sizeof(*self));
    self->gate = gate;
    self->lease_ns = lease_ns;
    pthread_mutex_init(&self->lock, NULL);
    self->stop_event = eventfd(0, EFD_CLOEXEC);
    int result = self->stop_event < 0 ? -errno : -pthread_create(&self->thread, NULL, run, self);
    if (result != 0) {
        barrier_free(self);
        return result;
    }
    *barrier = self;
    return 0;
}

void write_barrier_stop(struct write_barrier *barrier)
{
    if (barrier == NULL)
        return;
    CHECK(eventfd_write(barrier->stop_event, 1) == 0);
    pthread_join(barrier->thread, NULL);
    while (barrier->lun_count > 0)
        write_barrier_remove(barrier, barrier->luns[0].descriptor);
    barrier_free(barrier);
}

int write_barrier_add(struct write_barrier *barrier, int descriptor)
{
    char path[32];
    snprintf(path, sizeof(path), "/proc/self/fd/%d", descriptor);
    int flags = O_RDONLY | O_CLOEXEC | (fcntl(descriptor, F_GETFL) & O_DIRECT);
    struct covered_lun lun = {.descriptor = descriptor, .read_only = open(path, flags)};
    if (lun.read_only < 0)
        return -errno;
    lun.writable = fcntl(descriptor, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    if (lun.writable < 0) {
        int error = -errno;
        close(lun.read_only);
        return error;
    }
    pthread_mutex_lock(&barrier->lock);
    CHECK(barrier->lun_count <= LUN_COUNT_MAX);
    barrier->luns[barrier->lun_count++] = lun;
    apply(barrier, &lun); // also if it changes nothing: the first call may have to page its code in
    pthread_mutex_unlock(&barrier->lock);
    return 0;
}

void write_barrier_remove(struct write_barrier *barrier, int descriptor)
{
    struct covered_lun removed = {.descriptor = -1};
    pthread_mutex_lock(&barrier->lock);
    for (unsigned i = 0; i < barrier->lun_count && removed.descriptor < 0; i++) {
        if (barrier->luns[i].descriptor != descriptor)
            continue;
        removed = barrier->luns[i];
        barrier->luns[i] = barrier->luns[--barrier->lun_count];
    }
    pthread_mutex_unlock(&barrier->lock);
    if (removed.descriptor < 0)
        return;
    close(removed.writable);
    close(removed.read_only);
}
