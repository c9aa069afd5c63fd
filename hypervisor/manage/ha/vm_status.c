// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/ha/vm_status.h"

#include <string.h>

#include "base/text.h"
#include "hypervisor/manage/pacemaker/resources.h"
#include "hypervisor/vm/status/run_record.h"

static const struct {
    const char *state, *status, *reason;
} live_states[] = {
    {"running", "running", ""},
    {"paused", "paused", ""},
    {"io-error", "paused", "a disk is unavailable, or its volume is full"},
    {"prelaunch", "starting", ""},
    {"finish-migrate", "migrating", ""},
    {"saved", "saved", ""},
};

static bool will_restart(struct vm_status_source *source, const struct vm *vm)
{
    TEXT(ignored, 1); // if Pacemaker does not answer, no restart is promised
    if (!run_record_is_protected(vm))
        return false;
    if (!source->was_asked)
        cib_read(&source->cib, &ignored);
    source->was_asked = true;
    const struct xml *resource = resources_find_vm(&source->cib, vm->directory);
    return resource != NULL && resources_wants_running(&source->cib, resource);
}

// A VM that has shut itself down still counts as active until its next monitor.
static bool awaits_host(struct vm_status_source *source, const struct vm *vm)
{
    TEXT(ignored, 1); // if Pacemaker does not answer, the VM is not shown as waiting
    if (!will_restart(source, vm))
        return false;
    if (source->monitor == NULL)
        source->monitor = cib_read_monitor(&ignored);
    const char *id = xml_get(resources_find_vm(&source->cib, vm->directory), "id");
    return xml_has(xml_find(xml_child(source->monitor, "resources"), "resource", "id", id),
                   "active", "false");
}

const char *vm_status_find(struct vm_status_source *source, const struct vm *vm, const char *state,
                           struct text *reason)
{
    struct run_record record;
    for (size_t i = 0; i < sizeof(live_states) / sizeof(live_states[0]); i++) {
        if (strcmp(live_states[i].state, state) == 0) {
            if (reason->length == 0)
                text_add(reason, "%s", live_states[i].reason);
            return live_states[i].status;
        }
    }
    if (strcmp(state, "off") != 0) {
        if (reason->length == 0)
            text_add(reason, "its supervisor does not answer");
        return "unknown";
    }
    run_record_read(vm, &record);
    bool is_asked = record.by == RUN_BY_GUEST || record.by == RUN_BY_USER;
    if (record.end == RUN_STOPPED && (is_asked || !awaits_host(source, vm)))
        return "stopped";
    if (record.end == RUN_STOPPED && record.by == RUN_BY_UNKNOWN)
        text_add(reason, "Pacemaker has stopped it until a host can run it");
    else if (record.end == RUN_OPEN)
        text_add(reason, "its host %s failed, or it was killed there", record.node);
    else
        text_add(reason, "%s, on %s", record.reason, record.node);
    return will_restart(source, vm) ? "restarting" : "crashed";
}

bool vm_status_is_down(const char *status)
{
    return strcmp(status, "crashed") == 0 || strcmp(status, "restarting") == 0;
}
