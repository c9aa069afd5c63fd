// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/history/readings.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/memory.h"
#include "fs/protocol/mount_health.h"
#include "hypervisor/manage/host/local_usage.h"
#include "hypervisor/manage/host/local_vms.h"
#include "hypervisor/manage/records/sample_spool.h"

enum { SUPERVISORS_MS = 3000, LINE_BYTES = 512, KIB = 1024, NS_PER_HUNDREDTH = 10000000 };

// --- the kernel's files --------------------------------------------------------------------------

static unsigned parse_numbers(const char *text, double *numbers, unsigned capacity)
{
    unsigned count = 0;
    for (char *end; count < capacity; count++, text = end) {
        numbers[count] = strtod(text, &end);
        if (end == text)
            break;
    }
    return count;
}

// The numbers of the first line that begins with `start`. False if there are fewer.
static bool read_numbers(const char *path, const char *start, double *numbers, unsigned count)
{
    char line[LINE_BYTES];
    bool is_found = false;
    FILE *file = fopen(path, "re");
    while (file != NULL && !is_found && fgets(line, sizeof(line), file) != NULL)
        is_found = strncmp(line, start, strlen(start)) == 0;
    if (file != NULL)
        (void)fclose(file);
    return is_found && parse_numbers(line + strlen(start), numbers, count) == count;
}

// {NAME: {"received", "sent"}} of all network interfaces.
static struct json_object *read_interfaces(void)
{
    enum { SENT = 8, FIELDS };
    struct json_object *interfaces = json_object_new_object();
    char line[LINE_BYTES];
    FILE *file = fopen("/proc/net/dev", "re");
    while (file != NULL && fgets(line, sizeof(line), file) != NULL) {
        double numbers[FIELDS];
        char *rest = line + strspn(line, " ");
        const char *name = strsep(&rest, ":");
        if (rest == NULL || parse_numbers(rest, numbers, FIELDS) != FIELDS)
            continue;
        struct json_object *interface = json_add_object(interfaces, name);
        json_add_number(interface, "received", (uint64_t)numbers[0]);
        json_add_number(interface, "sent", (uint64_t)numbers[SENT]);
    }
    if (file != NULL)
        (void)fclose(file);
    return interfaces;
}

// --- the host ------------------------------------------------------------------------------------

// Bridges, bonds and tap devices would count the same frames again.
static bool is_physical(const char *interface)
{
    TEXT(path, PATH_MAX);
    text_add(&path, "/sys/class/net/%s/device", interface);
    return access(path.bytes, F_OK) == 0;
}

static void add_interfaces(struct reading *reading, struct json_object *interfaces,
                           bool is_physical_only)
{
    json_object_object_foreach(interfaces, name, interface)
    {
        if (is_physical_only ? !is_physical(name) : strcmp(name, "lo") == 0)
            continue;
        reading_add(reading, SERIES_NETWORK_RECEIVE, (double)json_number(interface, "received"));
        reading_add(reading, SERIES_NETWORK_SEND, (double)json_number(interface, "sent"));
    }
}

static void read_host(struct reading *reading, struct json_object *interfaces)
{
    enum { USER, NICE, SYSTEM, IDLE, IO_WAIT, IRQ, SOFT_IRQ, STOLEN, FIELDS };
    double ticks[FIELDS], total, available, read, written;
    if (read_numbers("/proc/stat", "cpu ", ticks, FIELDS)) {
        double busy = ticks[USER] + ticks[NICE] + ticks[SYSTEM] + ticks[IRQ] + ticks[SOFT_IRQ] +
                      ticks[STOLEN];
        long cpus = sysconf(_SC_NPROCESSORS_ONLN);
        reading_add(reading, SERIES_CPU, 100 * busy / (double)(sysconf(_SC_CLK_TCK) * cpus));
        reading->sources[SERIES_CPU] = (unsigned)cpus;
    }
    if (read_numbers("/proc/meminfo", "MemTotal:", &total, 1) &&
        read_numbers("/proc/meminfo", "MemAvailable:", &available, 1)) {
        reading_add(reading, SERIES_MEMORY, (total - available) * KIB);
        reading_add(reading, SERIES_MEMORY_SIZE, total * KIB);
    }
    if (read_numbers("/proc/vmstat", "pgpgin ", &read, 1) &&
        read_numbers("/proc/vmstat", "pgpgout ", &written, 1)) {
        reading_add(reading, SERIES_DISK_READ, read * KIB);
        reading_add(reading, SERIES_DISK_WRITE, written * KIB);
    }
    add_interfaces(reading, interfaces, true);
    if (reading->sources[SERIES_NETWORK_SEND] == 0) // a container
        add_interfaces(reading, interfaces, false);
}

// --- the VMs -------------------------------------------------------------------------------------

