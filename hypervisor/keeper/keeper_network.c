// SPDX-License-Identifier: Apache-2.0
// Moves a NIC of a running VM to another bridge or VLAN. Only the host's side changes.
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/keeper/keeper_devices.h"
#include "hypervisor/keeper/keeper_state.h"
#include "hypervisor/vm/log/vm_log.h"
#include "hypervisor/vm/vm_nics.h"
#include "hypervisor/vm/vm_parts.h"

static bool move(struct vm *vm, const char *name, const char *wish, struct text *why)
{
    struct card_options network;
    char words[VM_NETWORK_BYTES];
    TEXT(problem, 300);
    int index = vm_nic_parse_network(&network, wish, words, why) ? vm_find_card(vm, name, why) : -1;
    if (index < 0)
        return false;
    const struct card_options *card = &vm->machine.cards[index];
    if (card->held.count == 0 || network.tap != NULL) {
        text_fail(why, CODE_VM_RUNNING,
                  "while the VM runs, a NIC can move only from a bridge to a bridge; stop the VM "
                  "first");
        return false;
    }
    if (!card_move(card, &network, why) || !vm_set_network(vm, (unsigned)index, &network, why)) {
        if (!card_move(card, card, &problem))
            vm_log("the NIC %s has not returned to its network: %s", name, problem.bytes);
        return false;
    }
    if (!card->is_link_down)
        card_announce(&card->held, card->mac);
    return true;
}

int keeper_set_network(struct keeper *keeper, struct json_object *arguments, const char **why)
{
    const char *name = json_string(arguments, "name"), *network = json_string(arguments, "network");
    *why = "expected the arguments name (a NIC's MAC address or bridge) and network";
    if (name == NULL || network == NULL)
        return -CODE_REQUEST;
    struct text text = keeper_answer(keeper, why);
    return move(keeper->vm, name, network, &text) ? 0 : -code_or(&text, CODE_CHANGE);
}
