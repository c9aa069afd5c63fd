// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/plan/networks.h"

#include <fcntl.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/vm_access.h"
#include "hypervisor/vm/vm_labels.h"

#define RECORD "recovery.json"

enum { MAC_TEXT_BYTES = 20 };

static enum plan_side side_of(struct json_object *record)
{
    bool is_recovery = strcmp(json_text(record, "site"), plan_side_names[PLAN_RECOVERY]) == 0;
    return is_recovery ? PLAN_RECOVERY : PLAN_PROTECTED;
}

static bool is_applied(struct json_object *record)
{
    return strcmp(json_text(record, "applied"), "false") != 0;
}

static bool write_record(const struct site *site, const struct vm *vm,
                         const struct plan_network *const *pairs, bool is_done, struct text *why)
{
    CLEANUP_JSON struct json_object *record = json_object_new_object();
    struct json_object *nics = json_object_new_object();
    char path[VM_PATH_BYTES];
    json_add_text(record, "site", plan_side_names[site->side]);
    json_add_flag(record, "applied", is_done);
    json_object_object_add(record, "nics", nics);
    for (unsigned i = 0; pairs != NULL && i < vm->machine.card_count; i++) {
        if (pairs[i] == NULL)
            continue;
        struct json_object *nic = json_object_new_object();
        TEXT(mac, MAC_TEXT_BYTES);
        card_add_mac(&mac, vm->machine.cards[i].mac);
        for (int side = 0; side < PLAN_SIDES; side++)
            json_add_text(nic, plan_side_names[side], pairs[i]->at[side]);
        json_object_object_add(nics, mac.bytes, nic);
    }
    vm_path(vm, RECORD, path);
    return site_write_json(path, record, why);
}

// The record only chooses among the plan's pairs, because the VM's owner can write it.
static const struct plan_network *find_pair(const struct plan *plan, struct json_object *record,
                                            const struct card_options *card)
{
    enum plan_side side = side_of(record);
    TEXT(mac, MAC_TEXT_BYTES);
    TEXT(network, PLAN_NETWORK_BYTES);
    card_add_mac(&mac, card->mac);
    card_add_network(&network, card);
    struct json_object *nic =
        json_object_object_get(json_object_object_get(record, "nics"), mac.bytes);
    const struct plan_network *pair =
        plan_find_network(plan, PLAN_PROTECTED, json_text(nic, "protected"));
    if (pair != NULL &&
        (strcmp(pair->at[side], network.bytes) == 0 ||
         (!is_applied(record) && strcmp(pair->at[plan_other_side(side)], network.bytes) == 0)))
        return pair;
    pair = plan_find_network(plan, side, network.bytes);
    // A NIC that had no pair at the time of the fail-over still has the other site's network.
    return pair != NULL || nic != NULL || record == NULL
               ? pair
               : plan_find_network(plan, plan_other_side(side), network.bytes);
}

bool networks_find(const struct plan *plan, const struct vm *vm, const struct plan_network **pairs,
                   struct text *why)
{
    CLEANUP_JSON struct json_object *record = NULL;
    if (!vm_read_record(vm, RECORD, &record, why))
        return false;
    for (unsigned i = 0; i < vm->machine.card_count; i++)
        pairs[i] = find_pair(plan, record, &vm->machine.cards[i]);
    return true;
}

bool networks_check_mapped(const struct plan *plan, const struct vm *vm, const char *name,
                           struct text *why)
{
    const struct plan_network *pairs[MACHINE_CARDS_MAX];
    if (!networks_find(plan, vm, pairs, why))
        return false;
    for (unsigned i = 0; i < vm->machine.card_count; i++) {
        TEXT(network, PLAN_NETWORK_BYTES);
        card_add_network(&network, &vm->machine.cards[i]);
        if (pairs[i] == NULL && strcmp(network.bytes, CARD_USER) != 0) {
            text_fail(why, CODE_PLAN_INVALID,
                      "%s has a NIC on %s, which is missing from the plan's networks", name,
                      network.bytes);
            return false;
        }
    }
    return true;
}

bool networks_are_at(const struct vm *vm, enum plan_side side, bool *are_at, struct text *why)
{
    CLEANUP_JSON struct json_object *record = NULL;
    if (!vm_read_record(vm, RECORD, &record, why))
        return false;
    *are_at = side_of(record) == side && is_applied(record);
    return true;
}

// A bridge that a user has written into vm.json must not become a granted one.
static bool connect_nic(const struct vm *vm, struct card_options *card,
                        char network[PLAN_NETWORK_BYTES], struct text *why)
{
    TEXT(ignored, 1); // a bridge that fails the check is not granted
    bool is_allowed = vm_access_check_bridge(vm, card, &ignored);
    return plan_connect_nic(card, network, why) &&
           (!is_allowed || vm_access_grant_bridge(vm, card, why));
}

bool networks_apply(const struct site *site, struct vm *vm, struct text *why)
{
    const struct plan_network *pairs[MACHINE_CARDS_MAX] = {NULL};
    char networks[MACHINE_CARDS_MAX][PLAN_NETWORK_BYTES];
    TEXT(warning, PLAN_WHY_BYTES);
    bool are_here;
    if (!networks_are_at(vm, site->side, &are_here, why))
        return false;
    if (are_here)
        return true;
    if (!vm_take_even_template(vm, why)) // its clones need this site's networks
        return false;
    if (!networks_check_mapped(site->plan, vm, vm->name, &warning))
        site_warn(site, "%s; that NIC is left as it is", warning.bytes);
    bool is_done =
        networks_find(site->plan, vm, pairs, why) && write_record(site, vm, pairs, false, why);
    for (unsigned i = 0; is_done && i < vm->machine.card_count; i++) {
        if (pairs[i] == NULL)
            continue;
        text_copy(networks[i], PLAN_NETWORK_BYTES, pairs[i]->at[site->side]);
        is_done = connect_nic(vm, &vm->machine.cards[i], networks[i], why);
    }
    is_done =
        is_done && vm_save(vm, vm->directory, why) && write_record(site, vm, pairs, true, why);
    // The names of tap devices point into `networks`.
    return is_done && vm_reload(vm, why);
}

bool networks_adopt(const struct site *site, const struct vm *vm, struct text *why)
{
    bool are_here;
    return networks_are_at(vm, site->side, &are_here, why) &&
           (are_here || write_record(site, vm, NULL, true, why));
}
