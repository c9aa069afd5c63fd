// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/tool/inventory/vm_row.h"

#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "hypervisor/engine/engine.h"
#include "hypervisor/manage/cluster/vm_state.h"
#include "hypervisor/manage/ha/vm_status.h"
#include "hypervisor/manage/tolerance/standby_status.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/tool/tool_engine.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/files/vm_notes.h"
#include "hypervisor/vm/files/vm_pending.h"
#include "hypervisor/vm/vm_glance.h"
#include "hypervisor/vm/vm_labels.h"

static void add_state(struct json_object *row, const struct vm *vm, struct json_object *survey)
{
    static struct vm_status_source source;
    struct vm_runner runner;
    TEXT(state, 32);
    TEXT(reason, 400);
    vm_state_find(survey, vm, &runner, &state, &reason);
    json_add_text(row, "node", runner.is_running ? runner.node : NULL);
    json_add_text(row, "state", state.bytes);
    json_add_text(row, "status", vm_status_find(&source, vm, state.bytes, &reason));
    json_add_text(row, "reason", reason.length > 0 ? reason.bytes : NULL);
}

static void add_networks(struct json_object *row, const struct vm *vm)
{
    struct json_object *networks = json_add_array(row, "networks");
    for (unsigned i = 0; i < vm->machine.card_count; i++) {
        TEXT(network, 100);
        card_add_network(&network, &vm->machine.cards[i]);
        json_append_text(networks, network.bytes);
    }
}

// They need no description, so a VM with a broken one stays in its folder.
static void add_labels(struct json_object *row, const struct vm *vm)
{
    struct vm_labels labels;
    TEXT(why, PATH_MAX + 300);
    if (!vm_labels_read(vm, &labels, &why) && json_string(row, "problem") == NULL)
        json_add_text(row, "problem", why.bytes);
    vm_labels_describe(&labels, row);
}

static void add_id(struct json_object *row, const struct vm *vm)
{
    struct persistent_id id;
    TEXT(ignored, 1); // the row shows null
    json_add_text(row, "id", vm_id_read(vm, &id, &ignored) ? id.text : NULL);
}

struct json_object *vm_row_describe(const char *directory, struct json_object *survey,
                                    struct vm_glance *glance)
{
    static struct vm vm;
    static struct vm_notes notes;
    TEXT(why, PATH_MAX + 300);
    struct json_object *row = json_object_new_object();
    json_add_text(row, "name", strrchr(directory, '/') + 1);
    json_add_text(row, "directory", directory);
    if (!vm_glance_load(glance, &vm, directory, &why)) {
        json_add_text(row, "problem", why.bytes);
        json_add_text(row, "status", "unknown");
        if (vm_find(&vm, directory, &why)) {
            add_id(row, &vm);
            add_labels(row, &vm);
        }
        return row;
    }
    add_id(row, &vm);
    add_state(row, &vm, survey);
    standby_status_summarize(&vm, row);
    json_add_number(row, "memory_bytes", vm_memory_bytes(&vm));
    if (vm.pending != NULL)
        json_object_object_add(row, "pending_settings", vm_pending_list(&vm));
    json_add_number(row, "vcpus", vm.machine.vcpu_count);
    if (engine_of(&vm.machine) != engine_default())
        json_add_text(row, "engine", engine_of(&vm.machine)->name);
    tool_engine_add_lacks(row, &vm);
    json_add_number(row, "disks", vm.disk_count);
    json_object_object_add(row, "disk_capacity_bytes", tool_disk_capacities(&vm));
    add_networks(row, &vm);
    add_labels(row, &vm);
    vm_notes_read(&vm, &notes, &why);
    json_add_text(row, "summary", vm_notes_summarize(&notes));
    vm_unload(&vm);
    return row;
}
