// SPDX-License-Identifier: Apache-2.0
#include "fs/query/query_exchange.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/endian.h"
#include "base/memory.h"
#include "base/runtime/coroutine.h"
#include "base/runtime/environment.h"

enum { QUERY_MAGIC = 0x5952514c }; // "LQRY"; lock frames and stall reports begin with others

enum frame_type {
    FRAME_ASK = 1,
    FRAME_MORE,
    FRAME_PART,
    FRAME_UNKNOWN,   // the question is
    FRAME_TOO_LARGE, // the answer is
};

// A PART is followed by its bytes, padded with zeros to a multiple of 8.
struct query_frame_wire {
    le32_t magic;    // 0
    le16_t type;     // 4
    le16_t question; // 6
    le64_t id;       // 8   of the asker's round
    le32_t offset;   // 16  MORE, PART: in the answer
    le32_t total;    // 20  PART: length of the answer
};
_Static_assert(sizeof(struct query_frame_wire) == 24, "wire size");

struct frame {
    enum frame_type type;
    unsigned question;
    uint64_t id;
    uint32_t offset, total;
};

struct fetch {
    struct query_reply reply; // its error is -EINPROGRESS until it is settled
    uint32_t received, total;
};

struct query_round {
    struct environment_timer deadline; // first
    struct query_exchange *exchange;
    unsigned question, user_count;
    uint64_t id; // 0 until it begins
    uint32_t fetch_count, open_count;
    size_t bytes;
    struct wait_queue ended;
    struct fetch fetches[DLM_NODES_MAX];
};

// What this node owes one asker for one question. A newer round of that asker takes it over.
struct answer {
    struct environment_timer expiry; // first
    LIST_ENTRY(answer) link;
    struct query_exchange *exchange;
    struct dlm_node asker;
    bool is_local, is_being_produced;
    unsigned question;
    uint64_t id;
    char *text;
    uint32_t total;
};

struct query_exchange {
    struct query_exchange_config config;
    struct query_round *rounds[QUERY_QUESTIONS_MAX]; // that have not ended
    uint64_t next_round_ns[QUERY_QUESTIONS_MAX];
    uint64_t last_id;
    LIST_HEAD(, answer) answers;
    unsigned producer_count;
    struct wait_queue produced;
    uint8_t buffer[sizeof(struct query_frame_wire) + QUERY_PART_BYTES];
};

static bool is_same_node(struct dlm_node a, struct dlm_node b)
{
    return a.node_id == b.node_id && a.incarnation == b.incarnation;
}

static size_t part_bytes(const struct frame *frame)
{
    uint32_t left = frame->total - frame->offset;
    return left < QUERY_PART_BYTES ? left : QUERY_PART_BYTES;
}

// `text` is the whole answer, for a PART.
static int send_frame(struct query_exchange *exchange, struct dlm_node to,
                      const struct frame *frame, const char *text)
{
    const struct query_frame_wire wire = {
        .magic = le32_make(QUERY_MAGIC),
        .type = le16_make((uint16_t)frame->type),
        .question = le16_make((uint16_t)frame->question),
        .id = le64_make(frame->id),
        .offset = le32_make(frame->offset),
        .total = le32_make(frame->total),
    };
    size_t length = sizeof(wire);
    memcpy(exchange->buffer, &wire, sizeof(wire));
    if (text != NULL) {
        memcpy(exchange->buffer + length, text + frame->offset, part_bytes(frame));
        length += part_bytes(frame);
    }
    while (length % 8 != 0)
        exchange->buffer[length++] = 0;
    return exchange->config.send(exchange->config.context, to, exchange->buffer, length);
}

// --- collecting answers --------------------------------------------------------------------------

static void settle(struct query_round *round, struct fetch *fetch, int error)
{
    struct environment *environment = round->exchange->config.environment;
    fetch->reply.error = error;
    if (--round->open_count > 0)
        return;
    round->exchange->rounds[round->question] = NULL;
    environment_timer_disarm(environment, &round->deadline);
    wait_queue_wake_all(environment->scheduler, &round->ended);
}

static void on_deadline(struct environment_timer *timer)
{
    struct query_round *round = (struct query_round *)timer;
    for (uint32_t i = 0; i < round->fetch_count; i++) {
        if (round->fetches[i].reply.error == -EINPROGRESS)
            settle(round, &round->fetches[i], -ETIMEDOUT);
    }
}

static bool make_room(struct query_round *round, struct fetch *fetch, uint32_t total)
{
    if (total > QUERY_ANSWER_BYTES_MAX || round->bytes + total > QUERY_ROUND_BYTES_MAX)
        return false;
    round->bytes += total;
    fetch->total = total;
    fetch->reply.text = memory_new((size_t)total + 1);
    return true;
}

