// SPDX-License-Identifier: Apache-2.0
#include "fs/probe/device_roll.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdint.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/paths.h"
#include "base/memory.h"

// Shorter than PIPE_BUF, so the answers of several readers do not mix.
struct answer {
    size_t index;
    uint64_t finding[DEVICE_ROLL_FINDING_BYTES / sizeof(uint64_t)];
};

static struct answer read_device(const struct device_roll *roll, const struct paths *devices,
                                 size_t index)
{
    struct answer answer = {.index = index};
    roll->read(roll, devices->each[index], answer.finding);
    return answer;
}

// One that is stuck must keep none of its parent's descriptors.
static _Noreturn void become_reader(const struct device_roll *roll, const struct paths *devices,
                                    size_t index, int answers)
{
    dup2(answers, STDIN_FILENO);
    close_range(STDIN_FILENO + 1, ~0u, 0);
    struct answer answer = read_device(roll, devices, index);
    _exit(write(STDIN_FILENO, &answer, sizeof(answer)) == sizeof(answer) ? 0 : 1);
}

static void collect(struct device_roll *roll, size_t count, pid_t *readers, int answers)
{
    struct pollfd news = {.fd = answers, .events = POLLIN};
    struct answer answer;
    while (TEMP_FAILURE_RETRY(poll(&news, 1, (int)roll->patience_ms)) == 1 &&
           read(answers, &answer, sizeof(answer)) == sizeof(answer)) {
        CHECK(answer.index < count);
        waitpid(readers[answer.index], NULL, 0);
        readers[answer.index] = 0;
        roll->heard(roll, answer.index, answer.finding);
    }
    for (size_t i = 0; i < count; i++) {
        if (readers[i] <= 0)
            continue;
        kill(readers[i], SIGKILL);
        roll->heard(roll, i, NULL);
    }
}

void device_roll_call(struct device_roll *roll, const struct paths *devices)
{
    CLEANUP_FREE pid_t *readers = memory_new((devices->count + 1) * sizeof(pid_t));
    int answers[2];
    bool has_pipe = pipe2(answers, O_CLOEXEC) == 0;
    for (size_t i = 0; i < devices->count; i++) {
        readers[i] = has_pipe ? fork() : -1;
        if (readers[i] == 0)
            become_reader(roll, devices, i, answers[1]);
        if (readers[i] < 0) {
            struct answer answer = read_device(roll, devices, i);
            roll->heard(roll, i, answer.finding);
        }
    }
    if (!has_pipe)
        return;
    close(answers[1]);
    collect(roll, devices->count, readers, answers[0]);
    close(answers[0]);
}
