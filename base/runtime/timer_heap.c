// SPDX-License-Identifier: Apache-2.0
#include "base/runtime/timer_heap.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/memory.h"

struct armed_timer {
    struct environment_timer *timer;
    uint64_t at_ns;
    size_t index; // its place in the heap
};

static void put(struct timer_heap *heap, size_t index, struct armed_timer *armed)
{
    heap->items[index] = armed;
    armed->index = index;
}

static void rise(struct timer_heap *heap, struct armed_timer *armed)
{
    size_t index = armed->index;
    while (index > 0 && heap->items[(index - 1) / 2]->at_ns > armed->at_ns) {
        put(heap, index, heap->items[(index - 1) / 2]);
        index = (index - 1) / 2;
    }
    put(heap, index, armed);
}

static void sink(struct timer_heap *heap, struct armed_timer *armed)
{
    size_t index = armed->index;
    for (;;) {
        size_t child = 2 * index + 1;
        if (child + 1 < heap->count && heap->items[child + 1]->at_ns < heap->items[child]->at_ns)
            child++;
        if (child >= heap->count || heap->items[child]->at_ns >= armed->at_ns)
            break;
        put(heap, index, heap->items[child]);
        index = child;
    }
    put(heap, index, armed);
}

static struct armed_timer *add(struct timer_heap *heap, struct environment_timer *timer)
{
    if (heap->count == heap->capacity) {
        heap->capacity = heap->capacity ? 2 * heap->capacity : 64;
        heap->items = memory_resize(heap->items, heap->capacity, sizeof(*heap->items));
    }
    struct armed_timer *armed = memory_new(sizeof(*armed));
    armed->timer = timer;
    timer->implementation = armed;
    put(heap, heap->count++, armed);
    return armed;
}

static void take_out(struct timer_heap *heap, struct armed_timer *armed)
{
    struct armed_timer *last = heap->items[--heap->count];
    if (last != armed) {
        put(heap, armed->index, last);
        rise(heap, last);
        sink(heap, last);
    }
    armed->timer->implementation = NULL;
    free(armed);
}

void timer_heap_arm(struct timer_heap *heap, struct environment_timer *timer, uint64_t at_ns)
{
    struct armed_timer *armed = timer->implementation;
    if (armed == NULL)
        armed = add(heap, timer);
    armed->at_ns = at_ns;
    rise(heap, armed);
    sink(heap, armed);
}

void timer_heap_disarm(struct timer_heap *heap, struct environment_timer *timer)
{
    if (timer->implementation != NULL)
        take_out(heap, timer->implementation);
}

uint64_t timer_heap_next_ns(const struct timer_heap *heap)
{
    if (heap->count == 0)
        return 0;
    return heap->items[0]->at_ns > 0 ? heap->items[0]->at_ns : 1;
}

struct environment_timer *timer_heap_take(struct timer_heap *heap, uint64_t now_ns)
{
    if (heap->count == 0 || heap->items[0]->at_ns > now_ns)
        return NULL;
    struct environment_timer *timer = heap->items[0]->timer;
    take_out(heap, heap->items[0]);
    return timer;
}

void timer_heap_deinit(struct timer_heap *heap)
{
    while (heap->count > 0)
        take_out(heap, heap->items[heap->count - 1]);
    free(heap->items);
}
