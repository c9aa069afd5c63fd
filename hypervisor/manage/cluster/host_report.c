// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/cluster/host_report.h"

#include <stdio.h>
#include <time.h>

#include "base/cleanup.h"
#include "base/host/local_socket.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/mount_health.h"
#include "hypervisor/link/control_call.h"
#include "hypervisor/manage/cluster/shared_files.h"
#include "hypervisor/manage/cluster/start_checks.h"
#include "hypervisor/manage/host/host_shutdown.h"
#include "hypervisor/manage/host/local_vms.h"
#include "hypervisor/manage/memory/pool.h"
#include "hypervisor/manage/records/record_answer.h"
#include "hypervisor/vm/hardware/bridge.h"

enum { MILLI = 1000, NS_PER_MS = 1000000, ANSWER_MS = 5000, LINE_BYTES = 512, DECIMAL = 10 };

struct cpu_times {
    uint64_t busy, all;
};

// The first line of /proc/stat: user, nice, system, idle, iowait, irq, softirq, steal.
static struct cpu_times read_cpu_times(void)
{
    enum { IDLE = 3, IO_WAIT = 4, FIELDS = 8 };
    char line[LINE_BYTES] = "cpu", *rest = line + 3;
    struct cpu_times times = {0, 0};
    FILE *file = fopen("/proc/stat", "re");
    if (file == NULL)
        return times;
    bool is_read = fgets(line, sizeof(line), file) != NULL;
    (void)fclose(file);
    for (int field = 0; is_read && field < FIELDS; field++) {
        uint64_t ticks = strtoull(rest, &rest, DECIMAL);
        times.all += ticks;
        times.busy += field != IDLE && field != IO_WAIT ? ticks : 0;
    }
    return times;
}

// The answer to query-usage of each VM here, by directory.
static struct json_object *sample_vms(void)
{
    static struct vm vm;
    CLEANUP_PATHS struct paths folders = {.count = 0};
    struct json_object *samples = json_object_new_object();
    local_vms_list(&folders);
    for (size_t i = 0; i < folders.count; i++) {
        struct json_object *usage = NULL;
        TEXT(ignored, 1); // a VM that is ending or does not answer has no sample
        TEXT(path, PATH_MAX);
        if (!local_vm_load(folders.each[i], &vm, &ignored))
            continue;
        text_add(&path, "%s/control", folders.each[i]);
        int socket = local_socket_connect(path.bytes);
        if (socket >= 0)
            control_limit_wait(socket, ANSWER_MS);
        if (socket >= 0 && control_call(socket, "query-usage", NULL, &usage, &ignored))
            json_object_object_add(samples, vm.directory, usage);
        vm_unload(&vm);
    }
    return samples;
}

static int64_t disk_bytes(struct json_object *usage)
{
    struct json_object *disks = json_object_object_get(usage, "disks");
    int64_t bytes = 0;
    for (size_t i = 0; i < json_length(disks); i++) {
        struct json_object *disk = json_object_array_get_idx(disks, i);
        bytes += json_signed(disk, "read_bytes") + json_signed(disk, "write_bytes");
    }
    return bytes;
}

// NULL if the VM was reset or started between the samples.
static struct json_object *rates_between(struct json_object *before, struct json_object *after)
{
    int64_t passed_ms =
        (json_signed(after, "clock_ns") - json_signed(before, "clock_ns")) / NS_PER_MS;
    int64_t cpu_ns = json_signed(after, "cpu_ns") - json_signed(before, "cpu_ns");
    int64_t bytes = disk_bytes(after) - disk_bytes(before);
    if (before == NULL || passed_ms <= 0 || cpu_ns < 0)
        return NULL;
    struct json_object *rates = json_object_new_object();
    json_add_number(rates, "cpu_milli", (uint64_t)(cpu_ns / MILLI / passed_ms));
    json_add_number(rates, "memory_bytes", (uint64_t)json_signed(after, "memory_bytes"));
    json_add_number(rates, "disk_bytes_per_s",
                    bytes > 0 ? (uint64_t)(bytes / passed_ms * MILLI) : 0);
    return rates;
}

