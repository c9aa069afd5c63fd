// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/channel/nic_orders.h"

#include <string.h>

#include "base/check.h"

// The `number` of ORDER_NIC_QUEUE.
struct traits {
    uint32_t mtu;
    uint8_t model, queues, is_link_down, unused;
};
_Static_assert(sizeof(struct traits) == sizeof(uint64_t), "fits into an order");

bool nic_order_send(int channel, unsigned slot, const struct card_options *card,
                    const struct card_files *files)
{
    const struct traits traits = {files->mtu, (uint8_t)card->model, (uint8_t)card->queues,
                                  card->is_link_down, 0};
    struct message plug = {ORDER_PLUG, (uint8_t)slot, 0};
    for (unsigned i = 0; i < files->count; i++) {
        struct message queue = {ORDER_NIC_QUEUE, (uint8_t)i, 0};
        const int both[] = {files->taps[i], files->vhosts[i]};
        memcpy(&queue.number, &traits, sizeof(traits));
        if (!message_send_files(channel, &queue, both, both[1] >= 0 ? 2 : 1))
            return false;
    }
    memcpy(&plug.number, card->mac, sizeof(card->mac));
    return message_send(channel, &plug);
}

void nic_order_add_queue(struct nic_order *nic, const struct message *order,
                         const int files[MESSAGE_FILES_MAX])
{
    struct traits traits;
    memcpy(&traits, &order->number, sizeof(traits));
    if (order->index == 0) // an earlier NIC may have arrived only in part
        card_close(&nic->files);
    CHECK(order->index == nic->files.count && order->index < CARD_QUEUES_MAX);
    nic->card = (struct card_options){.model = (enum card_model)traits.model,
                                      .queues = traits.queues,
                                      .is_link_down = traits.is_link_down != 0};
    nic->files.mtu = traits.mtu;
    nic->files.taps[order->index] = files[0];
    nic->files.vhosts[order->index] = files[1];
    nic->files.count++;
}
