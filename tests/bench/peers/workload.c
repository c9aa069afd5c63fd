// SPDX-License-Identifier: Apache-2.0
//
// One host's part in a job of `make bench-peers`: workload JOB PATH AMOUNT [RANK HOSTS ADDRESS]
//
// The hosts of a job connect to rank 0 at ADDRESS, so that they can start together or take turns.
// Prints "OPERATIONS SECONDS CPU_SECONDS". It does not know which file system it runs on.
#include "tests/bench/peers/workload.h"

#include <arpa/inet.h>
#include <err.h>
#include <fcntl.h>
#include <inttypes.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include "tests/bench/bench.h"

enum { PORT = 7002, CONNECT_TRIES = 3000, CONNECT_PAUSE_US = 20000 };

// --- hosts -----------------------------------------------------------------------------------

static int socket_new(void)
{
    int link = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), on = 1;

    must(link, "socket");
    must(setsockopt(link, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)), "SO_REUSEADDR");
    must(setsockopt(link, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on)), "TCP_NODELAY");
    return link;
}

static void hosts_accept(struct job *job, const struct sockaddr_in *address)
{
    int listener = socket_new();

    must(bind(listener, (const struct sockaddr *)address, sizeof(*address)), "bind");
    must(listen(listener, HOSTS_MAX), "listen");
    for (int i = 1; i < job->host_count; i++) {
        job->links[i] = accept4(listener, NULL, NULL, SOCK_CLOEXEC);
        must(job->links[i], "accept");
    }
    close(listener);
}

static void hosts_connect(struct job *job, const struct sockaddr_in *address)
{
    for (int i = 0; i < CONNECT_TRIES; i++) {
        job->links[0] = socket_new();
        if (connect(job->links[0], (const struct sockaddr *)address, sizeof(*address)) == 0)
            return;
        close(job->links[0]);
        usleep(CONNECT_PAUSE_US);
    }
    errx(1, "the first host of the job does not answer");
}

static void hosts_join(struct job *job, const char *first_address)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(PORT)};

    if (inet_pton(AF_INET, first_address, &address.sin_addr) != 1)
        errx(2, "invalid address '%s'", first_address);
    if (job->rank == 0)
        hosts_accept(job, &address);
    else
        hosts_connect(job, &address);
}

static void link_send(int link, int64_t number)
{
    must(send(link, &number, sizeof(number), MSG_NOSIGNAL), "send");
}

static int64_t link_receive(int link)
{
    int64_t number;

    if (recv(link, &number, sizeof(number), MSG_WAITALL) != sizeof(number))
        errx(1, "another host has left the job");
    return number;
}

void job_send(const struct job *job, int64_t number)
{
    link_send(job->links[1 - job->rank], number);
}

int64_t job_receive(const struct job *job)
{
    return link_receive(job->links[1 - job->rank]);
}

void job_meet(const struct job *job)
{
    if (job->rank > 0) {
        link_send(job->links[0], 0);
        link_receive(job->links[0]);
        return;
    }
    for (int i = 1; i < job->host_count; i++)
        link_receive(job->links[i]);
    for (int i = 1; i < job->host_count; i++)
        link_send(job->links[i], 0);
}

// --- files -----------------------------------------------------------------------------------

int job_open(const char *path, int flags)
{
    int file = open(path, flags | O_CLOEXEC, 0600);

    must(file, path);
    return file;
}

// Both calls, because syncfs does not reach a FUSE daemon.
void job_sync(struct job *job)
{
    int directory = job_open(job->path, O_RDONLY | O_DIRECTORY);

    must(syncfs(directory), "syncfs");
    must(fsync(directory), "fsync");
    close(directory);
}

void *buffer_new(size_t size)
{
    void *buffer = aligned_alloc(BLOCK, size);

    if (buffer == NULL)
        err(1, "buffer");
    return memset(buffer, 'b', size);
}

void buffer_stamp(void *buffer, size_t size, int64_t stamp)
{
    int64_t *words = buffer;

    for (size_t at = 0; at < size; at += BLOCK)
        words[at / sizeof(*words)] = stamp + (int64_t)at;
}

void buffer_verify(const void *buffer, size_t size, int64_t stamp)
{
    const int64_t *words = buffer;

    for (size_t at = 0; at < size; at += BLOCK) {
        int64_t found = words[at / sizeof(*words)], expected = stamp + (int64_t)at;

        if (found != expected)
            errx(1, "wrong data: found %" PRId64 ", expected %" PRId64, found, expected);
    }
}

