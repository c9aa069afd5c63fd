// SPDX-License-Identifier: Apache-2.0
#include "fs/query/process_usage.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/capabilities.h"
#include "base/memory.h"
#include "base/runtime/environment.h"
#include "base/text.h"

enum {
    THREADS_MAX = 4, // that may hang
    POLL_NS = 2 * 1000 * 1000,
    PATIENCE_NS = 250 * 1000 * 1000,
    FILE_BYTES_MAX = 32 << 10,
    // Fields of /proc/PID/stat, as proc(5) numbers them.
    FIELD_STATE = 3,
    FIELD_PARENT = 4,
    FIELD_USER_TIME = 14,
    FIELD_SYSTEM_TIME = 15,
    FIELD_RESIDENT = 24,
};

struct process_reader {
    struct environment *environment;
    atomic_uint user_count; // its owner and the threads
};

// Belongs to the thread and to the coroutine, which may give up first.
struct job {
    struct process_reader *reader;
    atomic_uint user_count;
    atomic_size_t done_count;
    size_t count;
    char buffer[FILE_BYTES_MAX];
    struct process_usage processes[];
};

bool process_usage_parse_stat(struct process_usage *process, const char *stat)
{
    const char *open = strchr(stat, '('), *close = strrchr(stat, ')');
    if (open == NULL || close == NULL || close < open)
        return false;
    snprintf(process->command, sizeof(process->command), "%.*s", (int)(close - open - 1), open + 1);
    uint64_t fields[FIELD_RESIDENT + 1] = {0};
    const char *space = close;
    for (unsigned i = FIELD_STATE; i <= FIELD_RESIDENT; i++) {
        space = strchr(space + 1, ' ');
        if (space == NULL)
            return false;
        fields[i] = strtoull(space + 1, NULL, 10);
    }
    process->parent = (uint32_t)fields[FIELD_PARENT];
    process->cpu_ms = (fields[FIELD_USER_TIME] + fields[FIELD_SYSTEM_TIME]) * 1000 /
                      (uint64_t)sysconf(_SC_CLK_TCK);
    process->memory_bytes = fields[FIELD_RESIDENT] * (uint64_t)sysconf(_SC_PAGESIZE);
    return true;
}

// "web", "web,debug-threads=on" or "debug-threads=on,guest=web". Two commas stand for one.
static void take_guest(struct process_usage *process, const char *value)
{
    const char *named = strstr(value, ",guest=");
    size_t length = 0;
    if (strncmp(value, "guest=", strlen("guest=")) == 0)
        value += strlen("guest=");
    else if (named != NULL)
        value = named + strlen(",guest=");
    for (; *value != '\0' && length + 1 < sizeof(process->guest); value++) {
        if (*value == ',' && *++value != ',')
            break;
        process->guest[length++] = *value;
    }
    process->guest[length] = '\0';
}

void process_usage_parse_guest(struct process_usage *process, const char *words, size_t length)
{
    snprintf(process->guest, sizeof(process->guest), "qemu-%u", process->pid);
    for (const char *word = words; word < words + length; word += strlen(word) + 1) {
        const char *next = word + strlen(word) + 1;
        if ((strcmp(word, "-name") == 0 || strcmp(word, "--name") == 0) && next < words + length)
            take_guest(process, next);
    }
}

static size_t read_file(uint32_t pid, const char *name, char buffer[FILE_BYTES_MAX])
{
    char path[64];
    snprintf(path, sizeof(path), "/proc/%u/%s", pid, name);
    CLEANUP_CLOSE int file = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t got = file >= 0 ? read(file, buffer, FILE_BYTES_MAX - 1) : 0;
    size_t length = got > 0 ? (size_t)got : 0;
    buffer[length] = '\0';
    return length;
}

