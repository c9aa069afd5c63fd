// SPDX-License-Identifier: Apache-2.0
// The kinds of records, and their files below VOLUME/.lunvm.
#pragma once

#include <stdbool.h>

struct record_kind {
    const char *folder;
    const char *noun; // "backup job"
    const char *list; // the command that lists them
    int missing_code;

    // A record's file is FOLDER/NAME + `ending`, or with `inner_file` FOLDER/NAME/INNER_FILE.
    const char *ending, *inner_file;
    bool has_long_names;   // up to RECORD_KEY_BYTES
    const char *only_name; // the kind has at most this record
    const char *lock;      // in FOLDER, held for a change; NULL if its users exclude each other
    bool uses_flock;       // for that lock, in place of fcntl(2)
    bool is_spared;        // spared_file.h
    bool is_unversioned;   // it may be stored without a "version"

    // Files that move with a record, until NULL, and the lock of the process that writes them. One
    // that begins with a dot is an ending for the record's name. They are in FOLDER/WORK_FOLDER.
    const char *const *companions;
    const char *work_lock, *work_folder;

    // For two records of one name on different volumes. They are states of the same one if they
    // have the same "id". Otherwise the arrays `entries` are joined, if the kind has that.
    bool has_revision; // the higher "revision" is the later state, and 0 only holds the space
    const char *entries;

    bool is_setting;        // not just a log: it is saved, and keeps a volume from being removed
    bool acts_outside;      // on a copy of a volume it must not be carried out (rule 105)
    bool stays_on_volume;   // it is about the volume that has it, and does not lie in the home
    bool is_saved_as_other; // not as a record, but by hypervisor/manage/settings
    const char *saved_if;   // a flag without which the record is not saved, or NULL
    const char *host_copy;  // where a host keeps what it has last read, or NULL
};

extern const struct record_kind place_records, backup_job_records, alert_records, people_records,
    token_records, revocation_records, plan_records, task_records, network_records, setup_records,
    recovery_records, ha_records, schedule_records, cpu_records, overcommit_records;
extern const struct record_kind *const record_kinds[]; // until NULL

// NULL if this release has no such kind.
const struct record_kind *record_kind_of_folder(const char *folder);
