// SPDX-License-Identifier: Apache-2.0
// One migratable disk and three nodes (fs/export/ownership.h). Guests boot, pause, reset, migrate,
// resume on both sides and are killed; workers die, also before they have saved their state; nodes
// leave the cluster.
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum { MIGRATIONS_FAILURE_BYTES = 512 };

// One seeded run. True if two guests had the disk at once, a guest continued after another one had
// written, or a guest did not get the disk that was due to it: `failure` says which.
bool migrations_run(uint64_t seed, char failure[MIGRATIONS_FAILURE_BYTES]);
