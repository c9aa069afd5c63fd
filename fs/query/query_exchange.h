// SPDX-License-Identifier: Apache-2.0
// Read-only questions that one node puts to all nodes of its volume, and their answers. The frames
// share the lock connections, so the asker fetches an answer one small part at a time: a lock
// message never queues behind more than one part of each question, and a node that stops reading
// is sent nothing more.
//
//   asker   ASK(id) ──►                 MORE(id, 16 KiB) ──►
//   peer          produces ─ PART(0) ──►               PART(16 KiB) ──► ...
//
// Callers that ask the same question at the same time share one round, and rounds of a question
// begin at least QUERY_SPACING_NS apart. Nothing is sent while nobody asks. A frame that is invalid
// or late is ignored: a question is never a reason to expel a node. Metadata thread only.
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "dlm/dlm.h"

struct environment;
struct query_exchange;
struct query_round;

enum {
    QUERY_QUESTIONS_MAX = 8, // questions are numbered from 0
    QUERY_PART_BYTES = 16 << 10,
    QUERY_ANSWER_BYTES_MAX = 4 << 20,
    QUERY_ROUND_BYTES_MAX = 7 << 20, // all answers together: they must fit one control reply
    QUERY_SPACING_NS = 100 * 1000 * 1000,
    QUERY_PATIENCE_NS = 600 * 1000 * 1000, // with the spacing, less than CONTROL_PATIENCE_MS
};

struct query_exchange_config {
    struct environment *environment;
    void *context;
    // Queues a frame for another node: 0, or the negative error of that node's reply.
    int (*send)(void *context, struct dlm_node to, const uint8_t *bytes, size_t length);
    // This node's answer, a string that the exchange frees; NULL if the question is unknown. Runs
    // in a coroutine, and may wait briefly.
    char *(*produce)(void *context, unsigned question);
};

struct query_reply {
    struct dlm_node node;
    // 0; -ETIMEDOUT; -EMSGSIZE: a limit above; -EOPNOTSUPP: unknown question; or that of `send`.
    int error;
    char *text; // if there is no error
};

// Never NULL.
struct query_exchange *query_exchange_new(const struct query_exchange_config *config);
// Every round has been released. Waits for the answers that are being produced.
void query_exchange_free(struct query_exchange *exchange);

// Whether a payload of a lock connection is a frame of this protocol.
bool query_exchange_is_frame(const uint8_t *bytes, size_t length);
void query_exchange_receive(struct query_exchange *exchange, struct dlm_node from,
                            const uint8_t *bytes, size_t length);

// Asks `nodes`, at most DLM_NODES_MAX, of which the first is this node. Waits until each has
// answered or the time is up. Never NULL; the caller releases it.
struct query_round *query_exchange_ask(struct query_exchange *exchange, unsigned question,
                                       const struct dlm_node *nodes, uint32_t node_count);
// NULL if the round was shared with an earlier caller, who did not know this node.
const struct query_reply *query_round_find(const struct query_round *round, struct dlm_node node);
void query_round_release(struct query_round *round);
