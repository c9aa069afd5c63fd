// SPDX-License-Identifier: Apache-2.0
// Files of one block, named RANK-NUMBER. A job that changes the directory includes a final sync in
// its time, so that no file system gains by leaving its work for later.
#include <err.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/bench/bench.h"
#include "tests/bench/peers/workload.h"

enum { NAME_SIZE = 48 };

static void name_format(char name[NAME_SIZE], const struct job *job)
{
    snprintf(name, NAME_SIZE, "%d-%ld", job->rank, job->operations);
}

static void create_files(struct job *job, long count_max, int64_t duration_ns)
{
    void *buffer = buffer_new(BLOCK);
    char name[NAME_SIZE];

    job_meet(job);
    int64_t begin_ns = clock_ns();
    for (; job->operations < count_max && clock_ns() - begin_ns < duration_ns; job->operations++) {
        name_format(name, job);
        int file = job_open(name, O_WRONLY | O_CREAT | O_EXCL);
        write_stamped(file, buffer, BLOCK, 0, job->operations);
        must(close(file), "close");
    }
    job_sync(job);
    job->elapsed_ns = clock_ns() - begin_ns;
}

void job_create_count(struct job *job)
{
    create_files(job, job->amount, INT64_MAX);
}

void job_create_timed(struct job *job)
{
    create_files(job, LONG_MAX, job->amount * 1000000);
}

void job_stat(struct job *job)
{
    struct stat attributes;
    char name[NAME_SIZE];
    int64_t begin_ns = clock_ns();

    for (; job->operations < job->amount; job->operations++) {
        name_format(name, job);
        must(stat(name, &attributes), name);
        if (attributes.st_size != BLOCK)
            errx(1, "%s: wrong size %lld", name, (long long)attributes.st_size);
    }
    job->elapsed_ns = clock_ns() - begin_ns;
}

void job_unlink(struct job *job)
{
    char name[NAME_SIZE];
    int64_t begin_ns = clock_ns();

    for (; job->operations < job->amount; job->operations++) {
        name_format(name, job);
        must(unlink(name), name);
    }
    job_sync(job);
    job->elapsed_ns = clock_ns() - begin_ns;
}
