// SPDX-License-Identifier: Apache-2.0
// The peers, and the dispatch of their frames.
#include "fs/locks/glimpse/glimpse.h"

#include "base/check.h"
#include "base/cleanup.h"
#include "base/memory.h"
#include "base/sabotage.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/glimpse/glimpse_state.h"
#include "fs/volume/volume.h"

static const uint64_t stall_report_life_ns = 2000000000;

struct glimpses *glimpses_new(struct volume *volume,
                              void (*send)(void *context, struct dlm_node to, const uint8_t *bytes,
                                           size_t length),
                              void *context)
{
    struct glimpses *glimpses = memory_new(sizeof(*glimpses));
    glimpses->volume = volume;
    glimpses->send = send;
    glimpses->context = context;
    wait_queue_init(&glimpses->job_ended);
    glimpse_writers_init(glimpses);
    return glimpses;
}

void glimpses_free(struct glimpses *glimpses)
{
    if (glimpses == NULL)
        return;
    CHECK(LIST_EMPTY(&glimpses->calls) && LIST_EMPTY(&glimpses->jobs));
    glimpse_writers_deinit(glimpses);
    free(glimpses);
}

// The index of a peer, or -1.
static int find_peer(const struct glimpses *glimpses, struct dlm_node node)
{
    for (uint64_t left = glimpses->peer_set; left != 0; left &= left - 1) {
        int index = __builtin_ctzll(left);
        const struct dlm_node *peer = &glimpses->peers[index];
        if (peer->node_id == node.node_id && peer->incarnation == node.incarnation)
            return index;
    }
    return -1;
}

void glimpses_set_peers(struct glimpses *glimpses, const struct dlm_node *peers, uint32_t count)
{
    uint64_t kept = 0;
    if (glimpses == NULL)
        return;
    CHECK(count < DLM_NODES_MAX);
    glimpses->view_count++;
    for (uint32_t i = 0; i < count; i++) {
        int index = find_peer(glimpses, peers[i]);
        kept |= index >= 0 ? glimpse_peer_bit((unsigned)index) : 0;
    }
    uint64_t gone = glimpses->peer_set & ~kept;
    glimpses->peer_set = kept;
    for (uint32_t i = 0; i < count; i++) {
        if (find_peer(glimpses, peers[i]) >= 0)
            continue;
        unsigned index = (unsigned)__builtin_ctzll(~glimpses->peer_set);
        glimpses->peer_set |= glimpse_peer_bit(index);
        glimpses->peers[index] = peers[i];
        glimpses->stalled_until_ns[index] = 0;
    }
    glimpse_calls_decline(glimpses, gone);
    glimpse_writers_follow_peers(glimpses, gone, glimpses->peer_set & ~kept);
}

uint64_t glimpses_view_count(const struct glimpses *glimpses)
{
    return glimpses != NULL ? glimpses->view_count : 0;
}

uint32_t glimpses_peer_count(const struct glimpses *glimpses)
{
    return glimpses != NULL ? (uint32_t)__builtin_popcountll(glimpses->peer_set) : 0;
}

void glimpses_send(struct glimpses *glimpses, uint64_t peers, const struct glimpse_frame *frame)
{
    peers &= glimpses->peer_set;
    if (peers == 0)
        return;
    size_t length = glimpse_frame_bytes(frame);
    CLEANUP_FREE uint8_t *bytes = memory_resize(NULL, length, 1);
    glimpse_frame_encode(frame, bytes);
    for (; peers != 0; peers &= peers - 1)
        glimpses->send(glimpses->context, glimpses->peers[__builtin_ctzll(peers)], bytes, length);
}

bool glimpses_receive(struct glimpses *glimpses, struct dlm_node from, const uint8_t *bytes,
                      size_t length)
{
    struct glimpse_frame frame;
    if (!glimpse_frame_decode(bytes, length, &frame))
        return false;
    int peer = glimpses != NULL ? find_peer(glimpses, from) : -1;
    if (peer < 0)
        return true;
    switch (frame.type) {
    case GLIMPSE_FRAME_WRITING:
    case GLIMPSE_FRAME_CLOSED:
        glimpse_writers_receive(glimpses, (unsigned)peer, &frame);
        break;
    case GLIMPSE_FRAME_QUESTION:
        glimpse_jobs_receive(glimpses, (unsigned)peer, &frame);
        break;
    case GLIMPSE_FRAME_ANSWER:
    case GLIMPSE_FRAME_DECLINED:
        glimpse_calls_receive(glimpses, (unsigned)peer, &frame);
        break;
    }
    return true;
}

void glimpses_note_stall(struct glimpses *glimpses, struct dlm_node peer)
{
    int index = glimpses != NULL ? find_peer(glimpses, peer) : -1;
    if (index < 0 || SABOTAGE(glimpse_ignores_stall))
        return;
    uint64_t now_ns = environment_boot_ns(glimpses->volume->environment);
    bool is_news = glimpses->stalled_until_ns[index] <= now_ns;
    glimpses->stalled_until_ns[index] = now_ns + stall_report_life_ns;
    glimpses->any_stalled_until_ns = now_ns + stall_report_life_ns;
    if (is_news && glimpses->volume->locks != NULL)
        lock_table_restart_looks(glimpses->volume->locks);
}

void glimpses_fail(struct glimpses *glimpses)
{
    if (glimpses != NULL)
        glimpse_calls_decline(glimpses, UINT64_MAX);
}
