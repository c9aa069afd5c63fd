// SPDX-License-Identifier: Apache-2.0
// Two hosts take turns: A has the even turns and B the odd ones. Each times only its own system
// calls, not the message that passes the turn. Files are opened without O_DIRECT.
#include <err.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/bench/bench.h"
#include "tests/bench/peers/workload.h"

enum { NO_MORE_TURNS = -1, NAME_SIZE = 32 };

struct turn {
    int64_t number;
    int file;
    void *buffer;
};

// Leaves the number of turns that both hosts have had in `turn`, and this host's in the job.
static void take_turns(struct job *job, struct turn *turn, void (*step)(const struct turn *turn))
{
    job_meet(job);
    int64_t end_ns = clock_ns() + job->amount * 1000000;
    for (int64_t next = job->rank == 0 ? 0 : job_receive(job); next != NO_MORE_TURNS;
         next = job_receive(job)) {
        int64_t begin_ns = clock_ns();

        if (job->rank == 0 && next > 0 && begin_ns >= end_ns) {
            job_send(job, NO_MORE_TURNS);
            break;
        }
        turn->number = next;
        step(turn);
        job->elapsed_ns += clock_ns() - begin_ns;
        job->operations++;
        job_send(job, next + 1);
    }
    turn->number = 2 * job->operations;
}

// A creates the file before B opens it.
static struct turn turn_open(const struct job *job, const char *name, int flags)
{
    struct turn turn = {.buffer = buffer_new(BLOCK)};

    if (job->rank == 0)
        close(job_open(name, O_WRONLY | O_CREAT | O_EXCL));
    job_meet(job);
    turn.file = job_open(name, flags);
    return turn;
}

// For jobs in which the turns of A and B together are one operation.
static void count_pairs(struct job *job)
{
    if (job->rank == 1)
        job->operations = 0;
}

static void write_step(const struct turn *turn)
{
    write_stamped(turn->file, turn->buffer, BLOCK, 0, turn->number);
}

static void read_step(const struct turn *turn)
{
    read_stamped(turn->file, turn->buffer, BLOCK, 0, turn->number - 1);
}

void job_write_read(struct job *job)
{
    struct turn turn = turn_open(job, "write-read", job->rank == 0 ? O_WRONLY : O_RDONLY);

    take_turns(job, &turn, job->rank == 0 ? write_step : read_step);
    count_pairs(job);
}

void job_write_write(struct job *job)
{
    struct turn turn = turn_open(job, "write-write", O_RDWR);

    take_turns(job, &turn, write_step);
    read_step(&turn);
}

static void create_step(const struct turn *turn)
{
    char name[NAME_SIZE];

    snprintf(name, sizeof(name), "turn-%lld", (long long)turn->number);
    must(close(job_open(name, O_WRONLY | O_CREAT | O_EXCL)), "close");
}

static void stat_step(const struct turn *turn)
{
    struct stat attributes;
    char name[NAME_SIZE];

    snprintf(name, sizeof(name), "turn-%lld", (long long)turn->number - 1);
    must(stat(name, &attributes), name);
    if (!S_ISREG(attributes.st_mode) || attributes.st_size != 0)
        errx(1, "%s is not an empty file", name);
}

void job_create_stat(struct job *job)
{
    struct turn turn = {0};

    take_turns(job, &turn, job->rank == 0 ? create_step : stat_step);
    count_pairs(job);
}

static void append_step(const struct turn *turn)
{
    buffer_stamp(turn->buffer, BLOCK, turn->number * BLOCK);
    if (write(turn->file, turn->buffer, BLOCK) != BLOCK)
        err(1, "append");
}

static void seek_append_step(const struct turn *turn)
{
    must(lseek(turn->file, 0, SEEK_END), "lseek");
    append_step(turn);
}

static void appends_verify(const struct job *job, const struct turn *turn)
{
    size_t size = (size_t)turn->number * BLOCK;

    if (job->rank == 1)
        return;
    if (lseek(turn->file, 0, SEEK_END) != (off_t)size)
        errx(1, "wrong data: the file does not have the size of %lld appends",
             (long long)turn->number);
    read_stamped(turn->file, buffer_new(size), size, 0, 0);
}

void job_append(struct job *job)
{
    struct turn turn = turn_open(job, "append", O_RDWR | O_APPEND);

    take_turns(job, &turn, append_step);
    appends_verify(job, &turn);
}

// OCFS2 of Linux 6.1 appends at the size that this host saw last, over the other host's block.
// Asking for the size first works on every file system.
void job_seek_append(struct job *job)
{
    struct turn turn = turn_open(job, "seek-append", O_RDWR);

    take_turns(job, &turn, seek_append_step);
    appends_verify(job, &turn);
}

static void no_step(const struct turn *turn)
{
    (void)turn;
}

void job_message(struct job *job)
{
    struct turn turn = {0};

    job_meet(job);
    int64_t begin_ns = clock_ns();
    take_turns(job, &turn, no_step);
    job->elapsed_ns = job->rank == 0 ? clock_ns() - begin_ns : 0;
    count_pairs(job);
}
