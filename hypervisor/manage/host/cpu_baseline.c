// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/host/cpu_baseline.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/draft.h"
#include "base/host/mount_type.h"
#include "base/host/node_name.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/engine/engine.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/errors/remarks.h"
#include "hypervisor/link/nodes.h"
#include "hypervisor/vm/hardware/cpu_features.h"
#include "hypervisor/vm/vm.h"
#include "hypervisor/vm/vm_settings.h"

#define CPU_FOLDER   ".lunvm/cpu"
#define NODES_FOLDER CPU_FOLDER "/nodes"
#define DEFAULT_FILE "default"

// --- files ---------------------------------------------------------------------------------------

// A file of the volume.
struct place {
    const char *volume, *folder, *name;
};

static bool fail(struct place place, struct text *why)
{
    text_fail(why, code_of_errno(errno), "%s/%s/%s: %s", place.volume, place.folder, place.name,
              path_beneath_error_text(-errno));
    return false;
}

// A file that is not there reads as empty. False and errno.
static bool read_line(struct place place, char line[VM_SETTING_TEXT_BYTES])
{
    CLEANUP_CLOSE int folder = path_named_open_folder(place.volume, place.folder, false);
    CLEANUP_CLOSE int file = folder >= 0 ? path_beneath_open(folder, place.name, O_RDONLY, 0) : -1;
    ssize_t count = file >= 0 ? read(file, line, VM_SETTING_TEXT_BYTES - 1) : -1;
    line[count > 0 ? count : 0] = '\0';
    return count >= 0 || errno == ENOENT;
}

static bool read_features(struct place place, bool is_strict, struct cpu_features *features,
                          struct text *why)
{
    char line[VM_SETTING_TEXT_BYTES];
    TEXT(expected, 200);
    *features = (struct cpu_features){0};
    if (!read_line(place, line))
        return fail(place, why);
    if (line[0] == '\0' || cpu_features_parse(features, line, is_strict, &expected))
        return true;
    text_fail(why, CODE_FILE, "%s/%s/%s is invalid: %s", place.volume, place.folder, place.name,
              expected.bytes);
    return false;
}

// Readers on other nodes see the old line or the new one.
static bool write_line(struct place place, const struct text *line)
{
    const struct draft_content content = {line->bytes, line->length, .mode = 0644};
    CLEANUP_CLOSE int folder = path_named_open_folder(place.volume, place.folder, true);
    return folder >= 0 && draft_replace(folder, place.name, &content) == 0;
}

static bool write_features(struct place place, const struct cpu_features *features,
                           struct text *why)
{
    char before[VM_SETTING_TEXT_BYTES];
    TEXT(line, VM_SETTING_TEXT_BYTES);
    if (features->baseline != HARDWARE_CPU_DEFAULT) {
        cpu_features_format(features, &line);
        text_add(&line, "\n");
    }
    if (line.length > 0 && read_line(place, before) && strcmp(before, line.bytes) == 0)
        return true;
    return write_line(place, &line) || fail(place, why);
}

// --- the volume ----------------------------------------------------------------------------------

// By name, so that another volume whose daemon hangs is not touched.
bool cpu_volume_of(const char *path, char volume[PATH_MAX])
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    mount_type_list_volumes(&volumes);
    const char *holder = paths_find_holder(&volumes, path);
    text_copy(volume, PATH_MAX, holder != NULL ? holder : "");
    return holder != NULL;
}

bool cpu_volume_record(const char *volume, const struct cpu_features *host, struct text *why)
{
    char node[HOST_NAME_MAX + 1] = "";
    node_name_own(node);
    return write_features((struct place){volume, NODES_FOLDER, node}, host, why);
}

void cpu_volumes_record(void)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    struct cpu_features host;
    TEXT(ignored, 1); // a host need not have KVM, and a VM's start tries to record again
    if (engine_find_cpu(&host, &ignored))
        mount_type_list_volumes(&volumes);
    for (size_t i = 0; i < volumes.count; i++)
        cpu_volume_record(volumes.each[i], &host, &ignored);
}

