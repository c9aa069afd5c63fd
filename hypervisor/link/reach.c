// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/reach.h"

#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "hypervisor/link/link.h"
#include "hypervisor/link/members.h"

static void resolve(const char *host, struct sockaddr_in6 *address)
{
    struct addrinfo *found;
    if (getaddrinfo(host, LINK_PORT, &(struct addrinfo){.ai_socktype = SOCK_STREAM}, &found) != 0)
        return;
    if (found->ai_addrlen <= sizeof(*address))
        memcpy(address, found->ai_addr, found->ai_addrlen);
    freeaddrinfo(found);
}

void reach_init(struct reach *reach, const struct nodes *nodes)
{
    *reach = (struct reach){.count = nodes->count, .own = nodes->own};
    for (unsigned i = 0; i < nodes->count; i++) {
        for (unsigned link = 0; link < nodes->each[i].address_count; link++)
            resolve(nodes->each[i].addresses[link], &reach->addresses[i][link]);
    }
}

// Without quorum the list is already that of the failure.
void reach_recall_members(struct reach *reach)
{
    struct members members;
    members_read(&members);
    reach->members = members.is_quorate ? members.online : UINT64_MAX;
}

static bool is_answer(int error)
{
    return error == 0 || error == ECONNREFUSED;
}

struct knocks {
    struct pollfd files[NODES_MAX * NODE_LINKS_MAX];
    uint8_t nodes[NODES_MAX * NODE_LINKS_MAX]; // at which each has knocked
    unsigned count;
    uint64_t asked, answered; // a bit for each node
};

static void knock(struct knocks *knocks, unsigned node, const struct sockaddr_in6 *address)
{
    int file = socket(address->sin6_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    int error = file >= 0 && connect(file, (const struct sockaddr *)address, sizeof(*address)) == 0
                    ? 0
                    : errno;
    knocks->asked |= UINT64_C(1) << node;
    knocks->answered |= (uint64_t)is_answer(error) << node;
    if (error != EINPROGRESS) {
        cleanup_close_descriptor(&file);
        return;
    }
    knocks->nodes[knocks->count] = (uint8_t)node;
    knocks->files[knocks->count++] = (struct pollfd){file, POLLOUT, 0};
}

static void collect(struct knocks *knocks)
{
    for (unsigned i = 0; i < knocks->count; i++) {
        struct pollfd *file = &knocks->files[i];
        int error = ETIMEDOUT;
        if (file->revents == 0)
            continue;
        getsockopt(file->fd, SOL_SOCKET, SO_ERROR, &error, &(socklen_t){sizeof(error)});
        knocks->answered |= (uint64_t)is_answer(error) << knocks->nodes[i];
        close(file->fd);
        file->fd = -1;
    }
}

static bool are_most_silent(const struct reach *reach, const struct knocks *knocks)
{
    return 2 * (unsigned)__builtin_popcountll(knocks->asked & ~knocks->answered) > reach->count;
}

bool reach_is_cut_off(const struct reach *reach, unsigned limit_ms)
{
    struct knocks knocks = {.count = 0};
    uint64_t now_ms = clock_now_ms(CLOCK_MONOTONIC), deadline_ms = now_ms + limit_ms;
    for (unsigned i = 0; i < reach->count; i++) {
        for (unsigned link = 0; link < NODE_LINKS_MAX; link++) {
            if (i != reach->own && (reach->members >> i & 1) != 0 &&
                reach->addresses[i][link].sin6_family != AF_UNSPEC)
                knock(&knocks, i, &reach->addresses[i][link]);
        }
    }
    for (; are_most_silent(reach, &knocks) && now_ms < deadline_ms;
         now_ms = clock_now_ms(CLOCK_MONOTONIC)) {
        if (poll(knocks.files, knocks.count, (int)(deadline_ms - now_ms)) > 0)
            collect(&knocks);
    }
    for (unsigned i = 0; i < knocks.count; i++)
        cleanup_close_descriptor(&knocks.files[i].fd);
    return are_most_silent(reach, &knocks);
}
