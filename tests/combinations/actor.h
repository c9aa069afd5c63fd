// SPDX-License-Identifier: Apache-2.0
// The threads of the exerciser and what they share. An actor takes one random step after another,
// beside all others. Only the controller ever runs alone: before and after a revert, and to change
// the phase.
#pragma once

#include <libaio.h>
#include <limits.h>
#include <pthread.h>
#include <stddef.h>

#include "base/random.h"
#include "tests/combinations/model.h"

enum {
    NODES = 3,
    WRITERS = 2 * NODES,
    EXPORTED_FILE = FILES - 1, // only the guest writes it
    STRIPE_SECTORS_MAX = 512,
};

enum way { WAY_BUFFERED, WAY_CACHED, WAY_DIRECT, WAY_COUNT };

// A file as one actor has it open. 0 and NULL: not open.
struct view {
    int descriptors[WAY_COUNT];
    uint64_t *map;
};

struct run {
    struct model model;
    const char *mount, *socket, *node_pids[NODES];
    pthread_rwlock_t turn;        // shared for a step, exclusive to run alone
    _Atomic unsigned fill_phase;  // odd while the volume may be full; changes only alone
    _Atomic bool is_reverting;    // writers use the old files, copiers revert too; changes alone
    atomic_flag is_defragmenting; // a file has one such job at a time
    struct actor *actors;
    size_t actor_count;
    _Atomic bool must_stop, has_failed;
};

struct actor {
    struct run *run;
    void (*step)(struct actor *actor);
    unsigned node, writer; // `writer`: which stripes are its own
    struct random random;
    pthread_t thread;
    _Atomic(const char *) call; // under way, or the last one
    _Atomic int64_t since_ms;   // of that call; 0: it has ended
    _Atomic bool has_ended;
    int64_t longest_ms;
    unsigned long call_count, full_count;
    struct view views[FILES];
    io_context_t aio;
    struct front *front;
    uint64_t *data;   // FILE_BYTES, aligned
    uint32_t *oldest; // FILES * SECTORS
};

// --- actor.c -------------------------------------------------------------------------------------

int64_t clock_ms(void);
unsigned actor_below(struct actor *actor, unsigned end);
// Around each call into the product, for the watchdog.
void actor_begin(struct actor *actor, const char *call);
// True if `result` is not negative. -ENOSPC is right while the volume may be full, and only then.
bool actor_end(struct actor *actor, long result);
void actor_fail(struct actor *actor, const char *format, ...) __attribute__((format(printf, 2, 3)));
// `name` below the mount as this process reaches it on `node`.
void actor_path(const struct actor *actor, unsigned node, const char *name, char path[PATH_MAX]);
// Runs a shell command in the mount's root on the actor's node; its exit status is checked.
bool actor_command(struct actor *actor, const char *call, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
const char *file_name(unsigned file);

// --- io_steps.c ----------------------------------------------------------------------------------

void writer_step(struct actor *actor);
void guest_step(struct actor *actor);
// The actor is not running. The first also collects the errors of earlier writeback.
void actor_sync_files(struct actor *actor);
void actor_open_files(struct actor *actor);
void actor_close_files(struct actor *actor);

// --- tool_steps.c --------------------------------------------------------------------------------

void copier_step(struct actor *actor);
// Takes the turn by itself.
void controller_step(struct actor *actor);
// Reads each file on each node. Nobody else is running.
void actor_verify_files(struct actor *actor);
