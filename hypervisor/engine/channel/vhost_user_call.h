// SPDX-License-Identifier: Apache-2.0
// One thing said to who serves a disk by vhost-user, and what he answers: the front end's half of
// QEMU's document docs/interop/vhost-user.rst, without what any of it means.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct vhost_user_call {
    uint32_t request; // VHOST_USER_*
    const void *payload;
    uint32_t size;
    const int *files; // that go with it
    unsigned file_count;
    void *answer; // NULL: there is none
    uint32_t answer_size;
    int *answer_file; // that comes with it; NULL: none does
};

// Waits for the answer. False: it has not come, or is another one than was asked for; the
// connection is of no use any more.
bool vhost_user_call(int socket, const struct vhost_user_call *call);
