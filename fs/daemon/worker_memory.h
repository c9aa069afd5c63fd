// SPDX-License-Identifier: Apache-2.0
// How a worker divides the memory of the mount option `cache=`.
#pragma once

#include <stdint.h>

struct mount_options;

struct worker_memory {
    uint64_t metadata_bytes;
    uint64_t read_bytes; // base/block/read_cache.h
    uint64_t held_bytes; // fs/files/held_appends.h, and as much again for fs/data/intent_log.h
};

uint32_t worker_lane_count(const struct mount_options *options);
struct worker_memory worker_memory_plan(const struct mount_options *options);