void write_stamped(int file, void *buffer, size_t size, int64_t offset, int64_t stamp)
{
    buffer_stamp(buffer, size, stamp);
    ssize_t written = pwrite(file, buffer, size, offset);
    must(written, "write");
    if ((size_t)written != size)
        errx(1, "short write");
}

void read_stamped(int file, void *buffer, size_t size, int64_t offset, int64_t stamp)
{
    ssize_t got = pread(file, buffer, size, offset);

    must(got, "read");
    if ((size_t)got != size)
        errx(1, "short read");
    buffer_verify(buffer, size, stamp);
}

// --- command line ----------------------------------------------------------------------------

static const struct kind {
    const char *name;
    void (*run)(struct job *job); // NULL: job_io with the pattern
    int host_count;               // 0: any
    bool is_in_directory;         // PATH becomes the working directory
    struct io_pattern pattern;
} kinds[] = {
    {"read-4k-1", .pattern = {.is_random = true, .size = BLOCK, .depth = 1}},
    {"read-4k-16", .pattern = {.is_random = true, .size = BLOCK, .depth = 16}},
    {"write-4k-1", .pattern = {.is_write = true, .is_random = true, .size = BLOCK, .depth = 1}},
    {"write-4k-16", .pattern = {.is_write = true, .is_random = true, .size = BLOCK, .depth = 16}},
    {"read-1m", .pattern = {.size = MIB, .depth = 4}},
    {"write-1m", .pattern = {.is_write = true, .size = MIB, .depth = 4}},
    {"fill", .run = job_fill},
    {"sync", .run = job_sync},
    {"create-count", job_create_count, .is_in_directory = true},
    {"create-timed", job_create_timed, .is_in_directory = true},
    {"stat", job_stat, .is_in_directory = true},
    {"unlink", job_unlink, .is_in_directory = true},
    {"write-read", job_write_read, .host_count = 2, .is_in_directory = true},
    {"write-write", job_write_write, .host_count = 2, .is_in_directory = true},
    {"create-stat", job_create_stat, .host_count = 2, .is_in_directory = true},
    {"append", job_append, .host_count = 2, .is_in_directory = true},
    {"seek-append", job_seek_append, .host_count = 2, .is_in_directory = true},
    {"message", job_message, .host_count = 2},
    {"install", job_install, .is_in_directory = true},
    {"boot", job_boot, .is_in_directory = true},
    {"hold", job_hold, .is_in_directory = true},
    {"take", job_take, .is_in_directory = true},
    {"survive-writes", job_survive_writes, .is_in_directory = true},
    {"survive-names", job_survive_names, .is_in_directory = true},
};

static const struct kind *kind_find(const char *name)
{
    for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++) {
        if (strcmp(kinds[i].name, name) == 0)
            return &kinds[i];
    }
    errx(2, "unknown job '%s'", name);
}

static int number_parse(const char *text, int min, int max)
{
    char *end;
    long number = strtol(text, &end, 10);

    if (end == text || *end != '\0' || number < min || number > max)
        errx(2, "invalid number '%s' (%d to %d)", text, min, max);
    return (int)number;
}

int main(int argc, char **argv)
{
    if (argc != 4 && argc != 7)
        errx(2, "usage: workload JOB PATH AMOUNT [RANK HOSTS ADDRESS]");
    const struct kind *kind = kind_find(argv[1]);
    struct job job = {.path = argv[2], .amount = number_parse(argv[3], 1, INT32_MAX)};

    job.host_count = argc == 7 ? number_parse(argv[5], 1, HOSTS_MAX) : 1;
    job.rank = argc == 7 ? number_parse(argv[4], 0, job.host_count - 1) : 0;
    if (kind->host_count != 0 && kind->host_count != job.host_count)
        errx(2, "the job '%s' needs %d hosts", kind->name, kind->host_count);
    if (argc == 7)
        hosts_join(&job, argv[6]);
    if (kind->is_in_directory) {
        must(chdir(job.path), job.path);
        job.path = ".";
    }
    if (kind->run != NULL)
        kind->run(&job);
    else
        job_io(&job, &kind->pattern);
    printf("%ld %.6f %.6f\n", job.operations, (double)job.elapsed_ns / 1e9,
           (double)job.cpu_ns / 1e9);
    return 0;
}