bool cpu_volume_forget(const char *volume, const char *node, struct text *why)
{
    const struct place place = {volume, NODES_FOLDER, node};
    CLEANUP_CLOSE int folder = path_named_open_folder(place.volume, place.folder, false);
    bool is_name = node[0] != '.' && strchr(node, '/') == NULL;
    if (is_name && folder >= 0 && unlinkat(folder, node, 0) == 0 && fsync(folder) == 0)
        return true;
    if (is_name && errno != ENOENT)
        return fail(place, why);
    text_fail(why, CODE_NO_HOST,
              "%s has no record of a node '%.80s'; `lunvm host cpu` lists the nodes", volume, node);
    return false;
}

static int is_record(const struct dirent *entry)
{
    return entry->d_name[0] != '.';
}

static bool add_node(struct place place, struct cpu_nodes *nodes, struct text *why)
{
    for (unsigned i = 0; i < nodes->count; i++) {
        if (strcmp(nodes->each[i].name, place.name) == 0)
            return true;
    }
    if (nodes->count == CPU_NODES_MAX) {
        text_add(why, "%s/%s has more than %d records; remove those of former nodes", place.volume,
                 place.folder, CPU_NODES_MAX);
        return false;
    }
    struct cpu_node *node = &nodes->each[nodes->count];
    text_copy(node->name, sizeof(node->name), place.name);
    if (!read_features(place, false, &node->features, why))
        return false;
    nodes->count += node->features.baseline != HARDWARE_CPU_DEFAULT;
    return true;
}

bool cpu_volume_read_nodes(const char *volume, struct cpu_nodes *nodes, struct text *why)
{
    struct place place = {volume, NODES_FOLDER, ""};
    CLEANUP_CLOSE int folder = path_named_open_folder(place.volume, place.folder, false);
    struct dirent **entries;
    int count = folder >= 0 ? scandirat(folder, ".", &entries, is_record, alphasort) : -1;
    bool is_read = true;
    if (count < 0)
        return errno == ENOENT || fail(place, why);
    for (int i = 0; i < count; i++) {
        place.name = entries[i]->d_name;
        is_read = is_read && add_node(place, nodes, why);
        free(entries[i]);
    }
    free((void *)entries);
    return is_read;
}

bool cpu_volume_read_default(const char *volume, struct cpu_features *features, struct text *why)
{
    return read_features((struct place){volume, CPU_FOLDER, DEFAULT_FILE}, true, features, why);
}

bool cpu_volume_lacks_default(const char *volume)
{
    TEXT(path, 2 * PATH_MAX);
    text_add(&path, "%s/" CPU_FOLDER "/" DEFAULT_FILE, volume);
    return access(path.bytes, F_OK) != 0 && errno == ENOENT;
}

bool cpu_volume_write_default(const char *volume, const struct cpu_features *features,
                              struct text *why)
{
    return write_features((struct place){volume, CPU_FOLDER, DEFAULT_FILE}, features, why);
}

// --- baselines -----------------------------------------------------------------------------------

bool cpu_baseline_resolve(enum hardware_cpu baseline, const struct cpu_features *host,
                          const struct cpu_nodes *nodes, struct cpu_features *features,
                          struct text *why)
{
    TEXT(missing, PROCESSOR_NAMES_BYTES);
    *features = (struct cpu_features){0};
    if (baseline <= HARDWARE_CPU_HOST)
        return true;
    if (!cpu_features_reach(host, baseline, &missing)) {
        text_fail(why, CODE_CPU, "this host lacks features of the CPU baseline %s:%s",
                  cpu_baseline_names[baseline], missing.bytes);
        return false;
    }
    *features = *host;
    for (unsigned i = 0; i < nodes->count; i++) {
        const struct cpu_features *other = &nodes->each[i].features;
        if (strcmp(other->vendor, host->vendor) == 0 &&
            cpu_features_reach(other, baseline, &missing))
            cpu_features_intersect(features, other);
    }
    cpu_features_reduce(features, baseline);
    return true;
}

