// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/host/cpu_cluster.h"

#include "base/cleanup.h"
#include "base/memory.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/store/record.h"
#include "hypervisor/store/store.h"
#include "hypervisor/vm/hardware/cpu_features.h"
#include "hypervisor/vm/vm_settings.h"

struct stored_baseline {
    struct json_object *stored;
    char features[VM_SETTING_TEXT_BYTES]; // of cpu_features_format; empty for the baseline host
};

const struct layout cpu_cluster_layout =
    LAYOUT(struct stored_baseline, LAYOUT_MEMBER(struct stored_baseline, features, LAYOUT_TEXT));

static bool load(struct cpu_features *features, struct text *why)
{
    RECORD(record);
    struct stored_baseline baseline = {.stored = NULL};
    TEXT(expected, STORE_PROBLEM_BYTES);
    *features = (struct cpu_features){0};
    bool is_read =
        record_find(&record, &cpu_records, cpu_records.only_name, why) &&
        (record.value == NULL || record_decode(&record, &cpu_cluster_layout, &baseline, why)) &&
        (*baseline.features == '\0' ||
         cpu_features_parse(features, baseline.features, true, &expected) ||
         failure(why, CODE_FILE, "the baseline in %s is invalid: %s", record.folder.path,
                 expected.bytes));
    layout_release(&cpu_cluster_layout, &baseline);
    return is_read;
}

static bool save(const struct cpu_features *features, struct text *why)
{
    RECORD(record);
    struct stored_baseline baseline = {.stored = json_folder_new_value()};
    struct text line;
    TEXT(problem, STORE_WHY_BYTES);
    text_init(&line, baseline.features, sizeof(baseline.features));
    if (features->baseline != HARDWARE_CPU_DEFAULT)
        cpu_features_format(features, &line);
    bool is_saved = (record_take_any(&record, &cpu_records, cpu_records.only_name, &problem) ||
                     record.is_damaged || failure(why, problem.code, "%s", problem.bytes)) &&
                    record_store(&record, &cpu_cluster_layout, &baseline, why);
    layout_release(&cpu_cluster_layout, &baseline);
    return is_saved;
}

bool cpu_cluster_set(const struct cpu_features *features, struct text *why)
{
    STORE(store);
    bool is_set =
        store_open(&store, why) && store_check_all_usable(&store, why) && save(features, why);
    for (size_t i = 0; i < store.count && is_set; i++)
        is_set = cpu_volume_write_default(store.volumes[i].mount, features, why);
    return is_set;
}

// A baseline that one of its nodes lacks would keep the volume's VMs from starting there.
static bool offer(const char *volume, const struct cpu_features *features, bool *is_taken,
                  struct text *why)
{
    CLEANUP_FREE struct cpu_nodes *nodes = memory_new(sizeof(*nodes));
    TEXT(ignored, 1); // `lunvm host cpu` shows what the nodes lack
    *is_taken = features->baseline != HARDWARE_CPU_DEFAULT && cpu_volume_lacks_default(volume);
    if (*is_taken && !cpu_volume_read_nodes(volume, nodes, why))
        return false;
    for (unsigned i = 0; i < nodes->count; i++)
        *is_taken = *is_taken && cpu_features_meet(&nodes->each[i].features, features, &ignored);
    return !*is_taken || cpu_volume_write_default(volume, features, why);
}

bool cpu_cluster_tend(struct text *why)
{
    STORE(store);
    struct cpu_features stored, home, each;
    bool do_agree = true, is_taken;
    if (!store_open(&store, why) || !store_check_all_usable(&store, why) || !load(&stored, why) ||
        !cpu_volume_read_default(store.home->mount, &home, why))
        return false;
    for (size_t i = 0; i < store.count; i++) {
        const char *mount = store.volumes[i].mount;
        if (store.volumes[i].role != STORE_MEMBER)
            continue;
        if (!offer(mount, &stored, &is_taken, why) || !cpu_volume_read_default(mount, &each, why))
            return false;
        do_agree = do_agree && !is_taken && !cpu_volume_lacks_default(mount) &&
                   cpu_baselines_are_equal(&each, &home);
    }
    return !do_agree || cpu_baselines_are_equal(&home, &stored) || save(&home, why);
}

bool cpu_cluster_pass_on(const char *volume, const char *successor, bool *is_passed,
                         struct text *why)
{
    struct cpu_features features;
    return cpu_volume_read_default(volume, &features, why) &&
           offer(successor, &features, is_passed, why);
}
