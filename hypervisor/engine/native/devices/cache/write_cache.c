// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/cache/write_cache.h"

#include <string.h>
#include <sys/param.h>

#include "base/check.h"

enum { FLUSH_SLOT = BLOCK_TAGS - 1 }; // of its own tags

#define FOR_EACH_TAG(tag, set)                                                                     \
    for (uint32_t rest = (set), tag; rest != 0 && ((tag) = (uint32_t)__builtin_ctz(rest), true);   \
         rest &= rest - 1)

static bool is_change(const struct block_request *request)
{
    return request->operation == BLOCK_WRITE || request->operation == BLOCK_ZERO ||
           request->operation == BLOCK_DISCARD;
}

static bool overlap(const struct block_request *a, const struct block_request *b)
{
    return MAX(a->offset, b->offset) < MIN(a->offset + a->bytes, b->offset + b->bytes);
}

// The first entry from `number` on that overlaps the request, or the image's end.
static uint64_t find_overlap(const struct cache_image *image, uint64_t number,
                             const struct block_request *request)
{
    for (; number < image->end; number++) {
        const struct cache_entry entry = cache_image_get(image, number);
        if (overlap(&entry.request, request))
            break;
    }
    return number;
}

static bool is_empty(const struct write_cache *cache)
{
    return cache->wires.image->first == cache->wires.image->end;
}

static void pass_on(const struct write_cache *cache, unsigned tag,
                    const struct block_request *request)
{
    cache->wires.behind.submit(cache->wires.behind.context, tag, request);
}

// All entries before it are executed.
static uint64_t first_unfinished(const struct write_cache *cache)
{
    uint64_t number = cache->wires.image->first + cache->begun_count;
    FOR_EACH_TAG (slot, cache->executing) {
        number = MIN(number, cache->executed[slot]);
    }
    return number;
}

// --- reads ---------------------------------------------------------------------------------------

// The storage may read the old data, and answer only after the new data has become durable.
static void keep_entries_for(struct write_cache *cache, unsigned tag)
{
    const struct cache_image *image = cache->wires.image;
    cache->entries[tag] = find_overlap(image, first_unfinished(cache), &cache->requests[tag]);
    cache->reading |= (uint32_t)(cache->entries[tag] < image->end) << tag;
}

static void overlay(struct write_cache *cache, unsigned tag)
{
    const struct cache_image *image = cache->wires.image;
    const struct block_request *read = &cache->requests[tag];
    if ((cache->reading >> tag & 1) == 0)
        return;
    cache->reading &= ~(1U << tag);
    for (uint64_t number = cache->entries[tag]; number < image->end; number++) {
        const struct cache_entry entry = cache_image_get(image, number);
        const struct block_request *change = &entry.request;
        if (!overlap(change, read))
            continue;
        uint64_t first = MAX(change->offset, read->offset);
        size_t length = MIN(change->offset + change->bytes, read->offset + read->bytes) - first;
        uint8_t *to = block_buffer(&cache->wires.behind, tag) + (first - read->offset);
        if (change->operation == BLOCK_WRITE)
            memcpy(to, entry.data + (first - change->offset), length);
        else if (change->operation == BLOCK_ZERO)
            memset(to, 0, length);
    }
}

// --- into the image ------------------------------------------------------------------------------

// A cached write may wait for space, which a discard could make.
static bool may_pass(const struct write_cache *cache, const struct block_request *request)
{
    const struct cache_image *image = cache->wires.image;
    if (output_gate_is_closed(cache->wires.gate))
        return false;
    return is_change(request) ? find_overlap(image, image->first, request) == image->end
                              : is_empty(cache) && !image->has_lost_write;
}

// Ends the epoch, unless all entries are in a checkpoint already.
static void hurry(const struct write_cache *cache)
{
    const struct cache_image *image = cache->wires.image;
    if (!is_empty(cache) &&
        cache_image_get(image, image->end - 1).stamp == cache->wires.gate->epoch)
        output_gate_stamp(cache->wires.gate);
}

