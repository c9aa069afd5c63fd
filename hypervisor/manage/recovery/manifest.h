// SPDX-License-Identifier: Apache-2.0
// What a place knows of a cluster besides its backups: the settings, the VMs that exist, and the
// series that are this cluster's own (rule 108).
#pragma once

#include "hypervisor/manage/backup/job.h"
#include "hypervisor/manage/recovery/lineage.h"

struct repository;

struct manifest_series {
    struct json_object *stored;
    char id[NAME_MAX + 1], vm_id[PERSISTENT_ID_BYTES];
    uint64_t number, restored_bytes;
    // These are empty in release 0.4.0:
    char place[RECORD_KEY_BYTES];
    char newest[BACKUP_ID_BYTES], restic_id[BACKUP_ID_BYTES]; // the job's last backup
    bool active; // its job is enabled, and still has the VM
};

struct manifest {
    struct json_object *stored;
    char place[RECORD_KEY_BYTES]; // its name in the cluster
    struct paths volumes;
    struct paths predecessors;    // the lost clusters whose jobs this one has taken over
    struct layout_list vms;       // of struct job_vm, with or without backups
    struct layout_list series;    // of struct manifest_series, in this place
    struct layout_list elsewhere; // the same for other places, without `restic_id`
    struct paths devices;         // of the volumes, by which a user tells a copy from the original
    struct lineage lineage;
    struct json_object *settings; // of settings_collect
    struct paths omissions;       // of secrets_remove
};

extern const struct layout manifest_layout;

static inline struct manifest_series *manifest_series_at(const struct manifest *manifest,
                                                         size_t index)
{
    return (struct manifest_series *)manifest->series.items + index;
}

// Adds a generation (generations.h) if anything has changed. False with one sentence in `why`.
bool manifest_store(struct repository *repository, struct text *why);