static void add_load(struct json_object *report, uint64_t cpus, uint64_t measure_ms)
{
    struct json_object *before = sample_vms(), *vms = json_object_new_object();
    struct timespec pause = {(time_t)(measure_ms / MILLI), (long)(measure_ms % MILLI) * NS_PER_MS};
    struct cpu_times first = read_cpu_times();
    while (nanosleep(&pause, &pause) != 0)
        continue;
    struct cpu_times last = read_cpu_times();
    struct json_object *after = sample_vms();
    json_object_object_foreach(after, directory, usage)
    {
        json_object_object_add(vms, directory,
                               rates_between(json_object_object_get(before, directory), usage));
    }
    if (last.all > first.all && last.busy >= first.busy)
        json_add_number(report, "cpu_milli",
                        cpus * MILLI * (last.busy - first.busy) / (last.all - first.all));
    json_object_object_add(report, "vms", vms);
    json_object_put(before);
    json_object_put(after);
}

static struct json_object *list_running(void)
{
    CLEANUP_PATHS struct paths folders = {.count = 0};
    struct json_object *directories = json_object_new_array();
    local_vms_list(&folders);
    for (size_t i = 0; i < folders.count; i++) {
        char directory[PATH_MAX];
        if (local_vm_read_directory(folders.each[i], directory))
            json_append_text(directories, directory);
    }
    return directories;
}

static struct json_object *list_standbys(void)
{
    CLEANUP_PATHS struct paths folders = {.count = 0};
    struct json_object *standbys = json_object_new_object();
    local_standbys_list(&folders);
    for (size_t i = 0; i < folders.count; i++) {
        char directory[PATH_MAX];
        if (local_vm_read_directory(folders.each[i], directory))
            json_add_number(standbys, directory, memory_pool_standby_bytes(folders.each[i]));
    }
    return standbys;
}

// One that waits for another host will go on without anything being done here.
static struct json_object *list_volumes(void)
{
    CLEANUP_PATHS struct paths mounts = {.count = 0};
    struct json_object *volumes = json_object_new_object();
    shared_volumes(&mounts);
    for (size_t i = 0; i < mounts.count; i++) {
        struct mount_health health;
        mount_health_read(mounts.each[i], &health);
        json_add_flag(volumes, mounts.each[i],
                      health.state == MOUNT_RUNNING || health.state == MOUNT_WAITING);
    }
    return volumes;
}

bool host_report_lacks_volume(struct json_object *report, const char *mount)
{
    struct json_object *volumes = json_object_object_get(report, "volumes");
    return volumes != NULL && !json_flag(volumes, mount);
}

static void add_objection(struct json_object *report, const char *directory)
{
    static struct vm vm;
    TEXT(why, LINE_BYTES);
    bool is_loaded = vm_load(&vm, directory, &why);
    if (!is_loaded || !start_checks_pass(&vm, START_FORECAST, &why))
        json_add_text(report, "objection", why.bytes);
    if (is_loaded)
        vm_unload(&vm);
}

struct json_object *host_report_make(uint64_t measure_ms, const char *directory)
{
    struct json_object *report = json_object_new_object();
    uint64_t cpus = (uint64_t)sysconf(_SC_NPROCESSORS_ONLN);
    json_add_number(report, "memory_bytes", memory_pool_bytes());
    json_add_number(report, "cpus", cpus);
    json_add_flag(report, "shutting_down", host_shutdown_has_begun());
    json_object_object_add(report, "running", list_running());
    json_object_object_add(report, "standbys", list_standbys());
    json_add_flag(report, "plans", true);
    json_object_object_add(report, "volumes", list_volumes());
    json_object_object_add(report, "bridges", bridge_list());
    json_object_object_add(report, "abilities", record_abilities());
    if (directory != NULL)
        add_objection(report, directory);
    if (measure_ms > 0)
        add_load(report, cpus, measure_ms);
    return report;
}
