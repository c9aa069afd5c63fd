// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/moving/stripes.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/socket_files.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/link.h"

// --- sending -------------------------------------------------------------------------------------

static void await(sem_t *semaphore)
{
    CHECK(TEMP_FAILURE_RETRY(sem_wait(semaphore)) == 0);
}

static void *send_pieces(void *context)
{
    struct stripe *stripe = context;
    for (await(&stripe->is_full); stripe->length > 0; await(&stripe->is_full)) {
        section_put(stripe->to, "qemu", stripe->to->bytes, stripe->length);
        sem_post(&stripe->is_free);
    }
    if (stripe->to == &stripe->further && stripe->why.length == 0)
        section_say(stripe->to, "end");
    return NULL;
}

static bool is_well(const struct stripes *stripes, const struct stripe *stripe)
{
    if (stripe->why.length > 0 && stripes->why->length == 0)
        text_fail(stripes->why, stripe->why.code, "%s", stripe->why.bytes);
    return stripe->why.length == 0;
}

static struct stripe *add_stripe(struct stripes *stripes, struct section_stream *to)
{
    struct stripe *stripe = &stripes->each[stripes->count++];
    stripe->to = to != NULL ? to : &stripe->further;
    text_init(&stripe->why, stripe->why_bytes, sizeof(stripe->why_bytes));
    sem_init(&stripe->is_full, 0, 0);
    sem_init(&stripe->is_free, 0, 1);
    return stripe;
}

bool stripes_begin(struct stripes *stripes, struct section_stream *first, unsigned count,
                   uint64_t id)
{
    *stripes = (struct stripes){.why = first->why};
    add_stripe(stripes, first);
    if (count <= 1)
        return true;
    if (!streams_announce(first, count - 1))
        return false;
    while (stripes->count < count) {
        struct stripe *stripe = add_stripe(stripes, NULL);
        if (!streams_connect(stripe->to, first, "stripe", id, &stripe->why))
            return is_well(stripes, stripe);
    }
    first->why = &stripes->each[0].why;
    for (; stripes->thread_count < count; stripes->thread_count++) {
        struct stripe *stripe = &stripes->each[stripes->thread_count];
        CHECK(pthread_create(&stripe->thread, NULL, send_pieces, stripe) == 0);
    }
    return true;
}

uint8_t *stripes_take(struct stripes *stripes)
{
    struct stripe *stripe = &stripes->each[stripes->next];
    await(&stripe->is_free);
    if (is_well(stripes, stripe))
        return stripe->to->bytes;
    sem_post(&stripe->is_free);
    return NULL;
}

bool stripes_send(struct stripes *stripes, size_t length)
{
    struct stripe *stripe = &stripes->each[stripes->next];
    if (length == 0 || stripes->thread_count == 0) {
        sem_post(&stripe->is_free);
        return length == 0 || section_put(stripe->to, "qemu", stripe->to->bytes, length);
    }
    stripe->length = length;
    sem_post(&stripe->is_full);
    stripes->next = (stripes->next + 1) % stripes->count;
    return true;
}

bool stripes_end(struct stripes *stripes, bool is_whole)
{
    for (unsigned i = 0; i < stripes->thread_count && !is_whole; i++)
        shutdown(stripes->each[i].to->file, SHUT_RDWR);
    for (unsigned i = 0; i < stripes->thread_count; i++) {
        struct stripe *stripe = &stripes->each[i];
        await(&stripe->is_free);
        stripe->length = 0;
        sem_post(&stripe->is_full);
        pthread_join(stripe->thread, NULL);
        is_whole = is_whole && is_well(stripes, stripe);
    }
    stripes->each[0].to->why = stripes->why;
    for (unsigned i = 1; i < stripes->count; i++)
        link_close(&stripes->each[i].further);
    return is_whole;
}

// --- receiving -----------------------------------------------------------------------------------

// The token is a byte on a pair of sockets. `turn` is -1 for the only connection.
struct member {
    int sink, turn, next_turn;
};

