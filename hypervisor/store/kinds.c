// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/store/kinds.h"

#include <string.h>

#include "hypervisor/errors/codes.h"

const struct record_kind place_records = {
    .folder = "places",
    .noun = "place",
    .list = "lunvm place list",
    .missing_code = CODE_NO_PLACE,
    .ending = ".json",
    .lock = ".lock",
    .is_setting = true,
    .acts_outside = true,
};

const struct record_kind backup_job_records = {
    .folder = "backup-jobs",
    .noun = "backup job",
    .list = "lunvm backup-job list",
    .missing_code = CODE_NO_JOB,
    .ending = ".json",
    .lock = ".lock",
    .companions = (const char *const[]){".state", ".late", NULL},
    .work_lock = ".lock",
    .work_folder = ".",
    .is_setting = true,
    .acts_outside = true,
};

const struct record_kind alert_records = {
    .folder = "alerts",
    .noun = "list of alert destinations",
    .list = "lunvm alert list",
    .missing_code = CODE_NO_DESTINATION,
    .ending = ".json",
    .only_name = "destinations",
    .lock = "lock",
    .companions = (const char *const[]){"ledger.json", NULL},
    .work_lock = "lock",
    .work_folder = "sender",
    .entries = "destinations",
    .is_setting = true,
    .acts_outside = true,
    .host_copy = "/var/lib/lunvm/alerts.json",
};

const struct record_kind people_records = {
    .folder = "people",
    .noun = "list of users",
    .list = "lunvm-web user list",
    .missing_code = CODE_NO_FILE,
    .ending = ".json",
    .only_name = "people",
    .lock = "lock",
    .uses_flock = true,
    .is_spared = true,
    .has_revision = true,
    .is_setting = true,
    .host_copy = "/var/lib/lunvm-web/people.json",
};

const struct record_kind token_records = {
    .folder = "tokens",
    .noun = "token",
    .list = "lunvm-web token list",
    .missing_code = CODE_API_NOT_FOUND,
    .ending = "",
    .lock = ".lock",
    .is_unversioned = true,
    .is_setting = true,
};

// By the token's ID, so that no saved file brings it back.
const struct record_kind revocation_records = {
    .folder = "revoked-tokens",
    .noun = "revocation",
    .list = "lunfs events",
    .missing_code = CODE_API_NOT_FOUND,
    .ending = "",
    .lock = ".lock",
};

// Its folder also has the clones of a test, which share blocks with the volume's VMs.
const struct record_kind plan_records = {
    .folder = "plans",
    .noun = "recovery plan",
    .list = "lunvm plan list",
    .missing_code = CODE_NO_PLAN,
    .inner_file = "plan.json",
    .is_unversioned = true,
    .is_setting = true,
    .acts_outside = true,
    .stays_on_volume = true,
};

// One record for each host, which alone writes it.
const struct record_kind task_records = {
    .folder = "tasks",
    .noun = "list of tasks",
    .list = "lunvm tasks",
    .missing_code = CODE_NO_FILE,
    .inner_file = "tasks.json",
};

const struct record_kind network_records = {
    .folder = "networks",
    .noun = "migration network",
    .list = "lunvm settings network",
    .missing_code = CODE_NO_FILE,
    .ending = ".json",
    .only_name = "migration",
    .lock = "lock",
    .is_setting = true,
    .host_copy = "/var/lib/lunvm/migration-network.json",
};

const struct record_kind overcommit_records = {
    .folder = "memory",
    .noun = "overcommit ratio",
    .list = "lunvm host overcommit",
    .missing_code = CODE_NO_FILE,
    .ending = ".json",
    .only_name = "overcommit",
    .lock = "lock",
    .is_setting = true,
    .host_copy = "/var/lib/lunvm/overcommit.json",
};

// While high availability is on, a saved file has them among its other settings.
const struct record_kind ha_records = {
    .folder = "ha",
    .noun = "list of HA rules",
    .list = "lunvm ha status",
    .missing_code = CODE_NO_FILE,
    .ending = ".json",
    .only_name = "rules",
    .lock = "lock",
    .is_setting = true,
    .saved_if = "off",
};

// A record also lists the snapshots that are to expire, which a restore must not set back.
const struct record_kind schedule_records = {
    .folder = "schedules",
    .noun = "snapshot schedule",
    .list = "lunfs schedule list",
    .missing_code = CODE_NO_FILE,
    .ending = ".json",
    .has_long_names = true,
    .lock = ".lock",
    .work_lock = ".lock",
    .work_folder = ".",
    .is_setting = true,
    .acts_outside = true,
    .is_saved_as_other = true,
};

const struct record_kind cpu_records = {
    .folder = "cpu-baseline",
    .noun = "CPU baseline of the cluster",
    .list = "lunvm host cpu",
    .missing_code = CODE_NO_FILE,
    .ending = ".json",
    .only_name = "default",
    .lock = "lock",
    .is_setting = true,
};

const struct record_kind setup_records = {
    .folder = "setup",
    .noun = "record of the cluster's set-up",
    .list = "lunvm cluster init --dry-run",
    .missing_code = CODE_NO_FILE,
    .ending = ".json",
    .only_name = "progress",
    .lock = "lock",
};

// The lineage of the settings that are stored with backups, and what a recovery has restored.
const struct record_kind recovery_records = {
    .folder = "recovery",
    .noun = "record for recoveries",
    .list = "lunvm catalog recover --list",
    .missing_code = CODE_NO_FILE,
    .ending = ".json",
    .lock = ".lock",
};

const struct record_kind *const record_kinds[] = {
    &place_records,    &backup_job_records, &alert_records,      &people_records,
    &token_records,    &plan_records,       &task_records,       &network_records,
    &setup_records,    &ha_records,         &schedule_records,   &cpu_records,
    &recovery_records, &revocation_records, &overcommit_records, NULL};

const struct record_kind *record_kind_of_folder(const char *folder)
{
    const struct record_kind *const *kind = record_kinds;
    while (*kind != NULL && strcmp((*kind)->folder, folder) != 0)
        kind++;
    return *kind;
}
