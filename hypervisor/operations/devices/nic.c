// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/devices/nic.h"

#include <sys/random.h>

#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/manage/cluster/auto_network.h"
#include "hypervisor/manage/cluster/host_records.h"
#include "hypervisor/operations/change.h"
#include "hypervisor/vm/vm_nics.h"
#include "hypervisor/vm/vm_parts.h"

// --- a new NIC -----------------------------------------------------------------------------------

bool nic_choose_mac(uint8_t mac[CARD_MAC_BYTES], struct text *why)
{
    if (getrandom(mac, CARD_MAC_BYTES, 0) != CARD_MAC_BYTES)
        return failure(why, CODE_HOST_RESOURCES,
                       "cannot choose a MAC address: the host provides no random numbers");
    mac[0] = (uint8_t)((mac[0] & 0xfc) | 2);
    return true;
}

static bool choose_network(struct card_options *card, const struct remarks *remarks,
                           struct text *why)
{
    TEXT(sentence, PATH_MAX);
    if (!auto_network_is_wanted(card))
        return true;
    if (!auto_network_choose(card, &sentence)) {
        text_fail(why, sentence.code, "%s", sentence.bytes);
        return false;
    }
    remark_note(remarks, "%s", sentence.bytes);
    return true;
}

bool nic_parse_new(struct card_options *card, char *value, const struct remarks *remarks,
                   struct text *why)
{
    return vm_nic_parse(card, value, why) && choose_network(card, remarks, why) &&
           (!memory_is_zero(card->mac, sizeof(card->mac)) || nic_choose_mac(card->mac, why));
}

// Only virtio has several queues and tells its MTU.
static bool is_model_open(const struct card_options *card)
{
    return !card->is_model_given && card->queues <= 1 && card->mtu == 0;
}

void nic_suit_windows(const struct hardware *hardware, struct card_options *card)
{
    if (is_model_open(card))
        card->model = hardware->engine == HARDWARE_ENGINE_QEMU ? CARD_E1000E : CARD_E1000;
}

void nic_suit(const struct machine_options *machine, struct card_options *card)
{
    if (!machine->hardware.has_hyperv || !is_model_open(card))
        return;
    if (machine->card_count > 0)
        card->model = machine->cards[0].model;
    else
        nic_suit_windows(&machine->hardware, card);
}

// --- a NIC that the VM has -----------------------------------------------------------------------

// The supervisor says the same, but only in its log.
void nic_warn_of_bridge(const struct vm *vm, const struct card_options *card,
                        const struct remarks *remarks)
{
    struct vm_runner runner;
    TEXT(ignored, 1); // a host that does not answer has these warnings in its log
    vm_find_runner(vm, &runner);
    if (card->tap != NULL || !runner.is_running)
        return;
    CLEANUP_JSON struct json_object *request = json_object_new_object();
    json_add_text(request, "what", "bridge");
    json_add_text(request, "name", card->bridge);
    json_add_number(request, "vlan", card->vlan);
    CLEANUP_JSON struct json_object *answer = host_records_ask(runner.node, request, &ignored);
    for (unsigned i = 0; i < json_count(answer, "warnings"); i++)
        remark_problem(remarks, "%s: %s", runner.node,
                       json_object_get_string(json_element(answer, "warnings", i)));
}

static bool connect_running(const struct vm *vm, const char *nic,
                            const struct card_options *network, struct text *why)
{
    TEXT(spelled, VM_NETWORK_BYTES);
    card_add_network(&spelled, network);
    struct json_object *arguments = json_object_new_object();
    json_add_text(arguments, "name", nic);
    json_add_text(arguments, "network", spelled.bytes);
    return change_ask(vm, "set-network", arguments, NULL, why);
}

bool nic_connect(struct vm *vm, const char *nic, const char *network, const struct remarks *remarks,
                 struct text *why)
{
    CHANGE_SCOPE(vm);
    struct card_options card;
    char words[VM_NETWORK_BYTES];
    if (!vm_nic_parse_network(&card, network, words, why) || !choose_network(&card, remarks, why))
        return change_refuse(why);
    if (!change_begin(vm, why))
        return false;
    if (change_is_live(vm)) {
        bool is_done = connect_running(vm, nic, &card, why);
        if (is_done)
            nic_warn_of_bridge(vm, &card, remarks);
        return is_done;
    }
    int index = vm_find_card(vm, nic, why);
    if (index < 0 || !vm_set_network(vm, (unsigned)index, &card, why))
        return false;
    change_warn_of_saved_state(vm, remarks);
    return true;
}

bool nic_set_cable(struct vm *vm, const char *nic, bool is_up, struct text *why)
{
    CHANGE_SCOPE(vm);
    if (!change_begin(vm, why))
        return false;
    if (!change_is_live(vm))
        return vm_set_link(vm, nic, is_up, why) >= 0;
    struct json_object *arguments = json_object_new_object();
    json_add_text(arguments, "name", nic);
    json_add_flag(arguments, "up", is_up);
    return change_ask(vm, "set_link", arguments, NULL, why);
}
