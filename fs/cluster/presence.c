// SPDX-License-Identifier: Apache-2.0
#include "fs/cluster/presence.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/error.h"
#include "base/event_log.h"
#include "fs/cluster/fencing/fence.h"
#include "fs/guard/guard.h"

struct presence {
    struct presence_config config;
    struct heartbeat *heartbeat;
    uint32_t slot;
    uint64_t incarnation;
    uint64_t stalled_beat_ns; // the last acknowledged beat before a stall; 0: there is no stall
};

// --- the heartbeat thread's callbacks ----------------------------------------------------------

static void lease_extended(void *context, uint64_t until_ns)
{
    const struct presence_config *config = &((struct presence *)context)->config;
    atomic_store_explicit(&config->gate->lease_until_ns, until_ns, memory_order_release);
    atomic_store_explicit(&config->gate->beat_ns, until_ns - config->lease.lease_ns,
                          memory_order_release);
}

static void tell_guard(const struct presence *presence, enum guard_message_type type)
{
    if (presence->config.guard_socket < 0)
        return;
    struct guard_message message = {
        .type = type,
        .node_id = presence->config.node_id,
        .slot = presence->slot,
        .incarnation = presence->incarnation,
    };
    guard_message_send(presence->config.guard_socket, &message);
}

static void core_hung(void *context, uint64_t hung_ns)
{
    struct presence *presence = context;
    (void)hung_ns;
    tell_guard(presence, GUARD_CORE_HUNG);
}

static void ended_now(void *context, int error)
{
    struct presence *presence = context;
    (void)error;
    atomic_store(&presence->config.gate->state, GATE_ENDED);
}

static void ended(void *context, int error, const char *reason)
{
    struct presence *presence = context;
    presence->config.ended(presence->config.context, error, reason);
}

static int filter_error(void *context, int error)
{
    const struct presence *presence = context;
    return gate_filter_conflict(presence->config.gate, error);
}

static void changed(void *context)
{
    struct presence *presence = context;
    presence_watch_stall(presence);
    presence->config.changed(presence->config.context);
}

// --- stalls ----------------------------------------------------------------------------------

static unsigned long long stalled_s(const struct presence *presence)
{
    return (environment_boot_ns(presence->config.environment) - presence->stalled_beat_ns) /
           1000000000;
}

// Rule 77: a path that has joined the LUN, or a longer timeout, must lengthen a fence by lease.
static void follow_io_bound(struct presence *presence)
{
    struct presence_config *config = &presence->config;
    uint32_t measured = config->measured_io_ms != NULL ? atomic_load(config->measured_io_ms) : 0;
    if (measured <= lease_published_io_max_ms(&config->lease))
        return;
    config->lease.is_unbounded = measured == HEARTBEAT_IO_UNBOUNDED;
    if (config->lease.is_unbounded) {
        log_notice(config->log, "%s: its I/O no longer has a time limit", config->device_name);
    } else {
        config->lease.io_max_ns = (uint64_t)measured * 1000000;
        log_notice(config->log, "%s: its paths or timeouts have changed: I/O may now take %u s",
                   config->device_name, measured / 1000);
    }
    heartbeat_set_io_bound(presence->heartbeat, &config->lease);
}

bool presence_is_unbounded(const struct presence *presence)
{
    return presence->config.lease.is_unbounded;
}

void presence_watch_stall(struct presence *presence)
{
    const struct presence_config *config = &presence->config;
    follow_io_bound(presence);
    uint64_t now_ns = environment_boot_ns(config->environment);
    uint64_t until_ns = atomic_load(&config->gate->lease_until_ns);
    if (until_ns == 0 || gate_has_ended(config->gate))
        return;
    bool is_stalled = !gate_has_lease(config->gate, now_ns);
    if (is_stalled && !presence_is_stalled(presence)) {
        presence->stalled_beat_ns = until_ns - config->lease.lease_ns;
        log_event(config->log, LOG_LEVEL_WARNING, ERROR_LUN_STALLED, "lun.stalled", "%s: %s",
                  config->device_name, error_text(-ERROR_LUN_STALLED));
    } else if (!is_stalled && presence_is_stalled(presence)) {
        log_event(config->log, LOG_LEVEL_NOTICE, 0, "lun.ok",
                  "%s: the LUN responds again after %llu s: I/O continues", config->device_name,
                  stalled_s(presence));
        presence->stalled_beat_ns = 0;
    }
    uint64_t timeout_ns = config->lease.stall_timeout_ns;
    if (timeout_ns != 0 && now_ns >= until_ns + timeout_ns)
        config->ended(config->context, -ERROR_STALL_TIMEOUT, "waiting for the LUN");
}

bool presence_is_stalled(const struct presence *presence)
{
    return presence->stalled_beat_ns != 0;
}

void presence_stall_to_text(const struct presence *presence, struct text *text)
{
    if (presence_is_stalled(presence) && !gate_has_ended(presence->config.gate))
        text_add(text, "waiting for the LUN, which has not responded for %llu s\n",
                 stalled_s(presence));
}

// --- life ------------------------------------------------------------------------------------

static int start_heartbeat(struct presence *presence, uint64_t recovered_incarnation)
{
    const struct presence_config *config = &presence->config;
    struct heartbeat_thread_config thread = {
        .heartbeat =
            {
                .lease = config->lease,
                .geometry = config->geometry,
                .slot = presence->slot,
                .node_id = config->node_id,
                .incarnation = presence->incarnation,
                .recovered_incarnation = recovered_incarnation,
                .replaced_incarnation = config->replaced_incarnation,
                .sight = config->sight,
                .state = HEARTBEAT_JOINING,
                .watch_ns = config->lease.beat_ns / 2,
                .hurry_ns = config->lease.beat_ns,
            },
        .descriptor = lun_map_first(config->luns),
        .environment = config->environment,
        .log = config->log,
        .context = presence,
        .lease_extended = lease_extended,
        .filter_error = filter_error,
        .core_hung = core_hung,
        .ended_now = ended_now,
        .ended = ended,
        .changed = changed,
    };
    memcpy(thread.heartbeat.cluster_id, config->cluster_id, 16);
    memcpy(thread.heartbeat.node_name, config->node_name, FORMAT_NODE_NAME_BYTES);
    return heartbeat_start(&thread, &presence->heartbeat);
}

int presence_start(const struct presence_config *config, uint32_t slot, uint64_t incarnation,
                   uint64_t recovered_incarnation, struct presence **out)
{
    int result = guard_slot_lock_all(config->luns, slot);
    if (result != 0)
        return result;
    struct presence *presence = calloc(1, sizeof(*presence));
    CHECK(presence != NULL);
    presence->config = *config;
    presence->slot = slot;
    presence->incarnation = incarnation;
    tell_guard(presence, GUARD_IDENTITY);
    result = start_heartbeat(presence, recovered_incarnation);
    if (result != 0) {
        free(presence);
        return result;
    }
    *out = presence;
    return 0;
}

int presence_stop(struct presence *presence)
{
    int result = heartbeat_stop(presence->heartbeat, HEARTBEAT_FREE);
    if (result == 0)
        tell_guard(presence, GUARD_LEFT);
    free(presence);
    return result;
}

void presence_abandon(struct presence *presence)
{
    heartbeat_stop(presence->heartbeat, HEARTBEAT_STOPPED);
    free(presence);
}

struct heartbeat *presence_heartbeat(struct presence *presence)
{
    return presence->heartbeat;
}

uint32_t presence_slot(const struct presence *presence)
{
    return presence->slot;
}
