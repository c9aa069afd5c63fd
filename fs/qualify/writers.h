// SPDX-License-Identifier: Apache-2.0
// A deep queue of writes to this host's region. Each thread rewrites a slice of its own with rising
// versions, and keeps trying after an error, as a host does that has not noticed its fence.
#pragma once

#include <pthread.h>

#include "fs/qualify/trial.h"

enum { WRITER_COUNT = 32 };

struct writer {
    struct writers *all;
    const struct subject_path *path;
    pthread_t thread;
    uint64_t offset;
    _Atomic uint64_t acknowledged; // the latest version
};

struct writers {
    struct trial *trial;
    bool reads_back;
    atomic_bool must_stop, has_lost_write;
    unsigned count;
    struct writer each[WRITER_COUNT];
};

// Returns when each thread has written once. They use all paths, or during the watch the device.
// `reads_back`: each write is verified before the next one.
void writers_start(struct writers *writers, struct trial *trial, bool reads_back);
// Waits for the writes in flight, and fails the running check if an acknowledged one is missing.
void writers_stop(struct writers *writers);