// Proxmox VE runs QEMU as "kvm".
static bool is_qemu(const char *command)
{
    return strncmp(command, "qemu-system", strlen("qemu-system")) == 0 ||
           strcmp(command, "qemu-kvm") == 0 || strcmp(command, "kvm") == 0;
}

static bool is_jailed_by(uint32_t supervisor, uint32_t pid)
{
    char path[32];
    struct stat folder;
    snprintf(path, sizeof(path), "/proc/%u", pid);
    return stat(path, &folder) == 0 && folder.st_uid == jail_user_of((pid_t)supervisor);
}

// lunvm's client of an export is the VM's supervisor or its driver of QEMU, and the guest runs in
// another child of the supervisor.
static void add_jailed_guest(struct process_usage *client, uint32_t supervisor,
                             char buffer[FILE_BYTES_MAX])
{
    char name[32], children[256], *rest = children;
    snprintf(name, sizeof(name), "task/%u/children", supervisor);
    read_file(supervisor, name, buffer);
    text_copy(children, sizeof(children), buffer);
    for (struct process_usage child; (child.pid = (uint32_t)strtoul(rest, &rest, 10)) != 0;) {
        read_file(child.pid, "stat", buffer);
        if (!is_jailed_by(supervisor, child.pid) || !process_usage_parse_stat(&child, buffer))
            continue;
        client->guest_pid = child.pid;
        client->cpu_ms += child.cpu_ms;
        client->memory_bytes += child.memory_bytes;
    }
}

static void job_release(struct job *job)
{
    if (atomic_fetch_sub(&job->user_count, 1) == 1)
        free(job);
}

static void *run_job(void *argument)
{
    struct job *job = argument;
    for (size_t i = 0; i < job->count && atomic_load(&job->user_count) > 1; i++) {
        struct process_usage *process = &job->processes[i];
        read_file(process->pid, "stat", job->buffer);
        process->is_known = process_usage_parse_stat(process, job->buffer);
        if (process->is_known && is_qemu(process->command))
            process_usage_parse_guest(process, job->buffer,
                                      read_file(process->pid, "cmdline", job->buffer));
        if (process->is_known && strcmp(process->command, "lunvm-qemu") == 0)
            add_jailed_guest(process, process->parent, job->buffer);
        if (process->is_known && strcmp(process->command, "lunvm") == 0)
            add_jailed_guest(process, process->pid, job->buffer);
        atomic_store(&job->done_count, i + 1);
    }
    process_reader_free(job->reader);
    job_release(job);
    return NULL;
}

void process_reader_read(struct process_reader *reader, struct process_usage *processes,
                         size_t count)
{
    pthread_t thread;
    if (count == 0 || atomic_load(&reader->user_count) > THREADS_MAX)
        return;
    struct job *job = memory_new(sizeof(*job) + count * sizeof(*processes));
    job->reader = reader;
    job->count = count;
    memcpy(job->processes, processes, count * sizeof(*processes));
    atomic_store(&job->user_count, 2);
    atomic_fetch_add(&reader->user_count, 1);
    if (pthread_create(&thread, NULL, run_job, job) != 0) {
        atomic_fetch_sub(&reader->user_count, 1);
        free(job);
        return;
    }
    pthread_detach(thread);
    uint64_t deadline_ns = environment_boot_ns(reader->environment) + PATIENCE_NS;
    while (atomic_load(&job->done_count) < count &&
           environment_boot_ns(reader->environment) < deadline_ns)
        environment_sleep(reader->environment, POLL_NS);
    memcpy(processes, job->processes, atomic_load(&job->done_count) * sizeof(*processes));
    job_release(job);
}

struct process_reader *process_reader_new(struct environment *environment)
{
    struct process_reader *reader = memory_new(sizeof(*reader));
    reader->environment = environment;
    atomic_store(&reader->user_count, 1);
    return reader;
}

void process_reader_free(struct process_reader *reader)
{
    if (atomic_fetch_sub(&reader->user_count, 1) == 1)
        free(reader);
}
