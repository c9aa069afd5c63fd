// SPDX-License-Identifier: Apache-2.0
// Requests about network devices to the host's kernel (rtnetlink(7)), in the caller's network
// namespace. Only the kernel answers them.
#pragma once

#include <linux/rtnetlink.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct netlink_request {
    struct nlmsghdr head;
    struct ifinfomsg link;
    uint8_t attributes[128];
};

// A list of attributes, or the value of one. `bytes` is NULL for an attribute that is missing.
struct netlink_span {
    const uint8_t *bytes;
    size_t length;
};

// Called for each device of an answer.
typedef void netlink_visitor(void *context, const struct ifinfomsg *link,
                             struct netlink_span attributes);

void netlink_begin(struct netlink_request *request, uint16_t type, uint8_t family, int index);
void netlink_add(struct netlink_request *request, uint16_t type, const void *value, size_t length);
void netlink_add_u32(struct netlink_request *request, uint16_t type, uint32_t value);
// The attributes that are added between these two are the value of attribute `type`.
size_t netlink_begin_nest(struct netlink_request *request, uint16_t type);
void netlink_end_nest(struct netlink_request *request, size_t nest);
// Sends the request and waits for its result: 0 or a negative errno. `visit` may be NULL.
int netlink_call(const struct netlink_request *request, netlink_visitor *visit, void *context);

// The value of the next attribute of that type, which is removed from `list` with all before it.
struct netlink_span netlink_next(struct netlink_span *list, uint16_t type);
struct netlink_span netlink_find(struct netlink_span list, uint16_t type);
// An attribute of up to 32 bits; 0 if it is missing.
uint32_t netlink_number(struct netlink_span list, uint16_t type);
