// SPDX-License-Identifier: Apache-2.0
#include "fs/export/shares/share_pace.h"

enum {
    BURST_NS = 50000000,       // unused time that is kept, for late wake-ups and short bursts
    CHARGE_NS_MAX = 500000000, // so that no disk is stopped altogether
    ASK_AGAIN_NS = 100000000,
    LATENCY_FACTOR_MAX = 8, // a stall of the LUN is not the disk's fault
};

static uint64_t load(const _Atomic uint64_t *value)
{
    return atomic_load_explicit(value, memory_order_relaxed);
}

// For a counter with one writer.
static void count(_Atomic uint64_t *counter, uint64_t more)
{
    atomic_store_explicit(counter, load(counter) + more, memory_order_relaxed);
}

static uint64_t charge_ns(uint64_t request_ns, uint64_t bytes)
{
    double charge = (double)request_ns * (double)(SHARE_REQUEST_COST + bytes) / SHARE_REQUEST_COST;
    return charge < CHARGE_NS_MAX ? (uint64_t)charge : CHARGE_NS_MAX;
}

static uint64_t reserve_turn(struct share_pace *pace, uint64_t now_ns, uint64_t length_ns)
{
    uint64_t oldest_ns = now_ns > BURST_NS ? now_ns - BURST_NS : 0;
    uint64_t spent_ns = load(&pace->spent_ns), turn_ns;
    do {
        turn_ns = spent_ns > oldest_ns ? spent_ns : oldest_ns;
    } while (!atomic_compare_exchange_weak_explicit(&pace->spent_ns, &spent_ns, turn_ns + length_ns,
                                                    memory_order_relaxed, memory_order_relaxed));
    return turn_ns;
}

static void correct(struct share_pace *pace, uint64_t charged_ns, uint64_t due_ns)
{
    uint64_t spent_ns = load(&pace->spent_ns), corrected_ns;
    do {
        corrected_ns = spent_ns + due_ns > charged_ns ? spent_ns + due_ns - charged_ns : 0;
    } while (!atomic_compare_exchange_weak_explicit(&pace->spent_ns, &spent_ns, corrected_ns,
                                                    memory_order_relaxed, memory_order_relaxed));
}

uint64_t share_pace_admit(struct share_pace *pace, struct share_meter *meter, uint64_t now_ns)
{
    uint64_t request_ns = load(&pace->request_ns);
    if (request_ns == 0) {
        meter->has_turn = false;
        return 0;
    }
    if (!meter->has_turn) {
        meter->has_turn = true;
        meter->turn_ns = reserve_turn(pace, now_ns, charge_ns(request_ns, 0));
        count(&meter->delayed, meter->turn_ns > now_ns);
    }
    if (meter->turn_ns <= now_ns)
        return 0;
    return meter->turn_ns - now_ns < ASK_AGAIN_NS ? meter->turn_ns : now_ns + ASK_AGAIN_NS;
}

// The turn was reserved before the request's length was known.
void share_pace_start(struct share_pace *pace, struct share_meter *meter, uint64_t bytes)
{
    count(&meter->cost, SHARE_REQUEST_COST + bytes);
    uint64_t request_ns = load(&pace->request_ns);
    if (request_ns != 0)
        correct(pace, meter->has_turn ? charge_ns(request_ns, 0) : 0, charge_ns(request_ns, bytes));
    meter->has_turn = false;
}

void share_pace_complete(struct share_pace *pace, struct share_meter *meter, uint64_t bytes,
                         uint64_t latency_ns)
{
    count(&meter->completed, 1);
    count(&meter->latency_ns, latency_ns);
    uint64_t request_ns = load(&pace->request_ns), expected_ns = load(&pace->latency_ns);
    if (request_ns == 0 || expected_ns == 0)
        return;
    double factor = (double)latency_ns / (double)expected_ns;
    if (factor > LATENCY_FACTOR_MAX)
        factor = LATENCY_FACTOR_MAX;
    correct(pace, charge_ns(request_ns, bytes),
            charge_ns((uint64_t)((double)request_ns * factor), bytes));
}

void share_pace_set(struct share_pace *pace, uint64_t request_ns, uint64_t latency_ns)
{
    // Below the threshold this leaves the cache line to the I/O threads.
    if (request_ns == 0 && load(&pace->request_ns) == 0)
        return;
    atomic_store(&pace->latency_ns, latency_ns);
    atomic_store(&pace->request_ns, request_ns);
    if (request_ns == 0)
        atomic_store(&pace->spent_ns, 0);
}

void share_meter_add(const struct share_meter *meter, struct share_usage *total)
{
    total->cost += load(&meter->cost);
    total->delayed += load(&meter->delayed);
    total->completed += load(&meter->completed);
    total->latency_ns += load(&meter->latency_ns);
}