static void take_bytes(struct query_round *round, struct fetch *fetch, const struct frame *frame,
                       const void *bytes, size_t length)
{
    if (fetch->reply.text == NULL && !make_room(round, fetch, frame->total)) {
        settle(round, fetch, -EMSGSIZE);
        return;
    }
    if (frame->total != fetch->total)
        return;
    memcpy(fetch->reply.text + fetch->received, bytes, length);
    fetch->received += (uint32_t)length;
    const struct frame more = {FRAME_MORE, round->question, round->id, fetch->received, 0};
    bool is_whole = fetch->received == fetch->total;
    int error = is_whole ? 0 : send_frame(round->exchange, fetch->reply.node, &more, NULL);
    if (is_whole || error != 0)
        settle(round, fetch, error);
}

// The `length` bytes lie within the frame's total.
static void take_reply(struct query_exchange *exchange, struct dlm_node from,
                       const struct frame *frame, const void *bytes, size_t length)
{
    struct query_round *round = exchange->rounds[frame->question];
    if (round == NULL || round->id == 0 || round->id != frame->id)
        return;
    for (uint32_t i = 0; i < round->fetch_count; i++) {
        struct fetch *fetch = &round->fetches[i];
        if (!is_same_node(fetch->reply.node, from) || fetch->reply.error != -EINPROGRESS)
            continue;
        if (frame->type != FRAME_PART)
            settle(round, fetch, frame->type == FRAME_UNKNOWN ? -EOPNOTSUPP : -EMSGSIZE);
        else if (frame->offset == fetch->received)
            take_bytes(round, fetch, frame, bytes, length);
    }
}

// --- answering -----------------------------------------------------------------------------------

static void answer_free(struct answer *answer)
{
    environment_timer_disarm(answer->exchange->config.environment, &answer->expiry);
    LIST_REMOVE(answer, link);
    free(answer->text);
    free(answer);
}

static void on_expiry(struct environment_timer *timer)
{
    answer_free((struct answer *)timer);
}

static struct answer *answer_find(struct query_exchange *exchange, struct dlm_node asker,
                                  unsigned question)
{
    struct answer *answer;
    LIST_FOREACH (answer, &exchange->answers, link) {
        if (is_same_node(answer->asker, asker) && answer->question == question)
            return answer;
    }
    return NULL;
}

// Frees the answer if nothing of it is left to send.
static void answer_send(struct answer *answer, enum frame_type type, uint32_t offset)
{
    struct query_exchange *exchange = answer->exchange;
    struct environment *environment = exchange->config.environment;
    const struct frame frame = {type, answer->question, answer->id, offset, answer->total};
    const char *text = type == FRAME_PART ? answer->text : NULL;
    if (answer->is_local) {
        take_reply(exchange, answer->asker, &frame, text, answer->total);
    } else if (send_frame(exchange, answer->asker, &frame, text) == 0 &&
               offset + part_bytes(&frame) < answer->total) {
        environment_timer_arm(environment, &answer->expiry,
                              environment_boot_ns(environment) + QUERY_PATIENCE_NS);
        return;
    }
    answer_free(answer);
}

static void produce(void *argument)
{
    struct answer *answer = argument;
    struct query_exchange *exchange = answer->exchange;
    answer->text = exchange->config.produce(exchange->config.context, answer->question);
    answer->is_being_produced = false;
    size_t length = answer->text != NULL ? strlen(answer->text) : 0;
    enum frame_type type = answer->text == NULL              ? FRAME_UNKNOWN
                           : length > QUERY_ANSWER_BYTES_MAX ? FRAME_TOO_LARGE
                                                             : FRAME_PART;
    answer->total = type == FRAME_PART ? (uint32_t)length : 0;
    answer_send(answer, type, 0);
    exchange->producer_count--;
    wait_queue_wake_all(exchange->config.environment->scheduler, &exchange->produced);
}

static void take_question(struct query_exchange *exchange, struct dlm_node asker,
                          const struct frame *frame, bool is_local)
{
    struct answer *answer = answer_find(exchange, asker, frame->question);
    if (answer != NULL && answer->is_being_produced) {
        answer->id = frame->id;
        return;
    }
    if (answer != NULL)
        answer_free(answer);
    answer = memory_new(sizeof(*answer));
    *answer = (struct answer){
        .expiry.fire = on_expiry,
        .exchange = exchange,
        .asker = asker,
        .is_local = is_local,
        .is_being_produced = true,
        .question = frame->question,
        .id = frame->id,
    };
    LIST_INSERT_HEAD(&exchange->answers, answer, link);
    exchange->producer_count++;
    coroutine_start(exchange->config.environment->scheduler, "query", produce, answer);
}

static void take_more(struct query_exchange *exchange, struct dlm_node asker,
                      const struct frame *frame)
{
    struct answer *answer = answer_find(exchange, asker, frame->question);
    if (answer != NULL && !answer->is_being_produced && answer->id == frame->id &&
        frame->offset < answer->total)
        answer_send(answer, FRAME_PART, frame->offset);
}

