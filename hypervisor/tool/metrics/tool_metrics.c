// SPDX-License-Identifier: Apache-2.0
// lunvm metrics. The VMs of this host are asked directly. All about the cluster comes from its
// health, whose checks run in the background.
#include <string.h>
#include <unistd.h>

#include "base/cli/metrics.h"
#include "base/host/clock.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/cluster/background.h"
#include "hypervisor/manage/ha/vm_status.h"
#include "hypervisor/manage/health/health.h"
#include "hypervisor/manage/host/local_usage.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/metrics/host_counters.h"

enum {
    SUPERVISORS_MS = 1500,
    HEALTH_AGE_MS = 10000,
    HEALTH_WAIT_MS = 1000,
    HEALTH_LIMIT_MS = HEALTH_WAIT_MS + HEALTH_TRAVEL_MS + 500, // lunvm-web waits for 4 s
    LABELS_BYTES = 2 * PATH_MAX,
    US_PER_MS = 1000,
    NS_PER_US = 1000
};

enum vm_metric {
    CONDITION,
    HEALTH_COMPLETE,
    HEALTH_AGE,
    VMS,
    VM_DOWN,
    INVENTORY_AGE,
    LOCAL_STATE,
    ENGINE,
    CPU_TIME,
    VCPUS,
    MEMORY_SIZE,
    MEMORY_RESIDENT,
    MIGRATIONS,
    MIGRATION_DURATION,
    MIGRATION_DOWNTIME,
    HA_RESTARTS,
    HA_WARNING,
    FT_READY,
    FT_CHECKPOINTS,
    FT_SENT,
    FT_PAUSE,
    FT_COMMIT,
    FT_LOSSES,
    JOB_ENABLED,
    JOB_SUCCESS,
    JOB_FAILURE,
    JOB_DURATION,
    BACKUP_SUCCESS,
    BACKUP_FAILURE,
    BACKUP_DURATION,
    BACKUP_BYTES,
    BACKUPS,
    VM_METRICS
};

static const struct metric table[VM_METRICS] = {
    [CONDITION] = {"lunvm_condition", METRIC_GAUGE, "Conditions that `lunvm status` shows."},
    [HEALTH_COMPLETE] = {"lunvm_health_complete", METRIC_GAUGE,
                         "1 if all of the cluster could be checked for conditions."},
    [HEALTH_AGE] = {"lunvm_health_age_seconds", METRIC_GAUGE, "Age of the oldest of those checks."},
    [VMS] = {"lunvm_vms", METRIC_GAUGE, "VMs of the whole cluster in each state."},
    [VM_DOWN] = {"lunvm_vm_down", METRIC_GAUGE,
                 "1 for each VM of the cluster that has crashed or waits for its restart."},
    [INVENTORY_AGE] = {"lunvm_inventory_age_seconds", METRIC_GAUGE,
                       "Time since the states of the cluster's VMs were read."},
    [LOCAL_STATE] = {"lunvm_vm_state", METRIC_GAUGE, "1 for the state of each VM on this host."},
    [ENGINE] = {"lunvm_vm_engine", METRIC_GAUGE,
                "1 for the engine of each VM on this host, and whether it emulates the guest."},
    [CPU_TIME] = {"lunvm_vm_cpu_seconds_total", METRIC_COUNTER,
                  "CPU time of a VM's process on this host."},
    [VCPUS] = {"lunvm_vm_vcpus", METRIC_GAUGE, "vCPUs of a VM."},
    [MEMORY_SIZE] = {"lunvm_vm_memory_size_bytes", METRIC_GAUGE, "Configured memory of a VM."},
    [MEMORY_RESIDENT] = {"lunvm_vm_memory_resident_bytes", METRIC_GAUGE,
                         "Host memory that a VM's process uses."},
    [MIGRATIONS] = {"lunvm_migrations_total", METRIC_COUNTER,
                    "Outgoing live migrations of this host."},
    [MIGRATION_DURATION] = {"lunvm_migration_duration_seconds", METRIC_HISTOGRAM,
                            "Duration of the completed outgoing migrations."},
    [MIGRATION_DOWNTIME] = {"lunvm_migration_downtime_seconds", METRIC_HISTOGRAM,
                            "Time for which those migrations paused the guest."},
    [HA_RESTARTS] =
        {"lunvm_ha_restarts_total", METRIC_COUNTER,
         "VMs that Pacemaker has started on this host after they or their host failed."},
    [HA_WARNING] = {"lunvm_ha_warning", METRIC_GAUGE,
                    "1 for each thing that keeps a protected VM from running, or from restarting "
                    "after a failure."},
    [FT_READY] = {"lunvm_ft_standby_ready", METRIC_GAUGE,
                  "Whether a fault-tolerant VM on this host has a standby that can take over."},
    [FT_CHECKPOINTS] = {"lunvm_ft_checkpoints_total", METRIC_COUNTER,
                        "Checkpoints sent to a VM's present standby."},
    [FT_SENT] = {"lunvm_ft_sent_bytes_total", METRIC_COUNTER, "Bytes sent to that standby."},
    [FT_PAUSE] = {"lunvm_ft_pause_seconds_total", METRIC_COUNTER,
                  "Time for which those checkpoints paused the guest."},
    [FT_COMMIT] = {"lunvm_ft_commit_seconds_total", METRIC_COUNTER,
                   "Time from those checkpoints to their acknowledgements."},
    [FT_LOSSES] = {"lunvm_ft_standbys_lost_total", METRIC_COUNTER,
                   "Standbys that a VM has lost since it came to this host."},
    [JOB_ENABLED] = {"lunvm_backup_job_enabled", METRIC_GAUGE,
                     "1 if a backup job runs on its schedule."},
    [JOB_SUCCESS] = {"lunvm_backup_job_last_success_timestamp_seconds", METRIC_GAUGE,
                     "Start of a job's last successful run, or 0."},
    [JOB_FAILURE] = {"lunvm_backup_job_last_failure_timestamp_seconds", METRIC_GAUGE,
                     "End of a job's last failed run, or 0."},
    [JOB_DURATION] = {"lunvm_backup_job_last_duration_seconds", METRIC_GAUGE,
                      "Duration of a job's last run."},
    [BACKUP_SUCCESS] = {"lunvm_backup_last_success_timestamp_seconds", METRIC_GAUGE,
                        "Time of a VM's last successful backup by a job, or 0."},
    [BACKUP_FAILURE] = {"lunvm_backup_last_failure_timestamp_seconds", METRIC_GAUGE,
                        "Time of a VM's last failed backup by a job, or 0."},
    [BACKUP_DURATION] = {"lunvm_backup_last_duration_seconds", METRIC_GAUGE,
                         "Duration of a VM's last successful backup."},
    [BACKUP_BYTES] = {"lunvm_backup_last_size_bytes", METRIC_GAUGE,
                      "Data that this backup has added to its place."},
    [BACKUPS] = {"lunvm_backups", METRIC_GAUGE,
                 "Good and damaged backups of a VM after its job's last run."},
};

