// SPDX-License-Identifier: Apache-2.0
// The record of what take-overs have restored (struct ledger).
#include <string.h>

#include "hypervisor/manage/recovery/steps.h"

#define NAME "restored"

enum { KEY_BYTES = 2 * PATH_MAX };

static const struct layout vm_layout =
    LAYOUT(struct ledger_vm, LAYOUT_MEMBER(struct ledger_vm, id, LAYOUT_TEXT),
           LAYOUT_MEMBER(struct ledger_vm, stamp, LAYOUT_NUMBER));

const struct layout ledger_layout =
    LAYOUT(struct ledger, LAYOUT_MEMBER(struct ledger, version, LAYOUT_NUMBER),
           LAYOUT_MEMBER(struct ledger, generation, LAYOUT_TEXT),
           LAYOUT_MEMBER(struct ledger, done, LAYOUT_TEXTS),
           LAYOUT_MEMBER(struct ledger, vms, LAYOUT_MAP, .item = &vm_layout));

// A take-over that asks for another point in time is no repeat.
bool ledger_load(struct recovery *recovery, struct text *why)
{
    const struct recovery_wish *wish = recovery->wish;
    struct ledger *ledger = &recovery->ledger;
    RECORD(record);
    if (!record_find(&record, &recovery_records, NAME, why))
        return false;
    record.value = record.value ?: json_folder_new_value();
    if (!record_decode(&record, &ledger_layout, ledger, why))
        return false;
    if ((recovery->is_exact || wish->before != 0) && wish->vms.count == 0 &&
        strcmp(ledger->generation, recovery->generation.id) != 0) {
        paths_deinit(&ledger->done);
        ledger->done = (struct paths){.count = 0};
    }
    if (ledger->done.count == 0)
        text_copy(ledger->generation, sizeof(ledger->generation), recovery->generation.id);
    return true;
}

bool ledger_save(const struct recovery *recovery, struct text *why)
{
    RECORD(record);
    return recovery->wish->is_dry_run || !recovery->wish->takes_over ||
           (record_take_any(&record, &recovery_records, NAME, why) &&
            record_store(&record, &ledger_layout, &recovery->ledger, why));
}

// Two lost clusters can use the same name.
static void make_key(const struct recovery *recovery, const char *kind, const char *name,
                     struct text *key)
{
    text_add(key, "%s %s %.8s", kind, name,
             strcmp(kind, "vm") == 0 ? "" : recovery->generation.cluster);
}

bool ledger_has(const struct recovery *recovery, const char *kind, const char *name)
{
    TEXT(key, KEY_BYTES);
    make_key(recovery, kind, name, &key);
    return paths_have(&recovery->ledger.done, key.bytes);
}

void ledger_add(struct recovery *recovery, const char *kind, const char *name)
{
    TEXT(key, KEY_BYTES);
    make_key(recovery, kind, name, &key);
    if (!paths_have(&recovery->ledger.done, key.bytes))
        paths_add(&recovery->ledger.done, key.bytes);
}

static struct ledger_vm *find_vm(const struct ledger *ledger, const char *id)
{
    struct ledger_vm *all = ledger->vms.items;
    for (size_t i = 0; i < ledger->vms.count; i++) {
        if (strcmp(all[i].id, id) == 0)
            return &all[i];
    }
    return NULL;
}

uint64_t ledger_find_stamp(const struct recovery *recovery, const char *vm_id)
{
    const struct ledger_vm *vm = find_vm(&recovery->ledger, vm_id);
    return vm != NULL ? vm->stamp : 0;
}

void ledger_add_vm(struct recovery *recovery, const struct lost_vm *vm)
{
    struct ledger_vm *entry = find_vm(&recovery->ledger, vm->id.text)
                                  ?: layout_list_add(&recovery->ledger.vms, &vm_layout);
    text_copy(entry->id, sizeof(entry->id), vm->id.text);
    entry->stamp = vm->data_stamp;
    ledger_add(recovery, "vm", vm->id.text);
}
