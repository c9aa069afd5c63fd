// SPDX-License-Identifier: Apache-2.0
#include "fs/daemon/worker_luns.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/block/block_device_aio.h"
#include "base/block/block_device_luns.h"
#include "base/error.h"
#include "base/memory.h"
#include "base/runtime/environment.h"
#include "base/runtime/errand.h"
#include "base/text.h"
#include "fs/cluster/cluster.h"
#include "fs/cluster/solo.h"
#include "fs/daemon/lun_holder.h"
#include "fs/daemon/worker_stamps.h"
#include "fs/daemon/write_barrier.h"
#include "fs/format/format_change.h"
#include "fs/guard/guard.h"
#include "fs/probe/fence_outlook.h"
#include "fs/protocol/supervisor_link.h"

enum { STAMPS_POLL_NS = 1000000 };

struct candidate {
    const struct worker_luns *luns;
    uint64_t id;
    struct guard_lun_found found;
    struct block_device_opened opened;
};

// --- on a thread of its own ------------------------------------------------------------------

static int hold(struct candidate *candidate)
{
    struct text why;
    text_init(&why, candidate->found.why, sizeof(candidate->found.why));
    return lun_holder_add(candidate->luns->context->device->uuid, candidate->id,
                          candidate->found.path, &why);
}

// Releases the LUNs that are not on the guard's page.
static int hold_only_open(void *argument)
{
    const struct worker_context *context = ((const struct worker_luns *)argument)->context;
    const struct guard_luns *page = &context->page->luns;
    uint64_t ids[FORMAT_FURTHER_LUNS_MAX + 1];
    uint32_t count = atomic_load(&page->count);
    for (uint32_t i = 0; i < count; i++)
        ids[i] = page->luns[i].id;
    return lun_holder_keep(context->device->uuid, ids, count,
                           !context->options->is_read_only && !context->options->no_recovery);
}

static int find_and_open(void *argument)
{
    struct candidate *candidate = argument;
    const struct worker_context *context = candidate->luns->context;
    int result = guard_lun_find(context->lun_socket, candidate->id, &candidate->found);
    if (result == 0)
        result = hold(candidate);
    if (result == 0)
        result = block_device_open_path(candidate->found.path,
                                        context->options->no_recovery ? BLOCK_DEVICE_READ_ONLY : 0,
                                        &candidate->opened);
    return result != 0 ? result : write_barrier_add(candidate->luns->barrier, candidate->opened.fd);
}

// --- whether it may join ---------------------------------------------------------------------

// A volume that is mounted continues on the LUNs that it has (rule 143).
static int check_stack(const struct worker_luns *luns, const struct candidate *candidate,
                       struct text *why)
{
    const struct worker_context *context = luns->context;
    const struct device_stack *stack = &candidate->found.stack;
    bool is_rejoin = context->supervision != NULL && context->supervision->is_mounted;
    TEXT(reason, 512);
    if ((is_rejoin && !luns->has_joined) ||
        !fence_outlook_refuses(stack, context->options, &reason))
        return 0;
    text_add(why, "%s: %s", candidate->found.path, reason.bytes);
    return -EINVAL;
}

// Others wait for so long before they take over what this node had (rule 10).
static int check_timeouts(struct worker_luns *luns, const struct candidate *candidate,
                          struct text *why)
{
    const struct device_timeouts *its = &candidate->found.stack.timeouts;
    struct device_timeouts *all = &luns->timeouts;
    bool is_slower = (all->is_bounded && !its->is_bounded) ||
                     (its->is_bounded && its->io_max_ms > all->io_max_ms);
    all->is_multipath = all->is_multipath || its->is_multipath;
    all->command_ms = its->command_ms > all->command_ms ? its->command_ms : all->command_ms;
    if (!is_slower)
        return 0;
    if (luns->has_joined) {
        text_add(why,
                 "%s: its I/O timeouts are longer than this mount allows for: set them as on the "
                 "other LUNs, or add the LUN while the volume is not mounted",
                 candidate->found.path);
        return -EINVAL;
    }
    all->is_bounded = all->is_bounded && its->is_bounded;
    all->io_max_ms = its->io_max_ms > all->io_max_ms ? its->io_max_ms : all->io_max_ms;
    return 0;
}

static int lock_and_reserve(struct worker_luns *luns, const struct candidate *candidate,
                            uint32_t number, bool is_new, struct text *why)
{
    int descriptor = candidate->opened.fd, result = 0;
    if (luns->cluster != NULL)
        result = cluster_lun_joins(luns->cluster, number, descriptor, is_new);
    else if (luns->solo != NULL)
        result = solo_lun_joins(luns->solo, descriptor);
    if (result == -EAGAIN)
        text_add(why, "%s: another mount on this host has I/O in flight to it",
                 candidate->found.path);
    else if (result != 0)
        text_add(why, "%s: cannot reserve it like the volume's other LUNs: %s",
                 candidate->found.path, error_text(result));
    return result;
}