// --- the cluster ---------------------------------------------------------------------------------

static struct json_object *gather(const void *unused)
{
    (void)unused;
    return health_gather(&(struct health_wish){HEALTH_AGE_MS, HEALTH_WAIT_MS, .searches = true});
}

// Conditions with the same labels are one sample. `report` is NULL if it did not come in time.
static void add_health(struct metrics *metrics, struct json_object *report)
{
    CLEANUP_JSON struct json_object *samples = json_object_new_object();
    for (unsigned i = 0; i < json_count(report, "conditions"); i++) {
        struct json_object *condition = json_element(report, "conditions", i);
        TEXT(key, LABELS_BYTES);
        text_add(&key, "%s %s %s %s %s", json_text(condition, "kind"),
                 json_text(condition, "level"), json_text(condition, "host"),
                 json_text(condition, "vm_id"), json_text(condition, "vm"));
        json_add_number(condition, "count",
                        json_number(json_object_object_get(samples, key.bytes), "count") + 1);
        json_object_object_add(samples, key.bytes, json_object_get(condition));
    }
    json_object_object_foreach(samples, key, each)
    {
        (void)key;
        metrics_add(metrics, CONDITION,
                    METRIC_LABELS("kind", json_text(each, "kind"), "level",
                                  json_text(each, "level"), "host", json_text(each, "host"), "vm",
                                  json_text(each, "vm"), "vm_id", json_text(each, "vm_id")),
                    json_number(each, "count"));
    }
    metrics_add(metrics, HEALTH_COMPLETE, NULL, json_flag(report, "complete"));
    if (report != NULL)
        metrics_add(metrics, HEALTH_AGE, NULL, json_number(report, "age_ms") / 1000);
}

static void add_state_count(struct metrics *metrics, struct json_object *vms, const char *state)
{
    uint64_t count = 0;
    for (size_t i = 0; i < json_length(vms); i++) {
        struct json_object *vm = json_at(vms, i);
        if (strcmp(json_text(vm, "status"), state) != 0)
            continue;
        count++;
        if (vm_status_is_down(state))
            metrics_add(metrics, VM_DOWN,
                        METRIC_LABELS("vm", json_text(vm, "name"), "directory",
                                      json_text(vm, "directory"), "state", state),
                        1);
    }
    metrics_add(metrics, VMS, METRIC_LABELS("state", state), count);
}