// `volume` is empty for a VM that is on none.
static bool choose_features(const char *volume, const struct hardware *hardware,
                            struct cpu_features *features, struct text *why)
{
    struct cpu_features host;
    *features = (struct cpu_features){0};
    if (hardware->cpu == HARDWARE_CPU_DEFAULT && volume[0] != '\0')
        return cpu_volume_read_default(volume, features, why);
    if (hardware->cpu <= HARDWARE_CPU_HOST)
        return true;
    *features = hardware->cpu_features;
    if (features->baseline == hardware->cpu)
        return true;
    CLEANUP_FREE struct cpu_nodes *nodes = memory_new(sizeof(*nodes));
    return engine_find_cpu(&host, why) &&
           (volume[0] == '\0' || cpu_volume_read_nodes(volume, nodes, why)) &&
           cpu_baseline_resolve(hardware->cpu, &host, nodes, features, why);
}

bool cpu_baselines_are_equal(const struct cpu_features *a, const struct cpu_features *b)
{
    return a->baseline == b->baseline && a->address_bits == b->address_bits &&
           strcmp(a->vendor, b->vendor) == 0 && memcmp(a->words, b->words, sizeof(a->words)) == 0;
}

// A volume that is full must not keep a VM from starting.
static void try_to_record(const char *volume)
{
    struct cpu_features host;
    TEXT(ignored, 1); // a host need not have KVM, and a later start tries again
    if (engine_find_cpu(&host, &ignored))
        cpu_volume_record(volume, &host, &ignored);
}

bool cpu_baseline_applies(const struct machine_options *machine)
{
    struct cpu_features host;
    TEXT(ignored, 1); // the failure is the answer: this host has no usable KVM
    return !engine_of(machine)->emulates || engine_find_cpu(&host, &ignored);
}

bool cpu_baseline_settle(struct vm *vm, struct text *why)
{
    struct hardware *hardware = &vm->machine.hardware;
    struct cpu_features features;
    char volume[PATH_MAX];
    if (!hardware_has_level(hardware, 2) ||
        (hardware->cpu > HARDWARE_CPU_HOST && !cpu_baseline_applies(&vm->machine)))
        return true;
    cpu_volume_of(vm->directory, volume);
    bool is_chosen = choose_features(volume, hardware, &features, why);
    if (volume[0] != '\0' && (!is_chosen || features.baseline > HARDWARE_CPU_HOST))
        try_to_record(volume);
    if (!is_chosen)
        return false;
    if (cpu_baselines_are_equal(&features, &hardware->cpu_features))
        return true;
    hardware->cpu_features = features;
    return vm_save(vm, vm->directory, why);
}

// Such a node may be one that runs no VMs, so this is no error.
void cpu_nodes_hint_unrecorded(const struct cpu_nodes *recorded, const struct remarks *remarks)
{
    CLEANUP_FREE struct nodes *cluster = memory_new(sizeof(*cluster));
    bool is_recorded[NODES_MAX + 1] = {false};
    TEXT(ignored, 1); // without corosync there is no other node
    if (!nodes_read(cluster, &ignored))
        return;
    is_recorded[cluster->own] = true;
    for (unsigned i = 0; i < recorded->count; i++)
        is_recorded[nodes_find_host(cluster, recorded->each[i].name)] = true;
    for (unsigned i = 0; i < cluster->count; i++) {
        if (!is_recorded[i])
            remark_hint(remarks,
                        "node %s has not recorded its CPU and does not count for a "
                        "baseline; if it runs VMs, run `lunvm host cpu` there",
                        cluster->each[i].name);
    }
}
