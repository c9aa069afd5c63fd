// SPDX-License-Identifier: Apache-2.0
// The NICs of a declaration. An item means the NIC with its MAC address. Without one, it means a
// NIC on its network, or else the next that is left. That NIC keeps its address, model and PCI slot
// unless the item gives them.
#include <string.h>

#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/cluster/auto_network.h"
#include "hypervisor/operations/devices/nic.h"
#include "hypervisor/tool/declare/declaration.h"
#include "hypervisor/tool/declare/steps.h"
#include "hypervisor/vm/vm_nics.h"

enum likeness { BY_ADDRESS, BY_PLACE, BY_DEVICE, BY_NETWORK, BY_ORDER, LIKENESSES };
enum { MAC_TEXT_BYTES = 20 };

static bool has_same_network(const struct card_options *one, const struct card_options *other)
{
    return strcmp(one->tap ?: "", other->tap ?: "") == 0 &&
           strcmp(one->bridge, other->bridge) == 0 && one->vlan == other->vlan;
}

static bool has_same_device(const struct card_options *wish, const struct card_options *card)
{
    return (!wish->is_model_given || wish->model == card->model) && wish->mtu == card->mtu &&
           card_queue_pairs(wish) == card_queue_pairs(card) &&
           (wish->slot == 0 || wish->slot == card->slot);
}

static bool is_like(const struct card_options *wish, const struct card_options *card,
                    enum likeness likeness)
{
    if (likeness == BY_ADDRESS || !memory_is_zero(wish->mac, CARD_MAC_BYTES))
        return memcmp(wish->mac, card->mac, CARD_MAC_BYTES) == 0;
    return likeness == BY_ORDER || (has_same_network(wish, card) &&
                                    (likeness == BY_NETWORK || has_same_device(wish, card)));
}

// Returns a bit for each present NIC that an item means.
static unsigned match(const struct machine_options *wanted, const struct machine_options *present,
                      const struct card_options *meant[MACHINE_CARDS_MAX])
{
    unsigned taken = 0;
    for (enum likeness likeness = 0; likeness < LIKENESSES; likeness++) {
        for (unsigned i = 0; i < wanted->card_count; i++) {
            for (unsigned k = 0; k < present->card_count && meant[i] == NULL; k++) {
                if ((taken >> k & 1) != 0 || (likeness == BY_PLACE && k != i) ||
                    !is_like(&wanted->cards[i], &present->cards[k], likeness))
                    continue;
                meant[i] = &present->cards[k];
                taken |= 1U << k;
            }
        }
    }
    return taken;
}

static void add_change(struct steps *steps, enum step_kind kind, const char *mac, const char *value)
{
    struct step *step = steps_add(steps, STEP_ADD, kind);
    paths_add(&step->operands, mac);
    paths_add(&step->operands, value);
}

// One step, so that no failure leaves the VM without the NIC and its address. It comes before the
// settings, which the former NIC may stand in the way of, unless it needs them.
static void add_replacement(struct steps *steps, const struct vm *vm,
                            const struct card_options *wish, const char *item)
{
    TEXT(ignored, 1); // the NIC is checked with the declared settings
    bool fits = vm_nic_check_level(wish, &vm->machine.hardware, &ignored);
    struct step *attach = steps_add(steps, fits ? STEP_REMOVE : STEP_ADD, STEP_REPLACE_NIC);
    step_add_option(attach, "net", item);
    steps->needs_stop = "change the model, MTU, queues or slot of a NIC";
}

// Either NIC may be NULL.
static void plan_one(struct steps *steps, const struct vm *vm, const struct card_options *card,
                     const struct card_options *wish)
{
    bool stays = card != NULL && wish != NULL && has_same_device(wish, card);
    size_t count = steps->count;
    TEXT(mac, MAC_TEXT_BYTES);
    TEXT(network, DECLARATION_ITEM_BYTES);
    TEXT(from, DECLARATION_ITEM_BYTES);
    TEXT(to, DECLARATION_ITEM_BYTES);
    if (card != NULL) {
        card_add_mac(&mac, card->mac);
        declaration_add_nic(&from, card);
    }
    if (wish != NULL) {
        card_add_network(&network, wish);
        declaration_add_nic(&to, wish);
    }
    if (wish == NULL)
        step_add_option(steps_add(steps, STEP_REMOVE, STEP_DETACH), "net", mac.bytes);
    else if (card == NULL)
        step_add_option(steps_add(steps, STEP_ADD, STEP_ATTACH), "net", to.bytes);
    else if (!stays)
        add_replacement(steps, vm, wish, to.bytes);
    if (stays && !has_same_network(wish, card))
        add_change(steps, STEP_NETWORK, mac.bytes, network.bytes);
    if (stays && wish->is_link_down != card->is_link_down)
        add_change(steps, STEP_LINK, mac.bytes, wish->is_link_down ? "down" : "up");
    if (steps->count > count)
        steps_note(steps, "net", card != NULL ? from.bytes : NULL, wish != NULL ? to.bytes : NULL);
}

static bool parse(const struct steps *steps, struct paths *items, struct machine_options *wanted,
                  struct text *why)
{
    steps_list_given(steps, "net", "none", items);
    if (items->count > MACHINE_CARDS_MAX) {
        text_fail(why, CODE_LIMIT, "a VM can have at most %d NICs", MACHINE_CARDS_MAX);
        return false;
    }
    wanted->card_count = (unsigned)items->count;
    memset(wanted->cards, 0, sizeof(wanted->cards));
    for (size_t i = 0; i < items->count; i++) {
        if (!vm_nic_parse(&wanted->cards[i], items->each[i], why))
            return false;
    }
    return true;
}

static void inherit(struct card_options *wish, const struct card_options *card)
{
    memcpy(wish->mac, card->mac, CARD_MAC_BYTES);
    if (auto_network_is_wanted(wish)) { // the VM keeps that choice
        wish->tap = card->tap;
        wish->vlan = card->vlan;
        text_copy(wish->bridge, sizeof(wish->bridge), card->bridge);
    }
    wish->slot = wish->slot ?: card->slot;
    if (!wish->is_model_given && wish->queues <= 1) // only virtio has several
        wish->model = card->model;
}

bool plan_nics(struct steps *steps, const struct vm *vm, struct paths *items,
               struct machine_options *wanted, struct text *why)
{
    const struct card_options *meant[MACHINE_CARDS_MAX] = {NULL};
    if (!cli_has(steps->call, "net"))
        return true;
    if (!parse(steps, items, wanted, why))
        return false;
    unsigned taken = match(wanted, &vm->machine, meant);
    for (unsigned i = 0; i < vm->machine.card_count; i++) {
        if ((taken >> i & 1) == 0)
            plan_one(steps, vm, &vm->machine.cards[i], NULL);
    }
    for (unsigned i = 0; i < wanted->card_count; i++) {
        if (meant[i] != NULL)
            inherit(&wanted->cards[i], meant[i]);
        else
            nic_suit(&vm->machine, &wanted->cards[i]);
        if (wanted->cards[i].slot != 0)
            plan_one(steps, vm, meant[i], &wanted->cards[i]);
    }
    // Last, so that they take no slot that another is to have.
    for (unsigned i = 0; i < wanted->card_count; i++) {
        if (wanted->cards[i].slot == 0)
            plan_one(steps, vm, meant[i], &wanted->cards[i]);
    }
    return true;
}