// What a read finds after a discard is up to the storage, so that cannot be cached.
static bool completes_at_once(const struct write_cache *cache, const struct block_request *request)
{
    return cache->wires.image->is_replicated &&
           (request->operation == BLOCK_WRITE || request->operation == BLOCK_ZERO);
}

static bool append(struct write_cache *cache, unsigned tag)
{
    struct cache_image *image = cache->wires.image;
    const struct block_request *request = &cache->requests[tag];
    const struct cache_entry entry = {*request, is_change(request) ? cache->wires.gate->epoch : 0,
                                      block_buffer(&cache->wires.behind, tag)};
    if (!is_change(request))
        hurry(cache);
    cache->entries[tag] = image->end;
    bool has_room = cache_image_append(image, &entry), is_done = completes_at_once(cache, request);
    if (has_room)
        *(is_done ? &cache->done : &cache->waiting) |= 1U << tag;
    if (!is_done || cache_image_is_half_full(image))
        hurry(cache);
    return has_room;
}

// Once the gate is open, nothing is added to an image that has entries, so that it gets empty.
static void admit(struct write_cache *cache)
{
    for (; cache->queue_count > 0; cache->queue_count--, cache->queue_first++) {
        unsigned tag = cache->queue[cache->queue_first % BLOCK_TAGS];
        if (may_pass(cache, &cache->requests[tag]))
            pass_on(cache, tag, &cache->requests[tag]);
        else if (!(output_gate_is_closed(cache->wires.gate) || is_empty(cache)) ||
                 !append(cache, tag))
            return;
    }
}

static void submit(void *context, unsigned tag, const struct block_request *request)
{
    struct write_cache *cache = context;
    bool only_reads = request->operation == BLOCK_READ || request->operation == BLOCK_GET_SERIAL;
    cache->requests[tag] = *request;
    if (request->operation == BLOCK_READ)
        keep_entries_for(cache, tag);
    if (only_reads || (cache->queue_count == 0 && may_pass(cache, request))) {
        pass_on(cache, tag, request);
        return;
    }
    CHECK(cache->queue_count < BLOCK_TAGS);
    cache->queue[(cache->queue_first + cache->queue_count++) % BLOCK_TAGS] = (uint8_t)tag;
    if (cache->wires.wake != NULL)
        cache->wires.wake(cache->wires.context);
}

// --- to the storage ------------------------------------------------------------------------------

// False: it must wait for one that is under way.
static bool execute(struct write_cache *cache, uint64_t number, const struct cache_entry *entry)
{
    FOR_EACH_TAG (busy, cache->executing) {
        const struct cache_entry other = cache_image_get(cache->wires.image, cache->executed[busy]);
        if (overlap(&other.request, &entry->request))
            return false;
    }
    unsigned slot = (unsigned)__builtin_ctz(~cache->executing);
    if (slot == FLUSH_SLOT)
        return false;
    cache->executing |= 1U << slot;
    cache->executed[slot] = number;
    if (entry->request.operation == BLOCK_WRITE)
        memcpy(block_buffer(&cache->wires.behind, BLOCK_TAGS + slot), entry->data,
               entry->request.bytes);
    pass_on(cache, BLOCK_TAGS + slot, &entry->request);
    return true;
}

static void execute_confirmed(struct write_cache *cache)
{
    const struct cache_image *image = cache->wires.image;
    for (uint64_t number; (number = image->first + cache->begun_count) < image->end;
         cache->begun_count++) {
        const struct cache_entry entry = cache_image_get(image, number);
        if (!output_gate_lets(cache->wires.gate, entry.stamp) ||
            (is_change(&entry.request) && !execute(cache, number, &entry)))
            return;
    }
}

// The tags that wait for one of the entries [first, end).
static uint32_t find_waiting(const struct write_cache *cache, uint64_t first, uint64_t end)
{
    uint32_t tags = 0;
    FOR_EACH_TAG (tag, cache->waiting) {
        tags |= (uint32_t)(cache->entries[tag] >= first && cache->entries[tag] < end) << tag;
    }
    return tags;
}

