// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/net/virtio_net_control.h"

#include <linux/virtio_net.h>
#include <string.h>

#include "base/endian.h"
#include "hypervisor/engine/native/devices/net/vhost_net.h"

static const uint64_t receive_offloads = UINT64_C(1) << VIRTIO_NET_F_GUEST_CSUM |
                                         UINT64_C(1) << VIRTIO_NET_F_GUEST_TSO4 |
                                         UINT64_C(1) << VIRTIO_NET_F_GUEST_TSO6;

void virtio_net_set_status(struct virtio_net *net, uint8_t bits, bool are_set)
{
    uint8_t *status = &net->served.pci.config[offsetof(struct virtio_net_config, status)];
    *status = (uint8_t)(are_set ? *status | bits : *status & ~bits);
}

bool virtio_net_control_apply(const struct virtio_net *net)
{
    card_use_queues(net->files, net->active_pairs);
    return net->files->vhosts[0] < 0 ||
           vhost_net_set_offloads(net->files, net->served.features & ~net->disabled_offloads);
}

void virtio_net_control_reset(struct virtio_net *net)
{
    net->active_pairs = 1;
    net->disabled_offloads = 0;
    memcpy(net->served.pci.config, net->mac, sizeof(net->mac));
    virtio_net_set_status(net, VIRTIO_NET_S_ANNOUNCE, false);
}

// --- commands ------------------------------------------------------------------------------------

static bool set_mac(struct virtio_net *net, const uint8_t *data)
{
    memcpy(net->served.pci.config, data, CARD_MAC_BYTES);
    return true;
}

static bool acknowledge_announcement(struct virtio_net *net, const uint8_t *data)
{
    (void)data;
    virtio_net_set_status(net, VIRTIO_NET_S_ANNOUNCE, false);
    return true;
}

static bool set_pairs(struct virtio_net *net, const uint8_t *data)
{
    le16_t count;
    memcpy(&count, data, sizeof(count));
    if (le16_get(count) == 0 || le16_get(count) > net->pair_count)
        return false;
    net->active_pairs = le16_get(count);
    return virtio_net_control_apply(net);
}

static bool set_offloads(struct virtio_net *net, const uint8_t *data)
{
    le64_t wanted;
    memcpy(&wanted, data, sizeof(wanted));
    if ((le64_get(wanted) & ~(net->served.features & receive_offloads)) != 0)
        return false;
    net->disabled_offloads = receive_offloads & ~le64_get(wanted);
    return virtio_net_control_apply(net);
}

static const struct command {
    uint8_t group, code, feature, data_bytes;
    bool (*run)(struct virtio_net *net, const uint8_t *data);
} commands[] = {
    {VIRTIO_NET_CTRL_MAC, VIRTIO_NET_CTRL_MAC_ADDR_SET, VIRTIO_NET_F_CTRL_MAC_ADDR, CARD_MAC_BYTES,
     set_mac},
    {VIRTIO_NET_CTRL_ANNOUNCE, VIRTIO_NET_CTRL_ANNOUNCE_ACK, VIRTIO_NET_F_GUEST_ANNOUNCE, 0,
     acknowledge_announcement},
    {VIRTIO_NET_CTRL_MQ, VIRTIO_NET_CTRL_MQ_VQ_PAIRS_SET, VIRTIO_NET_F_MQ, sizeof(le16_t),
     set_pairs},
    {VIRTIO_NET_CTRL_GUEST_OFFLOADS, VIRTIO_NET_CTRL_GUEST_OFFLOADS_SET,
     VIRTIO_NET_F_CTRL_GUEST_OFFLOADS, sizeof(le64_t), set_offloads},
};

uint32_t virtio_net_control(struct virtio_net *net, const struct virtio_chain *chain)
{
    enum { DATA_AT = sizeof(struct virtio_net_ctrl_hdr) };
    uint8_t request[DATA_AT + sizeof(le64_t)] = {0}, result = VIRTIO_NET_ERR;
    size_t length = virtio_served_read(chain, request, sizeof(request));
    for (size_t i = 0; i < sizeof(commands) / sizeof(commands[0]); i++) {
        const struct command *command = &commands[i];
        if (request[0] == command->group && request[1] == command->code &&
            length >= (size_t)DATA_AT + command->data_bytes &&
            virtio_net_has(net, command->feature) && command->run(net, request + DATA_AT))
            result = VIRTIO_NET_OK;
    }
    return (uint32_t)virtio_served_write(chain, &result, sizeof(result));
}
