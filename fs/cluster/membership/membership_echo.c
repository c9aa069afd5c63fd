// SPDX-License-Identifier: Apache-2.0
// A process is expelled for not answering a round only if corosync delivered messages meanwhile
// (rule 20). A ring stops for several seconds when a host dies or its corosync gets no CPU:
//
//   n1      holds the token and stands still ................... continues, or a new ring forms
//   n3      START ── sends SYNC, which corosync cannot deliver ── delivered
//   n2      START ─────── timeout: n3 looks silent, but is healthy
//
// So a node that waits sends ECHO messages to itself through the group, one at a time. The timeout
// counts only after enough of them have come back.
#include "base/sabotage.h"
#include "fs/cluster/membership/membership_machine.h"

// A working ring returns the required echoes well before the timeout.
enum { ECHOES_REQUIRED = 8, INTERVALS_PER_TIMEOUT = 10 };

static bool is_counting(const struct membership *self, uint64_t began_ns)
{
    return self->echo.wait_began_ns == began_ns;
}

bool membership_echo_proves_ring(const struct membership *self, uint64_t began_ns)
{
    return SABOTAGE(membership_ring_assumed_working) ||
           (is_counting(self, began_ns) && self->echo.count >= ECHOES_REQUIRED);
}

uint64_t membership_echo_deadline_ns(const struct membership *self, uint64_t began_ns)
{
    if (self->echo.is_pending || membership_process_find(self, self->config.self) == NULL)
        return UINT64_MAX;
    uint64_t last_ns = is_counting(self, began_ns) ? self->echo.returned_ns : began_ns;
    return last_ns + self->config.patience_ns / INTERVALS_PER_TIMEOUT;
}

void membership_echo_send(struct membership *self, uint64_t began_ns)
{
    struct membership_message message = {.type = MEMBERSHIP_MESSAGE_ECHO};
    if (!is_counting(self, began_ns))
        self->echo = (struct membership_echo){.wait_began_ns = began_ns};
    self->echo.is_pending = true;
    membership_send(self, &message);
}

void membership_echo_deliver(struct membership *self, struct membership_process from)
{
    if (!self->echo.is_pending || !membership_process_equal(from, self->config.self))
        return;
    self->echo.is_pending = false;
    self->echo.returned_ns = self->now_ns;
    self->echo.count++;
}
