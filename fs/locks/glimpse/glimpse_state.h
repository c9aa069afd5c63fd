// SPDX-License-Identifier: Apache-2.0
// What the files of fs/locks/glimpse share. A set of peers has one bit for each index of `peers`.
#pragma once

#include <sys/queue.h>

#include "base/runtime/coroutine.h"
#include "base/runtime/environment.h"
#include "fs/locks/glimpse/glimpse.h"
#include "fs/locks/glimpse/glimpse_frame.h"

static_assert(DLM_NODES_MAX <= 64, "a set of peers is one word");

struct glimpses {
    struct environment_timer announce_timer; // first
    bool is_announce_armed;
    struct volume *volume;
    void (*send)(void *context, struct dlm_node to, const uint8_t *bytes, size_t length);
    void *context;

    uint64_t view_count;
    uint64_t peer_set;
    struct dlm_node peers[DLM_NODES_MAX];
    uint64_t stalled_until_ns[DLM_NODES_MAX];
    uint64_t any_stalled_until_ns;

    struct written_file *files;             // by inode
    TAILQ_HEAD(, written_file) unannounced; // oldest first

    uint64_t last_id;
    LIST_HEAD(, glimpse_call) calls; // this node's open questions
    glimpse_server *server;
    LIST_HEAD(, glimpse_job) jobs; // the questions that it is answering
    unsigned job_count;
    struct wait_queue job_ended;
};

static inline uint64_t glimpse_peer_bit(unsigned index)
{
    return UINT64_C(1) << index;
}

// To those of `peers` that still are.
void glimpses_send(struct glimpses *glimpses, uint64_t peers, const struct glimpse_frame *frame);

// glimpse_writers.c
void glimpse_writers_init(struct glimpses *glimpses);
void glimpse_writers_deinit(struct glimpses *glimpses);
// Forgets what `gone` have announced, and tells `joined` what this node writes.
void glimpse_writers_follow_peers(struct glimpses *glimpses, uint64_t gone, uint64_t joined);
void glimpse_writers_receive(struct glimpses *glimpses, unsigned peer,
                             const struct glimpse_frame *frame);
// The peers that write the file.
uint64_t glimpse_writers_of(const struct glimpses *glimpses, uint64_t inode);

// glimpse_calls.c
void glimpse_calls_decline(struct glimpses *glimpses, uint64_t peers);
void glimpse_calls_receive(struct glimpses *glimpses, unsigned peer,
                           const struct glimpse_frame *frame);

// glimpse_jobs.c
void glimpse_jobs_receive(struct glimpses *glimpses, unsigned peer,
                          const struct glimpse_frame *frame);
