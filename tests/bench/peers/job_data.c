// SPDX-License-Identifier: Apache-2.0
// Reads and writes with O_DIRECT. Every block holds its own offset, and every read verifies it.
#include <err.h>
#include <fcntl.h>
#include <libaio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/bench/bench.h"
#include "tests/bench/peers/workload.h"

enum { DEPTH_MAX = 16, WARM_UP_SHARE = 4 };

struct stream {
    const struct io_pattern *pattern;
    int file;
    uint64_t place_count; // requests that fit into the file
    uint64_t state;       // of the sequence of places
    char *buffers;        // one for each request in flight
    io_context_t context;
    struct iocb requests[DEPTH_MAX];
};

// A clock that runs while the host's only CPU is busy, in any process or in the kernel. It is
// derived from the idle time, which the kernel measures; the other times are only sampled.
static int64_t busy_clock_ns(void)
{
    long long idle, waiting;
    FILE *file = fopen("/proc/stat", "re");

    if (file == NULL || fscanf(file, "cpu %*d %*d %*d %lld %lld", &idle, &waiting) != 2)
        errx(1, "cannot read /proc/stat");
    fclose(file);
    return clock_ns() - (idle + waiting) * (1000000000 / sysconf(_SC_CLK_TCK));
}

// A new file is a thin image: it has its size from the start, and no space.
void job_fill(struct job *job)
{
    int file = job_open(job->path, O_WRONLY | O_CREAT | O_DIRECT);
    void *buffer = buffer_new(MIB);
    struct stat attributes;

    must(fstat(file, &attributes), "stat");
    if (S_ISREG(attributes.st_mode))
        must(ftruncate(file, job->amount * MIB), "truncate");
    int64_t begin_ns = clock_ns();
    for (; job->operations < job->amount; job->operations++)
        write_stamped(file, buffer, MIB, job->operations * MIB, job->operations * MIB);
    must(fdatasync(file), "fdatasync");
    job->elapsed_ns = clock_ns() - begin_ns;
}

static int64_t offset_next(struct stream *stream)
{
    uint64_t place = stream->state++;

    if (stream->pattern->is_random) {
        stream->state = place * 6364136223846793005U + 1442695040888963407U;
        place = stream->state >> 33;
    }
    return (int64_t)(place % stream->place_count * stream->pattern->size);
}

static long run_blocking(struct stream *stream, int64_t end_ns)
{
    long count = 0;

    for (; clock_ns() < end_ns; count++) {
        int64_t offset = offset_next(stream);

        if (stream->pattern->is_write)
            write_stamped(stream->file, stream->buffers, stream->pattern->size, offset, offset);
        else
            read_stamped(stream->file, stream->buffers, stream->pattern->size, offset, offset);
    }
    return count;
}

static void request_submit(struct stream *stream, struct iocb *request)
{
    size_t size = stream->pattern->size;
    char *buffer = stream->buffers + (request - stream->requests) * size;
    int64_t offset = offset_next(stream);

    if (stream->pattern->is_write) {
        buffer_stamp(buffer, size, offset);
        io_prep_pwrite(request, stream->file, buffer, size, offset);
    } else {
        io_prep_pread(request, stream->file, buffer, size, offset);
    }
    int result = io_submit(stream->context, 1, &request);
    if (result != 1)
        errx(1, "io_submit: %s", strerror(-result));
}

static void event_verify(const struct stream *stream, const struct io_event *event)
{
    if (event->res != stream->pattern->size)
        errx(1, "a request of %zu bytes returned %ld", stream->pattern->size, (long)event->res);
    if (!stream->pattern->is_write)
        buffer_verify(event->obj->u.c.buf, stream->pattern->size, event->obj->u.c.offset);
}

static long run_queued(struct stream *stream, int64_t end_ns)
{
    struct io_event events[DEPTH_MAX];
    long submitted = 0, completed = 0;

    while (submitted < stream->pattern->depth)
        request_submit(stream, &stream->requests[submitted++]);
    while (completed < submitted) {
        int count = io_getevents(stream->context, 1, DEPTH_MAX, events, NULL);
        bool has_time = clock_ns() < end_ns;

        if (count < 0 && count != -EINTR)
            errx(1, "io_getevents: %s", strerror(-count));
        for (int i = 0; i < count; i++, completed++) {
            event_verify(stream, &events[i]);
            if (has_time) {
                request_submit(stream, events[i].obj);
                submitted++;
            }
        }
    }
    return completed;
}

static long run_for(struct stream *stream, long duration_ms)
{
    int64_t end_ns = clock_ns() + duration_ms * 1000000;

    return stream->pattern->depth == 1 ? run_blocking(stream, end_ns) : run_queued(stream, end_ns);
}

// The warm-up lets the emulator translate the code, and uses up the burst of a bandwidth limit.
void job_io(struct job *job, const struct io_pattern *pattern)
{
    struct stream stream = {.pattern = pattern, .file = job_open(job->path, O_RDWR | O_DIRECT)};
    off_t file_size = lseek(stream.file, 0, SEEK_END);

    if (file_size < (off_t)pattern->size)
        errx(1, "%s is smaller than one request", job->path);
    stream.place_count = (uint64_t)file_size / pattern->size;
    stream.buffers = buffer_new(pattern->size * pattern->depth);
    if (io_setup(DEPTH_MAX, &stream.context) != 0)
        errx(1, "io_setup failed");
    run_for(&stream, job->amount / WARM_UP_SHARE);

    int64_t busy_ns = busy_clock_ns(), begin_ns = clock_ns();
    job->operations = run_for(&stream, job->amount);
    job->elapsed_ns = clock_ns() - begin_ns;
    job->cpu_ns = busy_clock_ns() - busy_ns;
    must(fdatasync(stream.file), "fdatasync");
    free(stream.buffers);
}
