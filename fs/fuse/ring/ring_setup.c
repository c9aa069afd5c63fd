// SPDX-License-Identifier: Apache-2.0
#include "fs/fuse/ring/ring_setup.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/sysinfo.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "base/check.h"
#include "base/memory.h"
#include "base/text.h"

#define PARAMETER "/sys/module/fuse/parameters/enable_uring"

enum { COMPLETIONS = 2 * RING_ENTRY_COUNT };

static bool is_kernel_recent(const char *release)
{
    char *rest;
    unsigned long major = strtoul(release, &rest, 10);
    return major > 7 || (major == 7 && *rest == '.' && strtoul(rest + 1, NULL, 10) >= 3);
}

static bool check_host(struct text *why)
{
    struct utsname host = {0};
    char value = '\0';
    uname(&host);
    if (!is_kernel_recent(host.release)) {
        text_add(why, "the option uring needs Linux 7.3 or later, and this host runs %s",
                 host.release);
        return false;
    }
    int descriptor = open(PARAMETER, O_RDONLY | O_CLOEXEC);
    bool is_known = descriptor >= 0 && read(descriptor, &value, 1) == 1;
    if (descriptor >= 0)
        close(descriptor);
    if (!is_known)
        text_add(why, "the option uring needs the fuse module, loaded and built with "
                      "CONFIG_FUSE_IO_URING: cannot read " PARAMETER);
    else if (value != 'Y')
        text_add(why, "the option uring needs FUSE over io_uring, which is off on this host; "
                      "write Y to " PARAMETER ", or boot with fuse.enable_uring=1");
    return value == 'Y';
}

static int make_parts(struct ring_parts *parts)
{
    if (pipe2(parts->pipe, O_CLOEXEC | O_NONBLOCK) != 0 ||
        fcntl(parts->pipe[1], F_SETPIPE_SZ, RING_PAYLOAD_BYTES) < 0)
        return -errno;
    ublk_ring_make_with(&parts->ring, IORING_SETUP_SQE128, COMPLETIONS, RING_ENTRY_COUNT);
    return parts->ring.descriptor < 0 ? parts->ring.descriptor : 0;
}

struct making {
    struct ring_set *set;
    int result;
};

static void *make_all(void *argument)
{
    struct making *making = argument;
    for (uint32_t i = 0; i < making->set->count && making->result == 0; i++)
        making->result = make_parts(&making->set->queues[i]);
    return NULL;
}

// In a thread that ends: closing a ring interrupts a system call of the thread that made it.
struct ring_set *ring_set_make(struct text *why)
{
    if (!check_host(why))
        return NULL;
    uint32_t count = (uint32_t)get_nprocs_conf();
    struct making making = {
        .set = memory_new(sizeof(struct ring_set) + count * sizeof(struct ring_parts))};
    making.set->count = count;
    pthread_t thread;
    int error = pthread_create(&thread, NULL, make_all, &making);
    if (error == 0) {
        pthread_join(thread, NULL);
        error = -making.result;
    }
    if (error == 0)
        return making.set;
    text_add(why,
             "the option uring needs an io_uring and a pipe for each CPU: %s; check the sysctl "
             "kernel.io_uring_disabled and the limit of open files",
             strerror(error));
    free(making.set);
    return NULL;
}

int ring_run_command(struct io_uring *uring, int channel, enum ring_operation operation,
                     const struct ring_command *command)
{
    struct io_uring_cqe *completion;
    struct io_uring_sqe *submission = io_uring_get_sqe(uring);
    CHECK(submission != NULL);
    memset(submission, 0, 2 * sizeof(*submission));
    ring_command_prepare(submission, channel, operation, command);
    int result;
    do {
        result = io_uring_submit_and_wait(uring, 1);
        if (result >= 0)
            result = io_uring_wait_cqe(uring, &completion);
    } while (result == -EINTR);
    if (result < 0)
        return result;
    result = completion->res;
    io_uring_cqe_seen(uring, completion);
    return result;
}

struct adding {
    int channel, result;
};

static void *add_all(void *argument)
{
    struct adding *adding = argument;
    struct io_uring uring;
    adding->result = io_uring_queue_init(1, &uring, IORING_SETUP_SQE128);
    if (adding->result != 0)
        return NULL;
    for (int i = 0, count = get_nprocs_conf(); i < count && adding->result == 0; i++) {
        struct ring_command command = {.flags = RING_QUEUE_ZERO_COPY, .queue = (uint16_t)i};
        adding->result = ring_run_command(&uring, adding->channel, RING_ADD_QUEUE, &command);
    }
    io_uring_queue_exit(&uring);
    return NULL;
}

// A queue belongs to the connection, not to the ring that has added it.
int ring_add_queues(int channel)
{
    struct adding adding = {.channel = channel};
    pthread_t thread;
    int error = pthread_create(&thread, NULL, add_all, &adding);
    if (error != 0)
        return -error;
    pthread_join(thread, NULL);
    return adding.result;
}
