// SPDX-License-Identifier: Apache-2.0
// A glimpse is a read-only question about an inode, which the node that holds its lock answers. The
// lock stays where it is (rule 140).
//
//   n2  opens D for writing ── 1 s ── WRITING D ─►          answers from its cache ─► writes on
//   n1                                             stat D: QUESTION ─┘       └─ ANSWER
//
// Two hints say whom to ask: nodes announce the files that they keep open for writing, and a node
// that cannot reach the LUN is asked about any inode. A wrong hint costs only time, because a node
// answers only while it holds the lock. Otherwise it declines, and the asker takes the lock.
//
// This layer carries bytes; fs/looks gives them their meaning. Metadata thread only. Every function
// but glimpses_new accepts NULL, which is a node that has no cluster.
#pragma once

#include <errno.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "dlm/dlm.h"

struct glimpses;
struct volume;

enum {
    GLIMPSE_ANSWER_BYTES_MAX = 32 << 10,
    GLIMPSE_NAME_BYTES_MAX = 255,
    GLIMPSE_DECLINED = -EREMOTE, // a result: the asker must take the lock
};

struct glimpse_question {
    uint16_t kind;
    uint64_t inode;
    uint64_t argument;
    const char *name;    // may be NULL; never NULL for the node that answers
    bool outlasts_stall; // no open or write begins with it, so it waits for a stalled writer
};

// `room` 0 asks for the length alone.
struct glimpse_answer {
    void *bytes;
    size_t room;
    uint64_t generation; // of the inode that the answer is about
};

// --- wiring --------------------------------------------------------------------------------------

// `send` delivers a frame once and in order, for as long as `to` is a peer. Never NULL.
struct glimpses *glimpses_new(struct volume *volume,
                              void (*send)(void *context, struct dlm_node to, const uint8_t *bytes,
                                           size_t length),
                              void *context);
// No question is open, in either direction.
void glimpses_free(struct glimpses *glimpses);
// The other members that know these frames. Questions to a node that is gone are declined.
void glimpses_set_peers(struct glimpses *glimpses, const struct dlm_node *peers, uint32_t count);
// How often that was called: once for each view of the membership.
uint64_t glimpses_view_count(const struct glimpses *glimpses);
uint32_t glimpses_peer_count(const struct glimpses *glimpses);
// False if the payload of the lock link is no frame of this protocol.
bool glimpses_receive(struct glimpses *glimpses, struct dlm_node from, const uint8_t *bytes,
                      size_t length);
// A peer has reported that it cannot reach the LUN, which it repeats four times a second. Looks
// that already wait for a lock begin again.
void glimpses_note_stall(struct glimpses *glimpses, struct dlm_node peer);
// Whether any peer is reporting that.
bool glimpses_is_any_stalled(const struct glimpses *glimpses);
// The mount has ended: all questions of this node are declined.
void glimpses_fail(struct glimpses *glimpses);

// Answers a peer's question, in a coroutine: a length, an error, or GLIMPSE_DECLINED.
typedef ssize_t glimpse_server(struct volume *volume, const struct glimpse_question *question,
                               struct glimpse_answer *answer);
// Questions are declined before the first call and after the second, which waits for the servers.
void glimpses_serve(struct glimpses *glimpses, glimpse_server *server);
void glimpses_stop_serving(struct glimpses *glimpses);
bool glimpses_are_served(const struct glimpses *glimpses);

// --- the files that nodes write ------------------------------------------------------------------

// For each handle of this node that can write. The file is announced once it has had one for a
// second.
void glimpses_add_writer(struct glimpses *glimpses, uint64_t inode);
void glimpses_remove_writer(struct glimpses *glimpses, uint64_t inode);
// Announces such a file now, with the time of a write that is not in the inode (0: none).
void glimpses_announce(struct glimpses *glimpses, uint64_t inode, uint64_t modified_ns);

bool glimpses_is_written_here(const struct glimpses *glimpses, uint64_t inode);
bool glimpses_is_written_elsewhere(const struct glimpses *glimpses, uint64_t inode);
bool glimpses_is_written_only_elsewhere(const struct glimpses *glimpses, uint64_t inode);
// The latest time that a node has announced, for as long as any writes the file; else 0.
uint64_t glimpses_modified_ns(const struct glimpses *glimpses, uint64_t inode);

// --- asking --------------------------------------------------------------------------------------

// Whether a look at the inode should be a question: its lock is not here, and a hint names a peer.
bool glimpse_is_due(const struct glimpses *glimpses, uint64_t inode);
// The server's result, or -EINTR. GLIMPSE_DECLINED also if no question is due, or is no longer due
// when the answer comes, so that nothing is cached on the strength of an answer. Waits for a writer
// while that is a member and reaches the LUN, and else for one second. The caller holds no lock.
ssize_t glimpse_ask(struct glimpses *glimpses, const struct glimpse_question *question,
                    struct glimpse_answer *answer);
// A question that is not about an inode, for all peers at once. The first answer counts. As
// glimpse_ask, but waits for one second at most.
ssize_t glimpse_ask_all(struct glimpses *glimpses, const struct glimpse_question *question,
                        struct glimpse_answer *answer);
// The same for one peer. `number` is below glimpses_peer_count, and means the same peer until the
// next view. With `is_patient` it waits for as long as the peer is a member and reaches the LUN.
ssize_t glimpse_ask_peer(struct glimpses *glimpses, uint32_t number, bool is_patient,
                         const struct glimpse_question *question, struct glimpse_answer *answer);
