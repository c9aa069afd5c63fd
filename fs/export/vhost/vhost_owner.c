// SPDX-License-Identifier: Apache-2.0
#include "fs/export/vhost/vhost_owner.h"

#include <errno.h>
#include <linux/vhost.h>

#include "fs/export/vhost/vhost_session.h"

// Each attempt reads the inode, which interrupts the fast path of the node that owns the disk.
enum { RETRY_MS_MIN = 50, RETRY_MS_MAX = 1600 };

static bool is_in_use(const struct vhost_ring *ring)
{
    return ring->has_address && !ring->is_retired;
}

// FNV-1a over words. Nodes compare the result, so it must not change between releases.
static struct vhost_position position_of(const struct vhost_session *session)
{
    struct vhost_position position = {
        .digest = UINT64_C(0xcbf29ce484222325),
        .is_initial = true,
        .is_logged = (session->features & VHOST_BIT(VHOST_F_LOG_ALL)) != 0,
    };
    for (unsigned i = 0; i < session->queue_count; i++) {
        uint16_t index = session->rings[i].place.next_available;
        if (!is_in_use(&session->rings[i]))
            continue;
        position.digest = (position.digest ^ (i << 16 | index)) * UINT64_C(0x100000001b3);
        position.is_initial = position.is_initial && index == 0;
    }
    position.digest |= UINT64_C(1) << 63;
    return position;
}

// A ring outside the guest's memory counts as busy, so that starting it reports the fault.
static bool are_rings_idle(const struct vhost_session *session)
{
    for (unsigned i = 0; i < session->queue_count; i++) {
        const struct virtio_ring_place *place = &session->rings[i].place;
        if (!is_in_use(&session->rings[i]))
            continue;
        const struct vring_avail *available =
            guest_memory_at_user(&session->memory.guest, place->available, sizeof(*available));
        if (available == NULL || (uintptr_t)available % VRING_AVAIL_ALIGN_SIZE != 0 ||
            __atomic_load_n(&available->idx, __ATOMIC_RELAXED) != place->next_available)
            return false;
    }
    return true;
}

static bool has_ready_ring(const struct vhost_session *session)
{
    for (unsigned i = 0; i < session->queue_count; i++) {
        if (vhost_session_is_ready(session, i))
            return true;
    }
    return false;
}

static bool have_all_rings_stopped(const struct vhost_session *session)
{
    bool has_ring = false;
    for (unsigned i = 0; i < session->queue_count; i++) {
        if (session->rings[i].kick >= 0)
            return false;
        has_ring = has_ring || is_in_use(&session->rings[i]);
    }
    return has_ring;
}

static void report_stop(struct vhost_owner *owner, struct vhost_session *session)
{
    struct vhost_position position = position_of(session);
    for (unsigned i = 0; i < session->queue_count; i++)
        session->rings[i].is_retired = true;
    owner->tried_digest = 0;
    owner->retry_ms = 0;
    owner->handle(owner->context, VHOST_STOPPED, &position);
}

static int next_retry_ms(int last_ms)
{
    if (last_ms == 0)
        return RETRY_MS_MIN;
    return last_ms < RETRY_MS_MAX ? 2 * last_ms : RETRY_MS_MAX;
}

const char *vhost_owner_retry(struct vhost_owner *owner, struct vhost_session *session)
{
    int last_ms = owner->retry_ms;
    owner->retry_ms = 0;
    owner->tried_digest = 0;
    if (!atomic_load(&session->disk->is_standby) || !has_ready_ring(session))
        return NULL;
    struct vhost_position position = position_of(session);
    position.is_idle = are_rings_idle(session);
    owner->tried_digest = position.digest;
    int result = owner->handle(owner->context, VHOST_STARTING, &position);
    if (result != 0 && result != -ESTALE)
        owner->retry_ms = next_retry_ms(result == -EINPROGRESS ? 0 : last_ms);
    return result == 0 ? vhost_session_resume_all(session) : NULL;
}

// QEMU sets all rings up before it enables the first. A front end that starts them one by one
// reaches its full position with the last, so every new position gets an attempt.
const char *vhost_owner_follow(struct vhost_owner *owner, struct vhost_session *session,
                               uint32_t request)
{
    if (owner->handle == NULL)
        return NULL;
    if (request == VHOST_USER_GET_VRING_BASE) {
        if (have_all_rings_stopped(session))
            report_stop(owner, session);
        return NULL;
    }
    return position_of(session).digest != owner->tried_digest ? vhost_owner_retry(owner, session)
                                                              : NULL;
}

void vhost_owner_report(const struct vhost_owner *owner, enum vhost_event event)
{
    if (owner->handle != NULL)
        owner->handle(owner->context, event, &(struct vhost_position){0});
}