// One flush serves all the writes of a checkpoint, unless the guest waits for some of them.
static void flush_executed(struct write_cache *cache)
{
    uint64_t first = cache->wires.image->first + cache->durable_count,
             end = first_unfinished(cache);
    if (cache->is_flushing || first == end ||
        (cache->executing != 0 && find_waiting(cache, first, end) == 0))
        return;
    cache->is_flushing = true;
    cache->flushing_count = end - cache->wires.image->first;
    pass_on(cache, BLOCK_TAGS + FLUSH_SLOT, &(struct block_request){.operation = BLOCK_FLUSH});
}

static void note_failure(struct write_cache *cache, uint64_t first, uint64_t end)
{
    uint32_t tags = find_waiting(cache, first, end);
    cache->failed |= tags;
    if ((uint64_t)__builtin_popcount(tags) < end - first)
        cache_image_set_lost(cache->wires.image, true);
}

static void hear_own(struct write_cache *cache, unsigned slot, bool is_good)
{
    uint64_t first = cache->wires.image->first;
    if (slot != FLUSH_SLOT) {
        cache->executing &= ~(1U << slot);
        if (!is_good)
            note_failure(cache, cache->executed[slot], cache->executed[slot] + 1);
        return;
    }
    if (!is_good)
        note_failure(cache, first + cache->durable_count, first + cache->flushing_count);
    cache->durable_count = cache->flushing_count;
    cache->is_flushing = false;
}

// --- out of the image ----------------------------------------------------------------------------

// A flush from before the lost write may fail too. The loss is forgotten only once no later flush
// could be the first to cover it.
static void report_loss(struct write_cache *cache, uint32_t tags)
{
    uint64_t begun_end = cache->wires.image->first + cache->begun_count;
    FOR_EACH_TAG (tag, tags) {
        if (cache->requests[tag].operation != BLOCK_FLUSH)
            continue;
        cache->failed |= 1U << tag;
        if (cache->entries[tag] + 1 == begun_end)
            cache_image_set_lost(cache->wires.image, false);
    }
}

static void drop_durable(struct write_cache *cache)
{
    struct cache_image *image = cache->wires.image;
    uint64_t count = cache->durable_count;
    FOR_EACH_TAG (tag, cache->reading) {
        count = MIN(count, cache->entries[tag] - image->first);
    }
    if (count == 0)
        return;
    uint32_t tags = find_waiting(cache, image->first, image->first + count);
    if (image->has_lost_write)
        report_loss(cache, tags);
    cache->waiting &= ~tags;
    cache->done |= tags;
    cache_image_drop(image, image->first + count);
    cache->begun_count -= count;
    cache->flushing_count -= count;
    cache->durable_count -= count;
}

// A change that was passed on before the gate closed is in no image, so it must become durable.
void write_cache_hear(struct write_cache *cache, unsigned tag, bool is_good)
{
    if (tag >= BLOCK_TAGS) {
        hear_own(cache, tag - BLOCK_TAGS, is_good);
    } else if (is_good && is_change(&cache->requests[tag]) &&
               output_gate_is_closed(cache->wires.gate)) {
        cache->requests[tag] = (struct block_request){.operation = BLOCK_FLUSH};
        pass_on(cache, tag, &cache->requests[tag]);
    } else {
        overlay(cache, tag);
        cache->wires.complete(cache->wires.context, tag, is_good);
    }
}

// A completion may submit the next part of a long request.
void write_cache_work(struct write_cache *cache)
{
    drop_durable(cache);
    for (admit(cache); cache->done != 0; admit(cache)) {
        unsigned tag = (unsigned)__builtin_ctz(cache->done);
        bool is_good = (cache->failed >> tag & 1) == 0;
        cache->done &= ~(1U << tag);
        cache->failed &= ~(1U << tag);
        cache->wires.complete(cache->wires.context, tag, is_good);
    }
    execute_confirmed(cache);
    flush_executed(cache);
}

struct block_storage write_cache_init(struct write_cache *cache,
                                      const struct write_cache_wires *wires)
{
    *cache = (struct write_cache){.wires = *wires};
    return (struct block_storage){wires->behind.buffers, submit, cache};
}
