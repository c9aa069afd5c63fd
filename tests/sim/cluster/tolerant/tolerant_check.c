// SPDX-License-Identifier: Apache-2.0
// What must hold:
//
//   - only the past of the copy that took over last gets out, as an answer or as a write;
//   - a standby that takes over remembers all that got out;
//   - its disks hold what its memory says, but for the requests that are open or cached in it;
//   - its pages are those of one moment, also if it has caught up;
//   - a write that completed before a standby, or was flushed under one, survives the loss of both
//     hosts;
//   - the VM is not lost with one copy, unless that one was asking the disks.
//
// An old primary may release an acknowledged epoch late. That repeats the survivor's own past.
#include "base/memory.h"
#include "tests/sim/cluster/tolerant/tolerant.h"

static void fail(const struct copy *copy, const char *what)
{
    ring3_fail(copy->vm->ring3, "the VM on n%u %s", copy->disks[0].machine->node_id, what);
}

// --- one past ------------------------------------------------------------------------------------

static bool remembers(const struct tolerant *vm, struct moment now, struct moment then)
{
    while (now.branch > then.branch)
        now = vm->forks[now.branch - 1];
    return now.branch == then.branch && now.count >= then.count;
}

static void begin_branch(struct copy *copy)
{
    struct tolerant *vm = copy->vm;
    vm->forks = memory_resize(vm->forks, vm->branch_count + 1, sizeof(*vm->forks));
    vm->forks[vm->branch_count++] = copy->memory.now;
    copy->memory.now.branch = vm->branch_count;
    vm->may_be_off = false;
}

void check_output(const struct copy *copy, struct moment moment)
{
    struct tolerant *vm = copy->vm;
    const struct moment survivor = {vm->branch_count, UINT64_MAX};
    if (!remembers(vm, survivor, moment))
        fail(copy, "releases output beside another copy");
    else if (!remembers(vm, vm->seen, moment))
        vm->seen = moment;
}

void check_runs_alone(const struct copy *copy)
{
    if (copy->memory.now.branch != copy->vm->branch_count)
        fail(copy, "continues alone, and its standby has taken over");
    copy->vm->may_be_off = false;
}

// --- the disks -----------------------------------------------------------------------------------

void check_request_leaves(const struct copy *copy, const struct request *request)
{
    uint64_t *hole = &copy->vm->blocks[request->disk][request->block].hole;
    check_output(copy, request->issued);
    if (request->is_hole && *hole < request->serial)
        *hole = request->serial;
}

void check_promise(struct tolerant *vm, const struct request *request)
{
    uint64_t *durable = &vm->blocks[request->disk][request->block].durable;
    if (*durable < request->serial)
        *durable = request->serial;
}

static bool read_block(struct copy *copy, unsigned disk, unsigned block, uint64_t *number)
{
    while (tolerant_lives(copy) && ring3_disk_read(&copy->disks[disk], block, number) != 0)
        tolerant_rest(copy, 250);
    return tolerant_lives(copy);
}

static uint64_t number_of(const struct request *request)
{
    return request->is_hole ? 0 : request->serial;
}

static bool may_hold(const struct memory *memory, unsigned disk, unsigned block, uint64_t number)
{
    for (unsigned i = 0; i < memory->open_count; i++) {
        const struct request *open = &memory->open[i];
        if (open->disk == disk && open->block == block && number_of(open) == number)
            return true;
    }
    return number_of(&memory->written[disk][block]) == number;
}

bool check_take_over(struct copy *copy)
{
    struct tolerant *vm = copy->vm;
    if (copy->memory.now.branch != vm->branch_count || !remembers(vm, copy->memory.now, vm->seen))
        fail(copy, "takes over, and does not remember what the world has seen");
    uint64_t sum = 0;
    for (unsigned i = 0; i < PAGES; i++)
        sum += copy->memory.pages[i];
    if (sum != copy->memory.page_sum)
        fail(copy, "takes over with an outdated page");
    begin_branch(copy);
    for (unsigned i = 0; i < DISKS * BLOCKS; i++) {
        uint64_t number = 0;
        if (!read_block(copy, i / BLOCKS, i % BLOCKS, &number))
            return false;
        if (!may_hold(&copy->memory, i / BLOCKS, i % BLOCKS, number))
            fail(copy, "takes over, and its disk does not agree with its memory");
    }
    return tolerant_lives(copy);
}

bool check_boot(struct copy *copy)
{
    struct tolerant *vm = copy->vm;
    copy->memory = (struct memory){.now = copy->memory.now}; // a reset keeps the past
    begin_branch(copy);
    vm->seen = copy->memory.now;
    for (unsigned i = 0; i < DISKS * BLOCKS; i++) {
        unsigned disk = i / BLOCKS, block = i % BLOCKS;
        uint64_t number = 0;
        if (!read_block(copy, disk, block, &number))
            return false;
        if ((number != 0 ? number : vm->blocks[disk][block].hole) < vm->blocks[disk][block].durable)
            fail(copy, "boots, and does not find a write that was completed");
        copy->memory.written[disk][block] =
            (struct request){.disk = disk, .block = block, .serial = number};
    }
    return tolerant_lives(copy);
}

// --- liveness ------------------------------------------------------------------------------------

void check_death(const struct copy *copy)
{
    bool is_covered = (copy->role == ROLE_READY || copy->role == ROLE_STANDBY) &&
                      copy->partner != NULL && tolerant_lives(copy->partner);
    copy->vm->may_be_off |= !is_covered && !copy->is_beaten;
}
