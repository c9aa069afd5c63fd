// SPDX-License-Identifier: Apache-2.0
// An exported disk from the socket to the LUN, over a fake volume whose one file is the LUN from
// end to end. Each test runs its client, a front end with its guest, in a child process.
#pragma once

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/block/lun_map.h"
#include "base/runtime/environment.h"
#include "fs/export/export.h"
#include "tests/unit/fs/fake_volume.h"
#include "tests/vhost/front.h"

enum { LUN_BYTES = 4 << 20, BLOCK = 4096 };

// What client and daemon tell each other.
struct signs {
    atomic_bool is_full;       // the volume
    atomic_bool must_delete;   // the export, while the client is there
    atomic_uint waiting_count; // as the export shows it
    atomic_uint wait_count,
        space_wait_count; // for `lunfs locks --waiters`: all, writes without space
};

struct export_world {
    struct signs *signs;
    char directory[32], lun[64], socket[64];
    int backing;
    struct lun_map luns; // that one
    bool made_run_directory;
    struct environment *environment;
    struct fake_volume fake;
    struct exports *exports;
    struct export_options options;
    struct export_status status; // as it stood at the end
    struct environment_timer timer;
    pid_t client;
    int client_status;
};

extern struct export_world world;

int setup(void **state);
int teardown(void **state);
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

// Exports the disk with `world.options`, and serves it until the client has ended.
void run(void (*client)(void));

// --- in the client -------------------------------------------------------------------------------

#define EXPECT(condition)                                                                          \
    do {                                                                                           \
        if (!(condition)) {                                                                        \
            fprintf(stderr, "%s:%d: not so: %s (errno %d)\n", __FILE__, __LINE__, #condition,      \
                    errno);                                                                        \
            _exit(1);                                                                              \
        }                                                                                          \
    } while (0)

struct front *connect_with(unsigned queues, bool is_simple);
uint8_t transfer(struct front *front, uint32_t type, uint64_t sector, size_t length);
void fill(uint8_t *bytes, size_t length, unsigned seed);
// While a guest is moved its hypervisor must know which pages the disk writes to. Returns the log.
const uint8_t *log_writes(struct front *front);