// These have an age of their own, and so stay while a volume is stalled.
static void add_inventory(struct metrics *metrics)
{
    static const char *const all[] = {"running", "stopped",    "saved",
                                      "crashed", "restarting", "unknown"};
    uint64_t age_ms;
    CLEANUP_JSON struct json_object *last = parts_read_last("vms", &age_ms);
    struct json_object *vms = json_object_object_get(last, "vms");
    if (vms == NULL)
        return;
    for (size_t i = 0; i < sizeof(all) / sizeof(all[0]); i++)
        add_state_count(metrics, vms, all[i]);
    metrics_add(metrics, INVENTORY_AGE, NULL, age_ms / 1000);
}

static void add_warnings(struct metrics *metrics)
{
    uint64_t age_ms;
    CLEANUP_JSON struct json_object *last = parts_read_last("ha", &age_ms);
    for (unsigned i = 0; i < json_count(last, "ha_warnings"); i++) {
        struct json_object *warning = json_element(last, "ha_warnings", i);
        const char *directory = json_text(warning, "directory");
        metrics_add(metrics, HA_WARNING,
                    METRIC_LABELS("kind", json_text(warning, "kind"), "vm", basename(directory),
                                  "directory", directory),
                    1);
    }
}

static void add_backups_of_vm(struct metrics *metrics, const char *job, struct json_object *vm)
{
    static const char *const states[][2] = {{"good", "good_backups"},
                                            {"damaged", "damaged_backups"}};
    const char *directory = json_text(vm, "directory"), *name = basename(directory);
    const char *const *labels =
        METRIC_LABELS("backup_job", job, "vm", name, "directory", directory);
    if (json_flag(vm, "missing")) // another VM may have its labels now
        return;
    metrics_add(metrics, BACKUP_SUCCESS, labels, json_number(vm, "last_success"));
    metrics_add(metrics, BACKUP_FAILURE, labels, json_number(vm, "last_failure"));
    if (json_object_object_get(vm, "last_bytes") != NULL) {
        metrics_add_us(metrics, BACKUP_DURATION, labels,
                       json_number(vm, "last_duration_ms") * US_PER_MS);
        metrics_add(metrics, BACKUP_BYTES, labels, json_number(vm, "last_bytes"));
    }
    for (size_t i = 0; i < sizeof(states) / sizeof(states[0]); i++) {
        if (json_object_object_get(vm, states[i][1]) != NULL)
            metrics_add(metrics, BACKUPS,
                        METRIC_LABELS("backup_job", job, "vm", name, "directory", directory,
                                      "state", states[i][0]),
                        json_number(vm, states[i][1]));
    }
}

// The label "job" is Prometheus's own.
static void add_backups(struct metrics *metrics)
{
    uint64_t age_ms;
    CLEANUP_JSON struct json_object *last = parts_read_last("backups", &age_ms);
    for (unsigned i = 0; i < json_count(last, "backup_list"); i++) {
        struct json_object *job = json_element(last, "backup_list", i);
        const char *const *labels = METRIC_LABELS("backup_job", json_text(job, "name"));
        metrics_add(metrics, JOB_ENABLED, labels, json_flag(job, "enabled"));
        metrics_add(metrics, JOB_SUCCESS, labels, json_number(job, "last_success"));
        metrics_add(metrics, JOB_FAILURE, labels, json_number(job, "last_failure"));
        if (json_object_object_get(job, "last_duration_ms") != NULL)
            metrics_add_us(metrics, JOB_DURATION, labels,
                           json_number(job, "last_duration_ms") * US_PER_MS);
        for (unsigned j = 0; j < json_count(job, "vms"); j++)
            add_backups_of_vm(metrics, json_text(job, "name"), json_element(job, "vms", j));
    }
}

// --- this host -----------------------------------------------------------------------------------

static const char *state_label(const char *status)
{
    static const char *const labels[][2] = {
        {"running", "running"},          {"paused", "paused"},
        {"io-error", "io_error"},        {"prelaunch", "starting"},
        {"finish-migrate", "migrating"},
    };
    for (size_t i = 0; i < sizeof(labels) / sizeof(labels[0]); i++) {
        if (strcmp(status, labels[i][0]) == 0)
            return labels[i][1];
    }
    return "unknown";
}

