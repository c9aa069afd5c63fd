// SPDX-License-Identifier: Apache-2.0
// Connects the NICs of an imported VM. A NIC whose network has no counterpart keeps its address
// and its place, with the link down: a guess could put the guest on the wrong network.
#include <string.h>
#include <strings.h>

#include "base/cli/value.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/operations/devices/nic.h"
#include "hypervisor/operations/import/import_plan.h"
#include "hypervisor/vm/catalog/vm_names.h"
#include "hypervisor/vm/hardware/bridge.h"
#include "hypervisor/vm/vm_nics.h"

enum { SETTINGS_BYTES = 512 };

// --- the values of --network ---------------------------------------------------------------------

// What follows "NAME=", or NULL. The name of a network may hold any character.
static const char *skip_name(const char *value, const char *name)
{
    size_t length = strlen(name);
    if (length == 0 || strncasecmp(value, name, length) != 0)
        return NULL;
    value += length + strspn(value + length, " ");
    return *value == '=' ? value + 1 + strspn(value + 1, " ") : NULL;
}

static bool is_for_all(const char *value)
{
    return value[strcspn(value, "=,")] != '=' || skip_name(value, "bridge") != NULL;
}

enum fit { FITS_NOT, FITS_ALL, FITS_NETWORK, FITS_LABEL };

static enum fit fit_of(const char *value, const struct source_nic *nic)
{
    return skip_name(value, nic->label) != NULL     ? FITS_LABEL
           : skip_name(value, nic->network) != NULL ? FITS_NETWORK
           : is_for_all(value)                      ? FITS_ALL
                                                    : FITS_NOT;
}

// Among the values from `first` on, the last of those that fit best; or NULL.
static const char *find_value(const struct paths *values, size_t first,
                              const struct source_nic *nic)
{
    const char *best = NULL;
    for (size_t i = first; i < values->count; i++) {
        if (fit_of(values->each[i], nic) >= (best != NULL ? fit_of(best, nic) : FITS_ALL))
            best = values->each[i];
    }
    return best;
}

// The VM's own line wins over the options of its list, however well those fit.
static const char *take_target(const struct import_plan *plan, const struct source_nic *nic)
{
    const struct import_wish *wish = plan->wish;
    const char *value = find_value(&wish->networks, wish->shared_network_count, nic);
    if (value == NULL)
        value = find_value(&wish->networks, 0, nic);
    if (value == NULL)
        return NULL;
    json_append_text(plan->batch->networks, value);
    enum fit fit = fit_of(value, nic);
    return fit == FITS_ALL ? value
                           : skip_name(value, fit == FITS_LABEL ? nic->label : nic->network);
}

static bool check_value(const struct source_vm *vm, const char *value, struct text *why)
{
    for (const struct source_nic *nic = vm->nics; nic < vm->nics + vm->nic_count; nic++) {
        if (fit_of(value, nic) != FITS_NOT)
            return true;
    }
    text_fail(why, CODE_IMPORT, "--network '%.200s' matches no NIC of the source, which has",
              value);
    for (unsigned i = 0; i < vm->nic_count; i++)
        text_add(why, "%s %s on '%s'", i > 0 ? "," : "", vm->nics[i].label, vm->nics[i].network);
    if (vm->nic_count == 0)
        text_add(why, " none; add one with --net");
    return false;
}

// --- one NIC -------------------------------------------------------------------------------------

static bool is_host_bridge(const char *name)
{
    return *name != '\0' && strpbrk(name, "/,=") == NULL && bridge_exists(name);
}

static enum card_model choose_model(const struct import_plan *plan, const struct source_nic *nic,
                                    bool has_virtio)
{
    if (import_plan_is_on_qemu(plan) && !plan->wish->adds_drivers &&
        import_model_on_qemu(nic) != CARD_E1000)
        return import_model_on_qemu(nic);
    if (plan->wish->is_for_libvirt && !has_virtio && import_model_on_qemu(nic) == CARD_E1000E)
        return CARD_E1000E;
    return has_virtio || strcasestr(nic->model, "virtio") != NULL ? CARD_VIRTIO : CARD_E1000;
}

static void spell_settings(const struct source_nic *nic, const char *target, enum card_model model,
                           struct text *settings)
{
    size_t first = strcspn(target, ",");
    bool is_user = first == strlen(CARD_USER) && strncmp(target, CARD_USER, first) == 0;
    bool is_named = memchr(target, '=', first) != NULL;
    text_add(settings, "%s%s", is_user || is_named ? "" : "bridge=", target);
    if (strcasestr(target, "model=") == NULL && model != CARD_VIRTIO)
        text_add(settings, ",model=%s", card_model_names[model]);
    if (strcasestr(target, "link=") == NULL && nic->is_disconnected)
        text_add(settings, ",link=down");
    if (strcasestr(target, "vlan=") == NULL && nic->vlan != 0 &&
        skip_name(settings->bytes, "bridge") != NULL)
        text_add(settings, ",vlan=%u", nic->vlan);
}

