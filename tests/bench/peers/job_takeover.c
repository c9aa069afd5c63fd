// SPDX-License-Identifier: Apache-2.0
// The jobs around a host's death. The victim holds an image, one survivor waits to take it over,
// and another works on files of its own. Each prints "ready" when the victim may be killed.
#include <err.h>
#include <fcntl.h>
#include <unistd.h>

#include "tests/bench/bench.h"
#include "tests/bench/peers/workload.h"

enum { VICTIM_STAMP = 1000, TAKER_STAMP = 2000 };

// The survivors' jobs end when this file exists.
static const char stop_file[] = "/run/peers-stop";

static void say_ready(void)
{
    puts("ready");
    fflush(stdout);
}

static bool try_lock(int file)
{
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};

    if (fcntl(file, F_SETLK, &lock) == 0)
        return true;
    if (errno != EAGAIN && errno != EACCES)
        err(1, "lock");
    return false;
}

void job_hold(struct job *job)
{
    int file = job_open("image", O_RDWR | O_CREAT | O_EXCL | O_DIRECT);

    if (!try_lock(file))
        errx(1, "a new file is already locked");
    write_stamped(file, buffer_new(BLOCK), BLOCK, 0, VICTIM_STAMP);
    must(fsync(file), "fsync");
    job_meet(job);
    // The other host has opened the file. Writing again leaves this one with its locks.
    job_meet(job);
    write_stamped(file, buffer_new(BLOCK), BLOCK, BLOCK, VICTIM_STAMP + BLOCK);
    must(fsync(file), "fsync");
    say_ready();
    pause();
}

// Ends when it has the lock, has found what the victim had synced, and has made a write durable.
void job_take(struct job *job)
{
    void *buffer = buffer_new(2 * BLOCK);

    job_meet(job);
    int file = job_open("image", O_RDWR | O_DIRECT);
    if (try_lock(file))
        errx(1, "got the lock while its holder is alive");
    job_meet(job);
    say_ready();
    while (!try_lock(file))
        usleep(job->amount * 1000);
    read_stamped(file, buffer, 2 * BLOCK, 0, VICTIM_STAMP);
    write_stamped(file, buffer, BLOCK, 0, TAKER_STAMP);
    must(fsync(file), "fsync");
    job->operations = 1;
}

// The job's time is that of its longest round. The first round prepares, and does not count.
static void survive(struct job *job, void (*round)(int file, void *buffer), int file)
{
    void *buffer = buffer_new(BLOCK);

    round(file, buffer);
    say_ready();
    for (; access(stop_file, F_OK) != 0; job->operations++) {
        usleep(job->amount * 1000);
        int64_t begin_ns = clock_ns();
        round(file, buffer);
        int64_t took_ns = clock_ns() - begin_ns;
        if (took_ns > job->elapsed_ns)
            job->elapsed_ns = took_ns;
    }
}

static void write_round(int file, void *buffer)
{
    write_stamped(file, buffer, BLOCK, 0, 0);
}

void job_survive_writes(struct job *job)
{
    survive(job, write_round, job_open("own-image", O_WRONLY | O_CREAT | O_DIRECT));
}

static void names_round(int directory, void *buffer)
{
    int file = openat(directory, "scratch", O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);

    must(file, "create");
    write_stamped(file, buffer, BLOCK, 0, 0);
    must(fsync(file), "fsync");
    must(close(file), "close");
    must(unlinkat(directory, "scratch", 0), "unlink");
}

void job_survive_names(struct job *job)
{
    survive(job, names_round, job_open(".", O_RDONLY | O_DIRECTORY));
}
