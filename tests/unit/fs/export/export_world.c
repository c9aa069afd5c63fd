// SPDX-License-Identifier: Apache-2.0
#include "tests/unit/fs/export/export_world.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/vhost.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "base/runtime/environment_event.h"
#include "base/text.h"
#include "base/virtio/vhost_user.h"
#include "fs/protocol/run_lock.h"

struct export_world world;

// --- the daemon's side ---------------------------------------------------------------------------

int setup(void **state)
{
    (void)state;
    memset(&world, 0, sizeof(world));
    text_copy(world.directory, sizeof(world.directory), "/tmp/lunfs-unit-XXXXXX");
    assert_non_null(mkdtemp(world.directory));
    world.made_run_directory = mkdir(RUN_DIRECTORY, 0755) == 0;
    snprintf(world.lun, sizeof(world.lun), "%s/lun", world.directory);
    snprintf(world.socket, sizeof(world.socket), "%s/disk", world.directory);
    world.backing = open(world.lun, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    assert_int_equal(ftruncate(world.backing, LUN_BYTES), 0);
    lun_map_init(&world.luns, world.backing);
    world.signs =
        mmap(NULL, sizeof(*world.signs), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    assert_ptr_not_equal(world.signs, MAP_FAILED);
    world.environment = environment_event_new(scheduler_new());
    fake_volume_init(&world.fake, world.environment, world.backing, LUN_BYTES);
    world.fake.has_no_space = &world.signs->is_full;
    world.options = (struct export_options){.inode = FAKE_LUN, .queues = 4, .serial = "a serial"};
    text_copy(world.options.path, sizeof(world.options.path), world.socket);
    return 0;
}

int teardown(void **state)
{
    (void)state;
    struct scheduler *scheduler = world.environment->scheduler;
    fake_volume_deinit(&world.fake);
    environment_event_free(world.environment);
    assert_int_equal(scheduler_alive(scheduler), 0);
    scheduler_free(scheduler);
    close(world.backing);
    munmap(world.signs, sizeof(*world.signs));
    assert_int_equal(unlink(world.lun), 0);
    assert_int_equal(rmdir(world.directory), 0);
    if (world.made_run_directory)
        rmdir(RUN_DIRECTORY);
    return 0;
}

static void note_status(void *context, const struct export_status *status)
{
    (void)context;
    world.status = *status;
    atomic_store(&world.signs->waiting_count, status->waiting_count);
}

static void stop(void *argument)
{
    (void)argument;
    exports_visit(world.exports, note_status, NULL);
    exports_stop(world.exports);
    exports_free(world.exports);
    environment_event_stop(world.environment);
}

static void delete_now(void *argument)
{
    (void)argument;
    assert_int_equal(exports_delete(world.exports, FAKE_LUN, NULL), 0);
}

struct wait_counts {
    unsigned all, for_space;
};

static void count_wait(void *context, const struct request_wait *wait)
{
    struct wait_counts *counts = context;
    assert_int_equal(wait->inode, (world.options.inode & EXPORT_DEVICE) != 0 ? 0 : FAKE_LUN);
    counts->all++;
    counts->for_space +=
        wait->cause == REQUEST_FOR_SPACE && strstr(wait->operation, "write") != NULL;
}

static void note_waits(void)
{
    struct wait_counts counts = {0, 0};
    exports_visit_waits(world.exports, count_wait, &counts);
    atomic_store(&world.signs->wait_count, counts.all);
    atomic_store(&world.signs->space_wait_count, counts.for_space);
}

static void on_timer(struct environment_timer *timer)
{
    exports_visit(world.exports, note_status, NULL);
    note_waits();
    if (atomic_exchange(&world.signs->must_delete, false))
        coroutine_start(world.environment->scheduler, "delete", delete_now, NULL);
    if (waitpid(world.client, &world.client_status, WNOHANG) != 0)
        coroutine_start(world.environment->scheduler, "stop", stop, NULL);
    else
        environment_timer_arm(world.environment, timer, environment_event_now_ns() + 2000000);
}

static void begin(void *argument)
{
    struct export_status status;
    const char *why = NULL;
    int *go = argument;
    assert_int_equal(exports_create(world.exports, &world.options, &status, &why), 0);
    assert_int_equal(exports_create(world.exports, &world.options, &status, &why), -EEXIST);
    assert_int_equal(status.size_bytes, LUN_BYTES);
    close(*go);
    on_timer(&world.timer);
}

void run(void (*client)(void))
{
    int go[2];
    char byte;
    assert_int_equal(pipe2(go, O_CLOEXEC), 0);
    fflush(stdout);
    world.client = fork();
    if (world.client == 0) {
        close(go[1]);
        alarm(60);
        if (read(go[0], &byte, 1) == 0)
            client();
        _exit(0);
    }
    close(go[0]);
    world.exports =
        exports_new(&(struct exports_config){.volume = &world.fake.volume, .luns = &world.luns});
    world.timer.fire = on_timer;
    world.fake.on_release = note_waits; // an export that is being closed is still listed
    coroutine_start(world.environment->scheduler, "begin", begin, &go[1]);
    environment_event_run(world.environment);
    assert_true(WIFEXITED(world.client_status));
    assert_int_equal(WEXITSTATUS(world.client_status), 0);
}

// --- the client's side ---------------------------------------------------------------------------

struct front *connect_with(unsigned queues, bool is_simple)
{
    struct front_options options = {
        .path = world.socket,
        .queues = queues,
        .slots = 64,
        .buffer_bytes = 1 << 20,
        .is_direct = is_simple,
        .features = is_simple ? 1ull << VIRTIO_RING_F_EVENT_IDX : 0,
    };
    struct front *front = front_open(&options);
    front_start(front);
    return front;
}

uint8_t transfer(struct front *front, uint32_t type, uint64_t sector, size_t length)
{
    return front_do(&front->queues[0], &(struct front_request){type, sector, length});
}

void fill(uint8_t *bytes, size_t length, unsigned seed)
{
    for (size_t i = 0; i < length; i++)
        bytes[i] = (uint8_t)((i + seed) * 2654435761u >> 13);
}

const uint8_t *log_writes(struct front *front)
{
    enum { LOG_BYTES = 1 << 20 }; // for 32 GiB
    int memory = memfd_create("log", MFD_CLOEXEC);
    EXPECT(ftruncate(memory, LOG_BYTES) == 0);
    const uint8_t *log = mmap(NULL, LOG_BYTES, PROT_READ, MAP_SHARED, memory, 0);
    struct vhost_user_log place = {LOG_BYTES, 0};
    uint64_t answer, features = front->features | 1ull << VHOST_F_LOG_ALL;
    front_ask(front, VHOST_USER_SET_LOG_BASE, &place, sizeof(place), memory, &answer,
              sizeof(answer), NULL);
    front_ask(front, VHOST_USER_SET_FEATURES, &features, sizeof(features), -1, NULL, 0, NULL);
    close(memory);
    return log;
}