struct ring {
    int sink;
    int pairs[STREAMS_MAX][2]; // a member reads [0] of its own, and writes [1] of the next
    unsigned count;
};

static bool feed(int sink, const struct section_stream *from, struct text *here)
{
    for (size_t done = 0; done < from->length;) {
        ssize_t count =
            TEMP_FAILURE_RETRY(send(sink, from->bytes + done, from->length - done, MSG_NOSIGNAL));
        if (count < 0) {
            text_fail(here, CODE_STREAM, "QEMU does not take the guest's state: %s",
                      strerror(errno));
            return false;
        }
        done += (size_t)count;
    }
    return true;
}

static bool await_turn(const struct member *member, struct text *here)
{
    char token;
    if (member->turn < 0 || TEMP_FAILURE_RETRY(read(member->turn, &token, 1)) == 1)
        return true;
    text_fail(here, CODE_STREAM, "one of the migration's connections has failed");
    return false;
}

// `from` has the first section already. When the token comes for "end", all pieces are written.
static bool take_pieces(struct section_stream *from, const struct member *member, struct text *here)
{
    do {
        bool is_piece = section_is(from, "qemu");
        if ((!is_piece && !section_require(from, "end")) || !await_turn(member, here) ||
            (is_piece && !feed(member->sink, from, here)))
            return false;
        if (member->turn >= 0)
            send(member->next_turn, "", 1, MSG_NOSIGNAL);
        if (!is_piece)
            return true;
    } while (section_get(from));
    return false;
}

static struct member member_of(const struct ring *ring, unsigned number)
{
    return (struct member){ring->sink, ring->pairs[number][0],
                           ring->pairs[(number + 1) % ring->count][1]};
}

static bool hand_out(void *context, unsigned number, int socket)
{
    const struct member member = member_of(context, number);
    return socket_files_send(socket, &(struct iovec){&(char){0}, 1}, 1,
                             (const int[]){member.sink, member.turn, member.next_turn}, 3, 0);
}

// A member that ends closes its sockets, and so ends the next. The time limit is for one that
// hangs, and is longer than its own for the link and for QEMU together.
static bool receive_in_ring(struct section_stream *first, uint64_t id, int sink, struct text *here)
{
    const struct timeval patience = {.tv_sec = 5L * LINK_PATIENCE_S};
    uint64_t count = section_number(first) < STREAMS_MAX ? section_number(first) + 1 : 1;
    struct ring ring = {.sink = sink};
    while (ring.count < count &&
           socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ring.pairs[ring.count]) == 0)
        setsockopt(ring.pairs[ring.count++][0], SOL_SOCKET, SO_RCVTIMEO, &patience,
                   sizeof(patience));
    bool is_good = ring.count == count
                       ? send(ring.pairs[0][1], "", 1, MSG_NOSIGNAL) == 1 &&
                             streams_admit(first, id, hand_out, &ring)
                       : section_stream_refuse(first, CODE_HOST_RESOURCES, "%s", strerror(errno));
    const struct member own = is_good ? member_of(&ring, 0) : (struct member){sink, -1, -1};
    for (unsigned i = 0; i < 2 * ring.count; i++) {
        int file = ring.pairs[i / 2][i % 2];
        if (file != own.turn && file != own.next_turn)
            close(file);
    }
    CLEANUP_CLOSE int turn = own.turn;
    CLEANUP_CLOSE int next_turn = own.next_turn;
    return is_good && section_get(first) &&
           take_pieces(first, &(struct member){sink, turn, next_turn}, here);
}

bool stripes_receive(struct section_stream *first, uint64_t id, int sink, struct text *here)
{
    if (!section_get(first))
        return false;
    return id != 0 && section_is(first, "streams")
               ? receive_in_ring(first, id, sink, here)
               : take_pieces(first, &(struct member){sink, -1, -1}, here);
}

void stripes_serve(struct section_stream *from)
{
    int files[3];
    if (streams_welcome(from, streams_join(from, &(char){0}, 1, files, 3)) && section_get(from))
        take_pieces(from, &(struct member){files[0], files[1], files[2]}, from->why);
}