// The exports of all volumes, as an array for each VM's folder in /run/lunvm.
static struct json_object *read_exports(void)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    struct json_object *folders = json_object_new_object();
    mount_type_list_volumes(&volumes);
    for (size_t i = 0; i < volumes.count; i++) {
        CLEANUP_JSON struct json_object *list =
            mount_health_ask(volumes.each[i], "export-list", NULL);
        uint64_t read_ms = clock_now_ms(CLOCK_MONOTONIC);
        for (unsigned j = 0; j < json_count(list, "exports"); j++) {
            struct json_object *export = json_element(list, "exports", j);
            const char *socket = json_text(export, "socket"), *slash = strrchr(socket, '/');
            TEXT(folder, PATH_MAX);
            text_add(&folder, "%.*s", slash != NULL ? (int)(slash - socket) : 0, socket);
            struct json_object *disks = json_object_object_get(folders, folder.bytes);
            json_add_number(export, "read_ms", read_ms);
            json_object_array_add(disks != NULL ? disks : json_add_array(folders, folder.bytes),
                                  json_object_get(export));
        }
    }
    return folders;
}

// The daemon does not know the size of requests on the direct path, and a part would mislead.
static void add_disks(struct reading *reading, struct json_object *disks)
{
    for (size_t i = 0; i < json_length(disks); i++) {
        struct json_object *disk = json_at(disks, i);
        if (json_number(disk, "direct_reads") + json_number(disk, "direct_writes") > 0) {
            reading->sources[SERIES_DISK_READ] = reading->sources[SERIES_DISK_WRITE] = 0;
            return;
        }
        reading_add(reading, SERIES_DISK_READ, (double)json_number(disk, "lane_read_bytes"));
        reading_add(reading, SERIES_DISK_WRITE, (double)json_number(disk, "lane_write_bytes"));
        // A silent supervisor or another volume may have delayed the question for seconds.
        reading->late_ms[SERIES_DISK_READ] = reading->late_ms[SERIES_DISK_WRITE] =
            json_number(disk, "read_ms") - reading->clock_ms;
    }
}

// What the host sends into a tap device, the guest receives.
static void add_taps(struct reading *reading, struct json_object *row,
                     struct json_object *interfaces)
{
    for (unsigned i = 0; i < json_count(row, "taps"); i++) {
        struct json_object *tap = json_object_object_get(
            interfaces, json_object_get_string(json_element(row, "taps", i)));
        if (tap == NULL)
            continue;
        reading_add(reading, SERIES_NETWORK_RECEIVE, (double)json_number(tap, "sent"));
        reading_add(reading, SERIES_NETWORK_SEND, (double)json_number(tap, "received"));
    }
}

static void add_process(struct reading *reading, struct json_object *row)
{
    unsigned vcpus = (unsigned)json_number(row, "vcpus");
    if (vcpus == 0) // its supervisor has not answered
        return;
    reading_add(reading, SERIES_CPU, (double)json_number(row, "cpu_ns") / NS_PER_HUNDREDTH / vcpus);
    reading->sources[SERIES_CPU] = vcpus;
    reading_add(reading, SERIES_MEMORY, (double)json_number(row, "memory_bytes"));
    reading_add(reading, SERIES_MEMORY_SIZE, (double)json_number(row, "memory_size_bytes"));
}

// --- all of them ---------------------------------------------------------------------------------

void subjects_read(struct subjects *subjects)
{
    CLEANUP_JSON struct json_object *interfaces = read_interfaces();
    struct subject host = {.key = SPOOL_HOST, .reading.clock_ms = clock_now_ms(CLOCK_MONOTONIC)};
    read_host(&host.reading, interfaces);
    CLEANUP_JSON struct json_object *rows = local_usage_collect(SUPERVISORS_MS);
    CLEANUP_JSON struct json_object *exports = json_length(rows) > 0 ? read_exports() : NULL;
    subjects->each = memory_new((json_length(rows) + 1) * sizeof(*subjects->each));
    subjects->each[0] = host;
    subjects->count = 1;
    for (size_t i = 0; i < json_length(rows); i++) {
        struct json_object *row = json_at(rows, i);
        struct subject *vm = &subjects->each[subjects->count];
        // During a live migration the source samples the VM.
        if (strcmp(json_text(row, "status"), "prelaunch") == 0 ||
            !local_vm_read_identity(json_text(row, "folder"), vm->key))
            continue;
        subjects->count++;
        vm->directory = strdup(json_text(row, "directory"));
        CHECK(vm->directory != NULL);
        vm->reading.clock_ms = host.reading.clock_ms;
        add_process(&vm->reading, row);
        add_taps(&vm->reading, row, interfaces);
        add_disks(&vm->reading, json_object_object_get(exports, json_text(row, "folder")));
    }
}

struct subject *subjects_find(const struct subjects *subjects, const char *key)
{
    for (size_t i = 0; i < subjects->count; i++) {
        if (strcmp(subjects->each[i].key, key) == 0)
            return &subjects->each[i];
    }
    return NULL;
}

void subjects_deinit(struct subjects *subjects)
{
    for (size_t i = 0; i < subjects->count; i++)
        free(subjects->each[i].directory);
    free(subjects->each);
    *subjects = (struct subjects){.count = 0};
}
