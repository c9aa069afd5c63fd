// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/hardware/netlink.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/memory.h"

enum { ANSWER_BYTES = 1 << 16, MORE = 1 };

void netlink_begin(struct netlink_request *request, uint16_t type, uint8_t family, int index)
{
    *request = (struct netlink_request){
        .head = {.nlmsg_len = offsetof(struct netlink_request, attributes),
                 .nlmsg_type = type,
                 .nlmsg_flags = NLM_F_REQUEST | NLM_F_ACK},
        .link = {.ifi_family = family, .ifi_index = index},
    };
}

void netlink_add(struct netlink_request *request, uint16_t type, const void *value, size_t length)
{
    const struct rtattr head = {(uint16_t)RTA_LENGTH(length), type};
    uint8_t *end = (uint8_t *)request + request->head.nlmsg_len;
    CHECK(request->head.nlmsg_len + RTA_SPACE(length) <= sizeof(*request));
    memcpy(end, &head, sizeof(head));
    memcpy(end + sizeof(head), value, length);
    request->head.nlmsg_len += (uint32_t)RTA_SPACE(length);
}

void netlink_add_u32(struct netlink_request *request, uint16_t type, uint32_t value)
{
    netlink_add(request, type, &value, sizeof(value));
}

size_t netlink_begin_nest(struct netlink_request *request, uint16_t type)
{
    size_t nest = request->head.nlmsg_len;
    netlink_add(request, type, "", 0);
    return nest;
}

void netlink_end_nest(struct netlink_request *request, size_t nest)
{
    uint16_t length = (uint16_t)(request->head.nlmsg_len - nest);
    memcpy((uint8_t *)request + nest, &length, sizeof(length));
}

// Returns the request's result, or MORE.
static int read_messages(const uint8_t *bytes, size_t length, netlink_visitor *visit, void *context)
{
    const size_t attributes_at = offsetof(struct netlink_request, attributes);
    for (size_t at = 0; at + NLMSG_LENGTH(sizeof(int)) <= length;) {
        const struct nlmsghdr *head = (const void *)(bytes + at);
        const void *body = head + 1;
        if (head->nlmsg_len < sizeof(*head) || head->nlmsg_len > length - at)
            return -EMSGSIZE;
        if (head->nlmsg_type == NLMSG_ERROR || head->nlmsg_type == NLMSG_DONE)
            return *(const int *)body;
        if (visit != NULL && head->nlmsg_len >= attributes_at)
            visit(
                context, body,
                (struct netlink_span){bytes + at + attributes_at, head->nlmsg_len - attributes_at});
        at += NLMSG_ALIGN(head->nlmsg_len);
    }
    return MORE;
}

int netlink_call(const struct netlink_request *request, netlink_visitor *visit, void *context)
{
    CLEANUP_CLOSE int kernel = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_ROUTE);
    CLEANUP_FREE uint8_t *answer = memory_new(ANSWER_BYTES);
    if (kernel < 0 || send(kernel, request, request->head.nlmsg_len, 0) < 0)
        return -errno;
    int result = MORE;
    while (result == MORE) {
        ssize_t length = TEMP_FAILURE_RETRY(recv(kernel, answer, ANSWER_BYTES, 0));
        result = length < 0 ? -errno : read_messages(answer, (size_t)length, visit, context);
    }
    return result;
}

struct netlink_span netlink_next(struct netlink_span *list, uint16_t type)
{
    struct rtattr head;
    while (list->length >= sizeof(head)) {
        const uint8_t *first = list->bytes;
        memcpy(&head, first, sizeof(head));
        size_t step = RTA_ALIGN(head.rta_len);
        if (head.rta_len < sizeof(head) || step > list->length)
            break;
        *list = (struct netlink_span){first + step, list->length - step};
        if ((head.rta_type & NLA_TYPE_MASK) == type)
            return (struct netlink_span){first + sizeof(head), head.rta_len - sizeof(head)};
    }
    return (struct netlink_span){NULL, 0};
}

struct netlink_span netlink_find(struct netlink_span list, uint16_t type)
{
    return netlink_next(&list, type);
}

uint32_t netlink_number(struct netlink_span list, uint16_t type)
{
    struct netlink_span value = netlink_find(list, type);
    uint32_t number = 0;
    if (value.bytes != NULL && value.length <= sizeof(number))
        memcpy(&number, value.bytes, value.length); // the host is little-endian
    return number;
}
