// SPDX-License-Identifier: Apache-2.0
#include "fs/probe/device_roll.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdint.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/block/block_device.h"
#include "base/cleanup.h"
#include "base/host/paths.h"
#include "base/memory.h"

// For a second device with the same label, which would make the first one ambiguous.
enum { RIVALS_MS = 2000 };

static int64_t now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

// One that is stuck must keep none of its parent's descriptors.
static _Noreturn void become_reader(const char *path, uint32_t index, void *block, int answers)
{
    dup2(answers, STDIN_FILENO);
    close_range(STDIN_FILENO + 1, ~0u, 0);
    int device = open(path, O_RDONLY | O_DIRECT | O_NONBLOCK);
    ssize_t ignored = pread(device, block, BLOCK_BYTES, 0);
    (void)ignored;
    close(device);
    _exit(write(STDIN_FILENO, &index, sizeof(index)) == sizeof(index) ? 0 : 1);
}

// The time for which the caller itself examines a device does not count.
static void collect(struct device_roll *roll, const struct paths *devices, pid_t *readers,
                    int answers, bool is_found)
{
    struct pollfd news = {.fd = answers, .events = POLLIN};
    int64_t waited_ms = 0;
    for (;;) {
        uint32_t index;
        int64_t left_ms = (is_found ? RIVALS_MS : roll->patience_ms) - waited_ms;
        int64_t began_ms = now_ms();
        if (poll(&news, 1, left_ms > 0 ? (int)left_ms : 0) != 1 ||
            read(answers, &index, sizeof(index)) != sizeof(index))
            return;
        waited_ms += now_ms() - began_ms;
        waitpid(readers[index], NULL, 0);
        readers[index] = 0;
        is_found |= roll->answered(roll, devices->each[index]);
    }
}

void device_roll_call(struct device_roll *roll, const struct paths *devices)
{
    CLEANUP_FREE pid_t *readers = memory_new((devices->count + 1) * sizeof(pid_t));
    CLEANUP_FREE void *block = block_buffer_new(BLOCK_BYTES);
    int answers[2];
    bool has_pipe = pipe2(answers, O_CLOEXEC) == 0, is_found = false;
    for (uint32_t i = 0; i < devices->count; i++) {
        readers[i] = has_pipe ? fork() : -1;
        if (readers[i] == 0)
            become_reader(devices->each[i], i, block, answers[1]);
        if (readers[i] < 0)
            is_found |= roll->answered(roll, devices->each[i]);
    }
    if (!has_pipe)
        return;
    close(answers[1]);
    collect(roll, devices, readers, answers[0], is_found);
    close(answers[0]);
    for (uint32_t i = 0; i < devices->count; i++) {
        if (readers[i] <= 0)
            continue;
        kill(readers[i], SIGKILL);
        roll->silent(roll, devices->each[i]);
    }
}
