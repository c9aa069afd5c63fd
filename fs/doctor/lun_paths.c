// SPDX-License-Identifier: Apache-2.0
#include "fs/doctor/lun_paths.h"

#include <ctype.h>
#include <glob.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/block/device_stack.h"
#include "base/cleanup.h"
#include "base/memory.h"
#include "fs/doctor/facts.h"
#include "fs/doctor/host_file.h"

struct walk {
    const struct volume_facts *volume;
    lun_paths_visitor *visit;
    unsigned count;
};

static const char *last_component(const char *path)
{
    const char *slash = strrchr(path, '/');
    return slash != NULL ? slash + 1 : path;
}

static bool resolve(const char *name, const char *below, char real[PATH_MAX])
{
    TEXT(path, PATH_MAX);
    text_add(&path, "/sys/class/block/%s/%s", name, below);
    return realpath(path.bytes, real) != NULL;
}

// The caller calls globfree().
static size_t list(const char *directory, const char *pattern, glob_t *found)
{
    TEXT(path, PATH_MAX);
    text_add(&path, "%s/%s", directory, pattern);
    return glob(path.bytes, GLOB_BRACE, NULL, found) == 0 ? found->gl_pathc : 0;
}

static long read_seconds(const char *directory, const char *name)
{
    char value[HOST_ATTRIBUTE_BYTES];
    return host_file_attribute(directory, name, value) && isdigit((unsigned char)value[0])
               ? strtol(value, NULL, 10)
               : LUN_TIMEOUT_OFF;
}

// A SCSI device lies below its iSCSI session or FC remote port, whose settings are in a class
// directory of the same name.
static bool find_ancestor(const char *device, const char *prefix, const char *class,
                          struct text *directory)
{
    const char *at = strstr(device, prefix);
    if (at != NULL)
        text_add(directory, "/sys/class/%s/%.*s", class, (int)strcspn(at + 1, "/"), at + 1);
    return at != NULL;
}

static void read_transport(const char *device, struct lun_path *path)
{
    char value[HOST_ATTRIBUTE_BYTES];
    TEXT(settings, PATH_MAX);
    if (find_ancestor(device, "/session", "iscsi_session", &settings)) {
        path->transport = TRANSPORT_ISCSI;
        path->failover_s = read_seconds(settings.bytes, "recovery_tmo");
    } else if (find_ancestor(device, "/rport-", "fc_remote_ports", &settings)) {
        path->transport = TRANSPORT_FC;
        path->failover_s = read_seconds(settings.bytes, "fast_io_fail_tmo");
        if (path->failover_s == LUN_TIMEOUT_OFF)
            path->failover_s = read_seconds(settings.bytes, "dev_loss_tmo");
    } else if (host_file_attribute(device, "transport", value) && strcmp(value, "pcie") != 0) {
        path->transport = TRANSPORT_NVME_FABRICS;
        path->loss_s = read_seconds(device, "ctrl_loss_tmo");
    }
}

// `device` is the directory of a SCSI device or of an NVMe controller.
static void add_path(struct lun_paths *lun, const char *name, const char *number,
                     const char *device)
{
    char state[HOST_ATTRIBUTE_BYTES];
    if (lun->count == LUN_PATHS_MAX)
        return;
    struct lun_path *path = &lun->paths[lun->count++];
    host_file_attribute(device, "state", state);
    text_copy(path->name, sizeof(path->name), name);
    text_copy(path->number, sizeof(path->number), number);
    text_copy(path->state, sizeof(path->state), state);
    read_transport(device, path);
}

// With NVMe's native multipath a disk belongs to a subsystem, which links to its controllers.
static void add_disk(struct lun_paths *lun, const char *name)
{
    char disk[PATH_MAX], device[PATH_MAX], number[HOST_ATTRIBUTE_BYTES];
    glob_t controllers;
    if (!resolve(name, ".", disk) || !resolve(name, "device", device))
        return;
    if (strncmp(last_component(device), "nvme-subsys", strlen("nvme-subsys")) != 0) {
        host_file_attribute(disk, "dev", number);
        add_path(lun, name, number, device);
        return;
    }
    size_t count = list(device, "nvme[0-9]*", &controllers);
    for (size_t i = 0; i < count; i++) {
        const char *controller = last_component(controllers.gl_pathv[i]);
        if (strchr(controller + strlen("nvme"), 'n') == NULL)
            add_path(lun, controller, "", controllers.gl_pathv[i]);
    }
    globfree(&controllers);
}

static void read_lun(const char *name, const glob_t *map_paths, struct lun_paths *lun)
{
    text_copy(lun->name, sizeof(lun->name), name);
    lun_stack_path("/dev", name, lun->device);
    lun->is_map = map_paths != NULL;
    if (!lun->is_map)
        add_disk(lun, name);
    for (size_t i = 0; map_paths != NULL && i < map_paths->gl_pathc; i++)
        add_disk(lun, last_component(map_paths->gl_pathv[i]));
}

void lun_paths_read(const char *name, struct lun_paths *lun)
{
    char directory[PATH_MAX];
    glob_t slaves = {0};
    bool is_map = resolve(name, ".", directory) && list(directory, "slaves/*", &slaves) > 0;
    memset(lun, 0, sizeof(*lun));
    read_lun(name, is_map ? &slaves : NULL, lun);
    globfree(&slaves);
}

static void visit_lun(void *context, const char *name)
{
    struct walk *walk = context;
    CLEANUP_FREE struct lun_paths *lun = memory_new(sizeof(*lun));
    lun_paths_read(name, lun);
    if (!lun->is_map && lun->paths[0].transport == TRANSPORT_OTHER)
        return;
    walk->count++;
    if (walk->visit != NULL)
        walk->visit(walk->volume, lun);
}

// The status of a multipath target has "MAJOR:MINOR F" for each path that is not used. That
// includes a path whose transport is up, but which fails multipathd's test.
static bool is_failed_in(const char *map_status, const struct lun_path *path)
{
    TEXT(entry, 64);
    text_add(&entry, " %s F ", path->number);
    return strstr(map_status, entry.bytes) != NULL;
}

bool lun_path_works(const struct lun_path *path, const char *map_status)
{
    bool is_up = path->state[0] == '\0' || strcmp(path->state, "running") == 0 ||
                 strcmp(path->state, "live") == 0;
    return is_up && !is_failed_in(map_status, path);
}

unsigned lun_paths_visit(const struct volume_facts *volume, lun_paths_visitor *visit)
{
    struct walk walk = {volume, visit, 0};
    for (unsigned i = 0; i < volume_facts_device_count(volume); i++) {
        struct stat status;
        if (stat(volume_facts_device(volume, i), &status) == 0 && S_ISBLK(status.st_mode))
            device_stack_visit_luns(status.st_rdev, visit_lun, &walk);
    }
    return walk.count;
}
