// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/host/shutdown_turns.h"

#include <errno.h>
#include <pthread.h>
#include <sys/mman.h>

#include "base/check.h"

enum { AT_ONCE_MAX = 4, GATHER_MS = 2000 }; // for VMs whose descriptions are still being read
#define AT_ONCE_BYTES_MAX (UINT64_C(16) << 30)

struct turn {
    enum { TURN_UNKNOWN, TURN_WAITING, TURN_TAKEN, TURN_OVER } state;
    uint64_t bytes;
};

struct shutdown_turns {
    pthread_mutex_t lock;
    uint64_t begun_ms;
    size_t count;
    struct turn each[];
};

struct shutdown_turns *shutdown_turns_new(size_t vm_count, uint64_t now_ms)
{
    pthread_mutexattr_t shared;
    struct shutdown_turns *turns = mmap(NULL, sizeof(*turns) + vm_count * sizeof(turns->each[0]),
                                        PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    CHECK(turns != MAP_FAILED && pthread_mutexattr_init(&shared) == 0 &&
          pthread_mutexattr_setpshared(&shared, PTHREAD_PROCESS_SHARED) == 0 &&
          pthread_mutexattr_setrobust(&shared, PTHREAD_MUTEX_ROBUST) == 0 &&
          pthread_mutex_init(&turns->lock, &shared) == 0);
    turns->begun_ms = now_ms;
    turns->count = vm_count;
    return turns;
}

static void lock(struct shutdown_turns *turns)
{
    if (pthread_mutex_lock(&turns->lock) == EOWNERDEAD)
        pthread_mutex_consistent(&turns->lock);
}

static bool is_next(const struct shutdown_turns *turns, const struct turn *own, uint64_t now_ms)
{
    unsigned taken_count = 0;
    uint64_t bytes = own->bytes;
    for (const struct turn *other = turns->each; other < turns->each + turns->count; other++) {
        if ((other->state == TURN_UNKNOWN && now_ms < turns->begun_ms + GATHER_MS) ||
            (other->state == TURN_WAITING && other->bytes < own->bytes))
            return false;
        taken_count += other->state == TURN_TAKEN;
        bytes += other->state == TURN_TAKEN ? other->bytes : 0;
    }
    return taken_count == 0 || (taken_count < AT_ONCE_MAX && bytes <= AT_ONCE_BYTES_MAX);
}

bool shutdown_turns_ask(struct shutdown_turns *turns, size_t index, uint64_t memory_bytes,
                        uint64_t now_ms)
{
    struct turn *own = &turns->each[index];
    lock(turns);
    *own = (struct turn){TURN_WAITING, memory_bytes};
    bool has_turn = is_next(turns, own, now_ms);
    own->state = has_turn ? TURN_TAKEN : TURN_WAITING;
    pthread_mutex_unlock(&turns->lock);
    return has_turn;
}

void shutdown_turns_leave(struct shutdown_turns *turns, size_t index)
{
    lock(turns);
    turns->each[index].state = TURN_OVER;
    pthread_mutex_unlock(&turns->lock);
}
