// SPDX-License-Identifier: Apache-2.0
#include "fs/control/status_volume.h"

#include "base/json.h"
#include "base/text.h"
#include "fs/control/status.h"
#include "fs/guard/guard_luns.h"

const char *status_keep_sentence(struct json_object *result, const char *sentence)
{
    json_add_text(result, "why", sentence);
    return json_text_or(result, "why", NULL);
}

const char *status_shared_maps(const struct geometry *geometry)
{
    if ((geometry->feature_incompat & FEATURE_INCOMPAT_SHARED_MAPS) != 0)
        return "enabled";
    bool is_allowed = (geometry->feature_compat & FEATURE_COMPAT_SHARED_MAPS_ALLOWED) != 0;
    return is_allowed ? "automatic" : "disabled";
}

void status_volume_add(struct json_object *result, const struct geometry *geometry)
{
    TEXT(uuid, 40);
    TEXT(format_id, 40);
    text_add_uuid(&uuid, geometry->uuid);
    for (int i = 0; i < 16; i++)
        text_add(&format_id, "%02x", geometry->format_id[i]);
    json_add_text(result, "uuid", uuid.bytes);
    json_add_text(result, "label", geometry->label);
    json_add_text(result, "format_id", format_id.bytes);
    json_add_number(result, "size_bytes", geometry_size_bytes(geometry));
    json_add_number(result, "slot_count", geometry->slot_count);
    json_add_number(result, "journal_bytes", (uint64_t)geometry->journal_block_count * BLOCK_BYTES);
    json_add_number(result, "group_count", geometry->ag_count);
    json_add_number(result, "group_bytes", (uint64_t)BLOCK_BYTES << geometry->ag_block_shift);
    json_add_number(result, "protocol_version", geometry->protocol_version);
    json_add_number(result, "created_ns", geometry->created_ns);
    json_add_text(result, "shared_maps", status_shared_maps(geometry));
    json_add_flag(result, "needs_fsck", geometry->state != 0);
}

static void add_id(struct json_object *object, const char *name, uint64_t id)
{
    TEXT(text, 20);
    text_add(&text, "%016llx", (unsigned long long)id);
    json_add_text(object, name, text.bytes);
}

// Block addresses count over all LUNs: each ends where the next one begins.
void status_devices_add(struct json_object *result, const struct geometry *geometry,
                        const char *const *paths)
{
    struct json_object *list = json_object_new_array();
    for (uint32_t i = 0; i <= geometry->further_lun_count; i++) {
        if (i > 0 && geometry_lun_is_indirect(geometry, i - 1))
            continue;
        struct json_object *entry = json_append_object(list);
        uint64_t start = i > 0 ? geometry->further_luns[i - 1].start_block : 0;
        uint64_t end = i < geometry->further_lun_count ? geometry->further_luns[i].start_block
                                                       : geometry->block_count;
        if (paths[i] != NULL)
            json_add_text(entry, "device", paths[i]);
        if (i > 0)
            add_id(entry, "id", geometry->further_luns[i - 1].id);
        json_add_number(entry, "size_bytes", (end - start) * BLOCK_BYTES);
        json_add_flag(entry, "striped", i < geometry->stripe_lun_count);
        json_add_flag(entry, "joins", i > 0 && start == geometry->block_count);
        json_add_flag(entry, "leaves", i > 0 && i == geometry->moving_lun);
    }
    json_object_object_add(result, "devices", list);
}

// --- storage stacks ------------------------------------------------------------------------------

void status_stack_add(struct json_object *stacks, const char *device,
                      const struct device_stack *stack)
{
    static const char *const sharings[] = {
        [STACK_SHARED] = "shared", [STACK_UNKNOWN] = "unknown", [STACK_UNSHARED] = "unshared"};
    static const char *const flushes[] = {[STACK_FLUSHES_NEEDLESS] = "needless",
                                          [STACK_FLUSHES_PASS] = "passed",
                                          [STACK_FLUSHES_DROPPED] = "dropped"};
    struct json_object *row = json_object_new_object();
    json_add_text(row, "device", device);
    json_add_text(row, "layers", stack->layers);
    json_add_text(row, "sharing", sharings[stack->sharing]);
    if (stack->sharing != STACK_SHARED)
        json_add_text(row, "layer", stack->culprit);
    if (stack->lun != 0)
        json_add_text(row, "key_device", stack->lun_name);
    if (stack->timeouts.is_bounded)
        json_add_number(row, "io_max_ms", stack->timeouts.io_max_ms);
    json_add_flag(row, "discards", stack->passes_discards);
    json_add_text(row, "flushes", flushes[stack->flushes]);
    json_object_array_add(stacks, row);
}

static uint32_t lun_count(const struct status_source *source)
{
    if (source->stack == NULL)
        return 0;
    return 1 + (source->luns != NULL ? atomic_load(&source->luns->count) : 0);
}

// NULL for an indirect LUN, which has no device.
static const struct device_stack *stack_of(const struct status_source *source, uint32_t number,
                                           const char **device)
{
    *device = number == 0 ? source->device : source->luns->luns[number - 1].path;
    if (**device == '\0')
        return NULL;
    return number == 0 ? source->stack : &source->luns->luns[number - 1].stack;
}

void status_stack_add_all(struct json_object *result, const struct status_source *source)
{
    struct json_object *stacks = json_add_array(result, "stacks");
    for (uint32_t i = 0; i < lun_count(source); i++) {
        const char *device;
        const struct device_stack *stack = stack_of(source, i, &device);
        if (stack != NULL)
            status_stack_add(stacks, device, stack);
    }
}

void status_stack_add_warnings(struct json_object *result, const struct status_source *source)
{
    struct json_object *warnings = json_object_object_get(result, "warnings");
    for (uint32_t i = 0; i < lun_count(source); i++) {
        const char *device;
        const struct device_stack *stack = stack_of(source, i, &device);
        TEXT(line, PATH_MAX + 512);
        text_add(&line, "%s: ", device);
        if (stack != NULL && device_stack_is_unshared(stack, &line))
            json_add_text(result, "unshared_stack", line.bytes);
        else if (stack != NULL && stack->lun == 0 &&
                 source->options.reservations == RESERVATIONS_ON)
            text_add(&line, "fencing by reservation is off despite reservations=on, because this "
                            "is not a whole LUN: move its data to one");
        else
            continue;
        json_object_array_add(warnings, json_object_new_string(line.bytes));
    }
}
