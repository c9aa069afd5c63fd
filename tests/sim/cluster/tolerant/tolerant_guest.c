// SPDX-License-Identifier: Apache-2.0
// The guest counts, answers a client outside, and writes to its disks. It never waits for the link
// or the supervisor, so it runs ahead of its standby as far as its queues allow.
#include <string.h>

#include "base/sabotage.h"
#include "tests/sim/cluster/tolerant/tolerant.h"

static bool runs(const struct copy *copy)
{
    return copy->guest_runs && tolerant_lives(copy);
}

// --- held output ---------------------------------------------------------------------------------

static void send_answers(struct copy *copy)
{
    while (copy->answer_count > 0 && output_gate_lets(&copy->gate, copy->answers[0].stamp) &&
           runs(copy)) {
        check_output(copy, copy->answers[0].given);
        check_promise(copy->vm, &copy->answers[0].flushed);
        memmove(copy->answers, copy->answers + 1, --copy->answer_count * sizeof(copy->answers[0]));
    }
}

uint64_t guest_end_epoch(struct copy *copy)
{
    if (!output_gate_is_closed(&copy->gate))
        output_gate_close(&copy->gate);
    copy->unconfirmed = copy->dirty;
    copy->dirty = 0;
    return output_gate_seal(&copy->gate);
}

void guest_release(struct copy *copy, uint64_t epoch)
{
    output_gate_confirm(&copy->gate, epoch);
    copy->unconfirmed = 0;
    send_answers(copy);
}

bool guest_has_cached_writes(const struct copy *copy)
{
    for (unsigned i = 0; i < copy->memory.open_count; i++) {
        if (copy->memory.open[i].is_cached)
            return true;
    }
    return false;
}

void guest_go_alone(struct copy *copy)
{
    if (!SABOTAGE(standby_catch_up_skips_unconfirmed))
        copy->dirty |= copy->unconfirmed;
    copy->writes_through = false;
    output_gate_open(&copy->gate);
    send_answers(copy);
}

// --- the vCPU ------------------------------------------------------------------------------------

static void issue_request(struct copy *copy)
{
    struct tolerant *vm = copy->vm;
    struct memory *memory = &copy->memory;
    struct request request = {.serial = ++vm->serials, .issued = memory->now};
    request.disk = (unsigned)tolerant_draw(vm, DISKS);
    request.block = (unsigned)tolerant_draw(vm, BLOCKS);
    request.is_hole = tolerant_draw(vm, 3) == 0; // so that first writes never end
    request.is_cached = copy->caches && output_gate_is_closed(&copy->gate);
    for (unsigned i = 0; i < memory->open_count && !request.is_cached; i++) {
        if (memory->open[i].disk == request.disk && memory->open[i].block == request.block)
            return;
    }
    copy->request_stamps[memory->open_count] = output_gate_stamp(&copy->gate);
    memory->open[memory->open_count++] = request;
    if (request.is_cached && memory->flushing.serial == 0)
        memory->flushing = request;
}

// The write that a flush has covered; one with serial 0 while that waits.
static struct request complete_flush(struct memory *memory)
{
    const struct request none = {.serial = 0}, flushed = memory->flushing;
    if (memory->open_count > 0 && memory->open[0].serial <= flushed.serial &&
        !SABOTAGE(standby_flush_skips_cache))
        return none;
    memory->flushing = none;
    return flushed;
}

static void write_page(struct copy *copy)
{
    uint64_t page = tolerant_draw(copy->vm, PAGES);
    copy->memory.pages[page]++;
    copy->memory.page_sum++;
    copy->dirty |= UINT32_C(1) << page;
}

static void give_answer(struct copy *copy)
{
    copy->answers[copy->answer_count].flushed = complete_flush(&copy->memory);
    copy->answers[copy->answer_count].given = copy->memory.now;
    copy->answers[copy->answer_count++].stamp = output_gate_stamp(&copy->gate);
    send_answers(copy);
}

static void compute(void *context)
{
    struct copy *copy = context;
    for (; runs(copy); tolerant_rest(copy, 40)) {
        uint64_t choice = tolerant_draw(copy->vm, 3);
        copy->memory.now.count++;
        write_page(copy);
        if (choice == 0 && copy->memory.open_count < REQUESTS_MAX)
            issue_request(copy);
        else if (choice == 1 && copy->answer_count < ANSWERS_MAX)
            give_answer(copy);
    }
    copy->guest_coroutines--;
}

// --- the disks -----------------------------------------------------------------------------------

static void complete_request(struct copy *copy)
{
    struct memory *memory = &copy->memory;
    memory->written[memory->open[0].disk][memory->open[0].block] = memory->open[0];
    memory->open_count--;
    memmove(memory->open, memory->open + 1, memory->open_count * sizeof(memory->open[0]));
    memmove(copy->request_stamps, copy->request_stamps + 1,
            memory->open_count * sizeof(copy->request_stamps[0]));
}

// False: it has failed, and stays open.
static bool execute_request(struct copy *copy)
{
    const struct request request = copy->memory.open[0];
    bool is_durable = copy->writes_through || request.is_cached;
    check_request_leaves(copy, &request);
    copy->is_writing_back = !is_durable;
    int result = ring3_disk_change(&copy->disks[request.disk], request.block,
                                   request.is_hole ? 0 : request.serial,
                                   is_durable && !SABOTAGE(standby_no_write_through));
    copy->is_writing_back = false;
    if (result != 0 || !runs(copy))
        return false;
    if (is_durable && !request.is_cached)
        check_promise(copy->vm, &request);
    complete_request(copy);
    return true;
}

static void serve_disks(void *context)
{
    struct copy *copy = context;
    while (runs(copy)) {
        for (unsigned i = 0; i < DISKS; i++)
            ring3_disk_tend(&copy->disks[i]);
        bool is_due = runs(copy) && copy->memory.open_count > 0 &&
                      (output_gate_lets(&copy->gate, copy->request_stamps[0]) ||
                       SABOTAGE(standby_write_not_held));
        tolerant_rest(copy, is_due && !execute_request(copy) ? 250 : 30);
    }
    copy->guest_coroutines--;
}

void guest_write_through(struct copy *copy)
{
    copy->writes_through = true;
    while (copy->is_writing_back)
        tolerant_rest(copy, 10);
}

// --- its life ------------------------------------------------------------------------------------

void guest_start(struct copy *copy)
{
    struct scheduler *scheduler = copy->vm->ring3->scheduler;
    while (copy->memory.open_count > 0 && SABOTAGE(standby_open_writes_dropped))
        complete_request(copy);
    while (copy->memory.open_count > 0 && copy->memory.open[0].is_cached &&
           SABOTAGE(standby_cache_dropped))
        complete_request(copy);
    copy->last_standby = 0;
    copy->gate = (struct output_gate){.is_closed = false};
    copy->answer_count = 0;
    memset(copy->request_stamps, 0, sizeof(copy->request_stamps));
    copy->writes_through = false;
    copy->guest_runs = true;
    copy->guest_coroutines = 2;
    coroutine_start(scheduler, "vcpu", compute, copy);
    coroutine_start(scheduler, "disks", serve_disks, copy);
}

void guest_stop(struct copy *copy)
{
    copy->guest_runs = false;
    while (copy->guest_coroutines > 0)
        tolerant_rest(copy, 20);
}
