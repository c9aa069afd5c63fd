// SPDX-License-Identifier: Apache-2.0
// What the checks start from: the volumes that this host has mounted or is configured to mount,
// their daemons' answers, and the state of corosync. Collecting it takes a bounded time.
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>

#include "fs/protocol/mount_options.h"

struct json_object;
struct text;

enum volume_boot { BOOT_NONE, BOOT_FSTAB, BOOT_UNIT };

struct volume_facts {
    char directory[PATH_MAX];        // the mount point; "" for a device that was named and has none
    char source[PATH_MAX];           // as the mount table or the configuration names the device
    unsigned long long mount_device; // st_dev, if mounted
    bool is_mounted;
    bool is_bind; // a further mount point of another entry
    enum volume_boot boot;
    char boot_options[1024];
    struct mount_options options; // the daemon's, else those of `boot_options`
    // Members, each absent if it is not known:
    //   socket                 the control socket of a mount whose daemon exists
    //   device                 the first LUN
    //   info, nodes, df, device-list   the daemon's answers; `info` also comes from a device
    //   errno, error           why there is no `info`
    struct json_object *answers;
};

struct host_facts {
    struct volume_facts *volumes;
    size_t volume_count;
    struct json_object *corosync; // see corosync_facts.h
};

// `only` is a mount point, a path below one, a device, UUID= or LABEL=; NULL: all volumes. False,
// with a sentence in `why`, if it names no volume. The caller ends `host` either way.
bool host_facts_collect(struct host_facts *host, const char *only, struct text *why);
void host_facts_deinit(struct host_facts *host);

// The mount point, or else the device.
const char *volume_facts_name(const struct volume_facts *volume);
// A member of `answers`, or NULL.
struct json_object *volume_facts_answer(const struct volume_facts *volume, const char *name);
// The paths of its LUNs: all of them if it is mounted, else the first. One that has no device is
// "".
unsigned volume_facts_device_count(const struct volume_facts *volume);
const char *volume_facts_device(const struct volume_facts *volume, unsigned index);
// Whether it is mounted, or would be, as a member of a cluster.
bool volume_facts_is_clustered(const struct volume_facts *volume);
// Whether the daemon names this method among those it fences by: reservation, command or lease.
bool volume_facts_fences_by(const struct volume_facts *volume, const char *method);
// Whether the caller's privileges were not enough to ask the daemon or to read the device.
bool volume_facts_is_denied(const struct volume_facts *volume);