static bool add_nic(struct import_plan *plan, const struct source_nic *nic, bool has_virtio,
                    struct text *why)
{
    struct source_vm *vm = &plan->source->vm;
    const char *target = take_target(plan, nic);
    TEXT(settings, SETTINGS_BYTES);
    if (target == NULL && (nic->is_nat || is_host_bridge(nic->network)))
        target = nic->is_nat ? CARD_USER : nic->network;
    if (target == NULL) {
        target = CARD_USER ",link=down";
        source_omit(
            vm, "the network '%.90s': its NICs are disconnected without --network '%.90s=BRIDGE'",
            nic->network, nic->network[0] != '\0' ? nic->network : nic->label);
    }
    if (strcasecmp(target, "none") == 0) {
        source_omit(vm, "the NIC %s", nic->label);
        return true;
    }
    struct import_nic *planned = &plan->nics[plan->nic_count++];
    planned->source = nic;
    spell_settings(nic, target, choose_model(plan, nic, has_virtio), &settings);
    paths_add(&plan->strings, settings.bytes);
    if (!vm_nic_parse(&planned->card, plan->strings.each[plan->strings.count - 1], why))
        return false;
    const char *model = card_model_names[planned->card.model];
    if (nic->model[0] != '\0' && strncasecmp(nic->model, "virtio", strlen("virtio")) != 0 &&
        strcasecmp(nic->model, model) != 0)
        source_omit(vm, "the NIC model %s: %s takes its place", nic->model, model);
    if (nic->vlan != 0 && planned->card.vlan == 0)
        source_omit(vm, "the VLAN %u of %s", nic->vlan, nic->label);
    if (planned->card.bridge[0] != '\0' && !is_host_bridge(planned->card.bridge))
        text_add(plan->source->notes, "This host has no bridge %s, so the VM cannot start here.\n",
                 planned->card.bridge);
    if (memory_is_zero(planned->card.mac, CARD_MAC_BYTES))
        memcpy(planned->card.mac, nic->mac, CARD_MAC_BYTES);
    if (!memory_is_zero(planned->card.mac, CARD_MAC_BYTES))
        return true;
    source_omit(vm, "the MAC address of %s, which the source does not give: it gets a new one",
                nic->label);
    return nic_choose_mac(planned->card.mac, why);
}

// --- all NICs ------------------------------------------------------------------------------------

static void check_address(struct import_plan *plan, const uint8_t mac[CARD_MAC_BYTES],
                          unsigned first, const char *owner)
{
    for (unsigned i = first; i < plan->nic_count; i++) {
        TEXT(address, 20);
        card_add_mac(&address, mac);
        if (memcmp(plan->nics[i].card.mac, mac, CARD_MAC_BYTES) == 0)
            import_plan_add_problem(plan,
                                    "the MAC address %s is in use by %s; give another with "
                                    "--network NIC=BRIDGE,mac=MAC",
                                    address.bytes, owner);
    }
}

static void check_batch(struct import_plan *plan)
{
    struct paths *earlier = &plan->batch->addresses;
    uint8_t mac[CARD_MAC_BYTES];
    for (size_t i = 0; i < earlier->count && value_parse_mac(earlier->each[i], mac, NULL); i++)
        check_address(plan, mac, 0, "another VM of the vApp");
    for (unsigned i = 0;
         i < plan->nic_count && plan->wish->is_dry_run && !plan->wish->is_for_libvirt; i++) {
        TEXT(address, 20);
        card_add_mac(&address, plan->nics[i].card.mac);
        paths_add(earlier, address.bytes);
    }
}

// Creating the VM checks this under a lock, but only after the disks have been copied.
static void check_addresses(struct import_plan *plan)
{
    struct vm other;
    CLEANUP_PATHS struct paths directories = {.count = 0};
    TEXT(ignored, 1); // the check under the lock decides
    for (unsigned i = 0; i < plan->nic_count; i++)
        check_address(plan, plan->nics[i].card.mac, i + 1, "another NIC of this VM");
    check_batch(plan);
    if (!plan->wish->is_for_libvirt && plan->nic_count > 0)
        vm_names_list(NULL, &directories, &ignored);
    for (size_t i = 0; i < directories.count; i++) {
        if (!vm_load(&other, directories.each[i], &ignored))
            continue;
        for (unsigned k = 0; k < other.machine.card_count; k++)
            check_address(plan, other.machine.cards[k].mac, 0, other.directory);
        vm_unload(&other);
    }
}

// A VM need not have the networks of its list or its vApp.
static bool check_values(const struct import_plan *plan, struct text *why)
{
    const struct import_wish *wish = plan->wish;
    for (size_t i = wish->shared_network_count; i < wish->networks.count; i++) {
        if (wish->also_chosen.nics) {
            text_fail(why, CODE_IMPORT,
                      "--net replaces the NICs of the source, so it cannot be used with --network");
            return false;
        }
        if (plan->batch->count == 1 && !check_value(&plan->source->vm, wish->networks.each[i], why))
            return false;
    }
    return true;
}

bool import_plan_nics(struct import_plan *plan, bool has_virtio, struct text *why)
{
    struct machine_options *machine = &plan->create.machine;
    struct source_vm *vm = &plan->source->vm;
    bool is_replaced = plan->wish->also_chosen.nics;
    if (!check_values(plan, why))
        return false;
    for (unsigned i = 0; i < machine->card_count; i++)
        plan->nics[plan->nic_count++].card = machine->cards[i];
    for (unsigned i = 0; i < vm->nic_count; i++) {
        if (is_replaced)
            source_omit(vm, "the NIC %s: --net replaces it", vm->nics[i].label);
        else if (!add_nic(plan, &vm->nics[i], has_virtio, why))
            return false;
    }
    if (plan->nic_count > MACHINE_CARDS_MAX && !plan->wish->is_for_libvirt)
        import_plan_add_problem(plan,
                                "%u NICs are more than the %d that lunvm supports; use --libvirt, "
                                "or leave some out with --network NIC=none",
                                plan->nic_count, MACHINE_CARDS_MAX);
    machine->card_count = plan->nic_count < MACHINE_CARDS_MAX ? plan->nic_count : MACHINE_CARDS_MAX;
    for (unsigned i = 0; i < machine->card_count; i++)
        machine->cards[i] = plan->nics[i].card;
    check_addresses(plan);
    return true;
}