static int take(struct worker_luns *luns, const struct candidate *candidate,
                const struct geometry *geometry, uint32_t number, bool is_new, struct text *why)
{
    const struct device_stack *stack = &candidate->found.stack;
    int result = check_stack(luns, candidate, why);
    if (result == 0)
        result = check_timeouts(luns, candidate, why);
    if (result == 0)
        result = lock_and_reserve(luns, candidate, number, is_new, why);
    if (result != 0)
        return result;
    if (number == 1)
        block_device_aio_stripe(luns->device, geometry_stripes(geometry));
    result = block_device_aio_add(luns->device, &candidate->opened,
                                  geometry->further_luns[number - 1].start_block * BLOCK_BYTES,
                                  (uint64_t)FORMAT_LUN_DATA_BLOCK * BLOCK_BYTES);
    if (result != 0)
        text_add(why, "%s: its sectors are larger than those of the volume's first LUN",
                 candidate->found.path);
    if (result != 0 && luns->cluster != NULL)
        cluster_lun_leaves(luns->cluster, number);
    luns->are_luns = luns->are_luns && stack->lun != 0;
    luns->allows_lease =
        luns->allows_lease && fence_outlook_allows_lease(stack, luns->context->options);
    return result;
}

// --- the way of fs/admin/volume_luns.h ------------------------------------------------------

static void publish(struct worker_luns *luns, uint32_t number, uint64_t id, const char *path,
                    const struct device_stack *stack)
{
    struct guard_luns *page = &luns->context->page->luns;
    struct guard_lun *lun = &page->luns[number - 1];
    lun->id = id;
    lun->stack = *stack;
    text_copy(lun->path, sizeof(lun->path), path);
    atomic_store(&page->count, number);
}

static int add(struct lun_access *access, const struct geometry *geometry, uint32_t number,
               bool is_new, struct text *why)
{
    struct worker_luns *luns = (struct worker_luns *)access;
    struct candidate *candidate = memory_new(sizeof(*candidate));
    candidate->luns = luns;
    candidate->id = geometry->further_luns[number - 1].id;
    candidate->opened.fd = -1;
    int result = errand_run(luns->environment, find_and_open, candidate);
    if (result != 0) {
        text_add(why, "%s",
                 candidate->found.why[0] != '\0' ? candidate->found.why : error_text(result));
    } else {
        publish(luns, number, candidate->id, candidate->found.path, &candidate->found.stack);
        result = take(luns, candidate, geometry, number, is_new, why);
    }
    if (result != 0) {
        atomic_store(&luns->context->page->luns.count, number - 1);
        write_barrier_remove(luns->barrier, candidate->opened.fd);
        if (candidate->opened.fd >= 0)
            close(candidate->opened.fd);
        if (luns->has_joined)
            errand_run(luns->environment, hold_only_open, luns);
    }
    free(candidate);
    return result;
}

static void add_indirect(struct lun_access *access, const struct geometry *geometry,
                         uint32_t number)
{
    struct worker_luns *luns = (struct worker_luns *)access;
    const struct geometry_lun *lun = &geometry->further_luns[number - 1];
    uint64_t count;
    geometry_lun_range(geometry, number - 1, &count);
    publish(luns, number, lun->id, "", &(struct device_stack){});
    block_device_luns_add_indirect(
        block_device_aio_parts(luns->device), luns->device, lun->start_block * BLOCK_BYTES,
        (uint64_t)FORMAT_LUN_DATA_BLOCK * BLOCK_BYTES, count * BLOCK_BYTES);
}

static void set_table(void *access, uint32_t number, const struct lun_table *table)
{
    struct worker_luns *luns = access;
    block_device_luns_set_table(block_device_aio_parts(luns->device), number, table);
}

// The guard may look at any moment, for the worker may die at any: each LUN stands there all the
// time, one of them twice for a while.
static void exchange_on_page(struct guard_luns *page, uint32_t number)
{
    uint32_t count = atomic_load(&page->count);
    struct guard_lun *moved = &page->luns[number - 1], *last = &page->luns[count - 1];
    page->luns[count] = *moved;
    atomic_store(&page->count, count + 1);
    *moved = *last;
    atomic_thread_fence(memory_order_seq_cst);
    *last = page->luns[count];
    atomic_store(&page->count, count);
}

static void exchange(struct lun_access *access, uint32_t number)
{
    struct worker_luns *luns = (struct worker_luns *)access;
    exchange_on_page(&luns->context->page->luns, number);
    block_device_aio_exchange(luns->device, number);
}

static void drop(struct lun_access *access, uint32_t number)
{
    struct worker_luns *luns = (struct worker_luns *)access;
    int descriptor = block_device_aio_drop(luns->device);
    luns->gated->size_bytes = luns->recovery->size_bytes = luns->device->size_bytes;
    if (luns->cluster != NULL && descriptor >= 0)
        cluster_lun_leaves(luns->cluster, number);
    atomic_store(&luns->context->page->luns.count, number - 1);
    block_device_flush(luns->device, luns->environment->scheduler);
    while (worker_stamps_is_busy(luns->stamps))
        environment_sleep(luns->environment, STAMPS_POLL_NS);
    write_barrier_remove(luns->barrier, descriptor);
    if (descriptor >= 0)
        close(descriptor);
    errand_run(luns->environment, hold_only_open, luns);
}

void worker_luns_init(struct worker_luns *luns)
{
    luns->access = (struct lun_access){.add = add,
                                       .exchange = exchange,
                                       .drop = drop,
                                       .add_indirect = add_indirect,
                                       .set_table = set_table,
                                       .device = luns->device};
    const struct device_stack *stack = &luns->context->device->stack;
    luns->timeouts = stack->timeouts;
    luns->allows_lease = fence_outlook_allows_lease(stack, luns->context->options);
    luns->are_luns = stack->lun != 0;
}

void worker_luns_joined(struct worker_luns *luns, struct cluster *cluster, struct solo *solo)
{
    luns->cluster = cluster;
    luns->solo = solo;
    luns->has_joined = true;
    errand_run(luns->environment, hold_only_open, luns);
}