// --- the exchange --------------------------------------------------------------------------------

bool query_exchange_is_frame(const uint8_t *bytes, size_t length)
{
    le32_t magic;
    if (length < sizeof(struct query_frame_wire))
        return false;
    memcpy(&magic, bytes, sizeof(magic));
    return le32_get(magic) == QUERY_MAGIC;
}

void query_exchange_receive(struct query_exchange *exchange, struct dlm_node from,
                            const uint8_t *bytes, size_t length)
{
    struct query_frame_wire wire;
    CHECK(query_exchange_is_frame(bytes, length));
    memcpy(&wire, bytes, sizeof(wire));
    struct frame frame = {(enum frame_type)le16_get(wire.type), le16_get(wire.question),
                          le64_get(wire.id), le32_get(wire.offset), le32_get(wire.total)};
    if (frame.question >= QUERY_QUESTIONS_MAX)
        return;
    if (frame.type == FRAME_ASK)
        take_question(exchange, from, &frame, false);
    else if (frame.type == FRAME_MORE)
        take_more(exchange, from, &frame);
    else if (frame.type == FRAME_UNKNOWN || frame.type == FRAME_TOO_LARGE)
        take_reply(exchange, from, &frame, NULL, 0);
    else if (frame.type == FRAME_PART && frame.offset <= frame.total &&
             part_bytes(&frame) <= length - sizeof(wire))
        take_reply(exchange, from, &frame, bytes + sizeof(wire), part_bytes(&frame));
}

static struct query_round *round_new(struct query_exchange *exchange, unsigned question,
                                     const struct dlm_node *nodes, uint32_t node_count)
{
    struct query_round *round = memory_new(sizeof(*round));
    round->deadline.fire = on_deadline;
    round->exchange = exchange;
    round->question = question;
    round->fetch_count = round->open_count = node_count;
    wait_queue_init(&round->ended);
    for (uint32_t i = 0; i < node_count; i++)
        round->fetches[i].reply = (struct query_reply){.node = nodes[i], .error = -EINPROGRESS};
    return round;
}

static void round_begin(struct query_round *round)
{
    struct query_exchange *exchange = round->exchange;
    struct environment *environment = exchange->config.environment;
    uint64_t *next_ns = &exchange->next_round_ns[round->question];
    uint64_t now_ns = environment_boot_ns(environment);
    if (now_ns < *next_ns)
        environment_sleep(environment, *next_ns - now_ns);
    now_ns = environment_boot_ns(environment);
    *next_ns = now_ns + QUERY_SPACING_NS;
    round->id = ++exchange->last_id;
    environment_timer_arm(environment, &round->deadline, now_ns + QUERY_PATIENCE_NS);
    const struct frame ask = {FRAME_ASK, round->question, round->id, 0, 0};
    take_question(exchange, round->fetches[0].reply.node, &ask, true);
    for (uint32_t i = 1; i < round->fetch_count; i++) {
        int error = send_frame(exchange, round->fetches[i].reply.node, &ask, NULL);
        if (error != 0)
            settle(round, &round->fetches[i], error);
    }
}

struct query_round *query_exchange_ask(struct query_exchange *exchange, unsigned question,
                                       const struct dlm_node *nodes, uint32_t node_count)
{
    CHECK(question < QUERY_QUESTIONS_MAX && node_count >= 1 && node_count <= DLM_NODES_MAX);
    struct query_round *round = exchange->rounds[question];
    if (round == NULL)
        round = exchange->rounds[question] = round_new(exchange, question, nodes, node_count);
    if (round->user_count++ == 0)
        round_begin(round);
    while (round->open_count > 0)
        wait_queue_wait(exchange->config.environment->scheduler, &round->ended);
    return round;
}

const struct query_reply *query_round_find(const struct query_round *round, struct dlm_node node)
{
    for (uint32_t i = 0; i < round->fetch_count; i++) {
        if (is_same_node(round->fetches[i].reply.node, node))
            return &round->fetches[i].reply;
    }
    return NULL;
}

void query_round_release(struct query_round *round)
{
    if (--round->user_count > 0)
        return;
    for (uint32_t i = 0; i < round->fetch_count; i++)
        free(round->fetches[i].reply.text);
    free(round);
}

struct query_exchange *query_exchange_new(const struct query_exchange_config *config)
{
    struct query_exchange *exchange = memory_new(sizeof(*exchange));
    exchange->config = *config;
    wait_queue_init(&exchange->produced);
    return exchange;
}

void query_exchange_free(struct query_exchange *exchange)
{
    while (exchange->producer_count > 0)
        wait_queue_wait(exchange->config.environment->scheduler, &exchange->produced);
    struct answer *next = LIST_FIRST(&exchange->answers);
    while (next != NULL) {
        struct answer *answer = next;
        next = LIST_NEXT(answer, link);
        answer_free(answer);
    }
    free(exchange);
}
