// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/lib/reservations.h"

#include <errno.h>
#include <stddef.h>

static unsigned owner_of(const struct sim_reservations *reservations, uint64_t nexus)
{
    return reservations->same_as[nexus] != 0 ? reservations->same_as[nexus] : (unsigned)nexus;
}

bool sim_reservations_admit(const struct sim_reservations *reservations, unsigned nexus)
{
    bool is_reserved = reservations->is_reserved || reservations->is_foreign;
    return !is_reserved || (reservations->keys[owner_of(reservations, nexus)] != 0 &&
                            !reservations->is_refused[nexus]);
}

// With the last registration the reservation goes.
static void settle(struct sim_reservations *reservations)
{
    for (unsigned nexus = 1; nexus < SIM_NEXUS_MAX; nexus++) {
        if (reservations->keys[nexus] != 0)
            return;
    }
    reservations->is_reserved = false;
}

static bool is_down(struct sim_host *host, uint64_t path)
{
    host->timeouts += host->down >> path & 1;
    return (host->down >> path & 1) != 0;
}

static int list_paths(void *context, uint64_t paths[RESERVATION_PATHS_MAX])
{
    const struct sim_host *host = context;
    for (unsigned i = 0; i < host->count; i++)
        paths[i] = host->first + i;
    return (int)host->count;
}

static int register_key(void *context, uint64_t path, uint64_t old_key, uint64_t key, bool replaces)
{
    struct sim_host *host = context;
    uint64_t *mine = &host->reservations->keys[owner_of(host->reservations, path)];
    if (is_down(host, path))
        return -ENOLINK;
    if (replaces && (host->rejects >> path & 1) != 0)
        return -EIO;
    if (replaces && host->registers != NULL)
        host->registers(host->context, (unsigned)path);
    if (!replaces && *mine != old_key)
        return -EBADE;
    if (*mine == 0)
        host->reservations->is_refused[path] = false;
    *mine = key;
    settle(host->reservations);
    return 0;
}

static int reserve(void *context, uint64_t path, uint64_t key)
{
    struct sim_host *host = context;
    struct sim_reservations *reservations = host->reservations;
    if (is_down(host, path))
        return -ENOLINK;
    if (reservations->keys[owner_of(reservations, path)] != key || reservations->is_foreign ||
        !sim_reservations_admit(reservations, (unsigned)path))
        return -EBADE;
    reservations->is_reserved = true;
    return 0;
}

static int preempt(void *context, uint64_t path, uint64_t key, uint64_t victim)
{
    struct sim_host *host = context;
    struct sim_reservations *reservations = host->reservations;
    bool is_any = false;
    if (is_down(host, path))
        return -ENOLINK;
    if (reservations->preempt_error != 0 || reservations->ignores_preempts)
        return reservations->preempt_error;
    if (reservations->keys[owner_of(reservations, path)] != key)
        return -EBADE;
    for (unsigned nexus = 1; nexus < SIM_NEXUS_MAX; nexus++) {
        uint64_t *theirs = &reservations->keys[nexus];
        if (nexus == path || *theirs == 0 || *theirs != victim)
            continue;
        *theirs = 0;
        is_any = true;
        if (host->preempted != NULL)
            host->preempted(host->context, nexus);
    }
    return is_any || reservations->preempts_absent_keys ? 0 : -EBADE;
}

static int report(void *context, uint64_t path, struct reservation_report *found)
{
    struct sim_host *host = context;
    const struct sim_reservations *reservations = host->reservations;
    if (is_down(host, path))
        return -ENOLINK;
    found->type = reservations->is_foreign    ? RESERVATION_TYPE_FOREIGN
                  : reservations->is_reserved ? RESERVATION_TYPE_ALL_REGISTRANTS
                                              : RESERVATION_TYPE_NONE;
    found->key_count = 0;
    for (unsigned nexus = 1; nexus < SIM_NEXUS_MAX && (host->astray >> path & 1) == 0; nexus++) {
        uint64_t key =
            reservations
                ->keys[reservations->lists_shared_twice ? owner_of(reservations, nexus) : nexus];
        if (key != 0)
            found->keys[found->key_count++] = key;
    }
    return 0;
}

static int drain(void *context, uint64_t path, bool follows_preempt)
{
    struct sim_host *host = context;
    if (is_down(host, path))
        return -ENOLINK;
    return host->drain != NULL ? host->drain(host->context, follows_preempt) : 0;
}

static bool has_name_of(void *context, uint64_t path, uint64_t key)
{
    (void)path, (void)key;
    return ((const struct sim_host *)context)->has_name_of_all;
}

static int set_path_idle(void *context, uint64_t path, bool is_idle)
{
    struct sim_host *host = context;
    host->idle = is_idle ? host->idle | 1u << path : host->idle & ~(1u << path);
    return 0;
}

struct reservation_commands sim_host_commands(struct sim_host *host)
{
    return (struct reservation_commands){
        .list_paths = list_paths,
        .register_key = register_key,
        .reserve = reserve,
        .preempt = preempt,
        .report = report,
        .drain = drain,
        .has_name_of = has_name_of,
        .set_path_idle = set_path_idle,
        .context = host,
    };
}
