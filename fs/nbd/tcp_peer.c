// SPDX-License-Identifier: Apache-2.0
#include "fs/nbd/tcp_peer.h"

#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include "base/cleanup.h"

// The socket of a process that has closed it seems to be root's, but has no inode (sock_diag(7)).
bool tcp_peer_find_user(int connection, uid_t *user)
{
    struct sockaddr_in own = {0}, peer = {0};
    if (getsockname(connection, (struct sockaddr *)&own, &(socklen_t){sizeof(own)}) != 0 ||
        getpeername(connection, (struct sockaddr *)&peer, &(socklen_t){sizeof(peer)}) != 0 ||
        peer.sin_family != AF_INET)
        return false;
    const struct {
        struct nlmsghdr header;
        struct inet_diag_req_v2 body;
    } request = {
        {.nlmsg_len = sizeof(request),
         .nlmsg_type = SOCK_DIAG_BY_FAMILY,
         .nlmsg_flags = NLM_F_REQUEST},
        {.sdiag_family = AF_INET,
         .sdiag_protocol = IPPROTO_TCP,
         .id = {.idiag_sport = peer.sin_port,
                .idiag_dport = own.sin_port,
                .idiag_src = {peer.sin_addr.s_addr},
                .idiag_dst = {own.sin_addr.s_addr},
                .idiag_cookie = {INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE}}},
    };
    struct {
        struct nlmsghdr header;
        struct inet_diag_msg body;
    } answer;
    CLEANUP_CLOSE int kernel = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
    if (kernel < 0 || send(kernel, &request, sizeof(request), 0) != sizeof(request) ||
        recv(kernel, &answer, sizeof(answer), 0) != sizeof(answer) ||
        answer.header.nlmsg_type != SOCK_DIAG_BY_FAMILY)
        return false;
    *user = answer.body.idiag_uid;
    return answer.body.idiag_state == TCP_ESTABLISHED && answer.body.idiag_inode != 0;
}