static void add_tolerance(struct metrics *metrics, const char *const *labels,
                          struct json_object *row)
{
    metrics_add(metrics, FT_READY, labels, strcmp(json_text(row, "state"), "ready") == 0);
    if (json_object_object_get(row, "state") == NULL)
        return;
    metrics_add(metrics, FT_CHECKPOINTS, labels, json_number(row, "epochs"));
    metrics_add(metrics, FT_SENT, labels, json_number(row, "sent_bytes"));
    metrics_add_us(metrics, FT_PAUSE, labels, json_number(row, "pause_us"));
    metrics_add_us(metrics, FT_COMMIT, labels, json_number(row, "commit_us"));
    metrics_add(metrics, FT_LOSSES, labels, json_number(row, "losses"));
}

static void add_local_vm(struct metrics *metrics, struct json_object *row)
{
    const char *directory = json_text(row, "directory"), *name = basename(directory);
    const char *const *labels = METRIC_LABELS("vm", name, "directory", directory);
    metrics_add(metrics, LOCAL_STATE,
                METRIC_LABELS("vm", name, "directory", directory, "state",
                              state_label(json_text(row, "status"))),
                1);
    if (json_flag(row, "fault_tolerant"))
        add_tolerance(metrics, labels, row);
    if (json_object_object_get(row, "cpu_ns") == NULL)
        return;
    metrics_add(metrics, ENGINE,
                METRIC_LABELS("vm", name, "directory", directory, "engine",
                              json_text_or(row, "engine", "compact"), "emulated",
                              json_flag(row, "emulated") ? "true" : "false"),
                1);
    metrics_add_us(metrics, CPU_TIME, labels, json_number(row, "cpu_ns") / NS_PER_US);
    metrics_add(metrics, VCPUS, labels, json_number(row, "vcpus"));
    metrics_add(metrics, MEMORY_SIZE, labels, json_number(row, "memory_size_bytes"));
    metrics_add(metrics, MEMORY_RESIDENT, labels, json_number(row, "memory_bytes"));
}

static void add_histogram(struct metrics *metrics, enum vm_metric metric, const uint64_t *bounds_us,
                          const struct migration_histogram *counted)
{
    metrics_add_histogram(
        metrics, metric, NULL,
        &(struct metric_histogram){MIGRATION_BOUNDS, bounds_us, counted->buckets, counted->sum_us});
}

static void add_counters(struct metrics *metrics)
{
    static const char *const outcomes[MIGRATION_OUTCOMES] = {"completed", "cancelled", "failed"};
    struct host_counters counters;
    host_counters_read(&counters);
    for (int i = 0; i < MIGRATION_OUTCOMES; i++)
        metrics_add(metrics, MIGRATIONS, METRIC_LABELS("outcome", outcomes[i]),
                    counters.migrations[i]);
    add_histogram(metrics, MIGRATION_DURATION, migration_duration_bounds_us, &counters.duration);
    add_histogram(metrics, MIGRATION_DOWNTIME, migration_downtime_bounds_us, &counters.downtime);
    metrics_add(metrics, HA_RESTARTS, NULL, counters.ha_restarts);
}

static int run_metrics(const struct cli_call *call)
{
    if (cli_has(call, "describe")) {
        metrics_describe(table, VM_METRICS, cli_has(call, "json"), stdout);
        return TOOL_EXIT_OK;
    }
    if (geteuid() != 0)
        return tool_fail(CODE_PERMISSION, "permission denied: run as root");
    struct metrics *metrics = metrics_new(table, VM_METRICS, cli_has(call, "json"));
    struct background gathering;
    uint64_t deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + HEALTH_LIMIT_MS;
    background_begin(&gathering, gather, NULL);
    struct json_object *rows = local_usage_collect(SUPERVISORS_MS);
    CLEANUP_JSON struct json_object *health = background_end(&gathering, deadline_ms);
    add_health(metrics, health);
    add_inventory(metrics);
    add_warnings(metrics);
    add_backups(metrics);
    for (size_t i = 0; i < json_object_array_length(rows); i++)
        add_local_vm(metrics, json_object_array_get_idx(rows, i));
    json_object_put(rows);
    add_counters(metrics);
    metrics_finish(metrics, stdout);
    return TOOL_EXIT_OK;
}

const struct cli_command tool_metrics_command = {
    .name = "metrics",
    .summary = "Print metrics for Prometheus",
    .examples = "lunvm metrics\n",
    .options = {CLI_OPTIONS(
                    {.name = "describe", .help = "List the metrics with their types and meanings"}),
                cli_json_options},
    .run = run_metrics,
};
