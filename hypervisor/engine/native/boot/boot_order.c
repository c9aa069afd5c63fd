// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/boot/boot_order.h"

#include "base/check.h"
#include "base/text.h"
#include "hypervisor/engine/native/boot/fw_cfg.h"
#include "hypervisor/engine/native/devices/pci/pci.h"

static struct text begin_line(struct boot_order *order)
{
    struct text line;
    text_init(&line, order->bytes + order->length, sizeof(order->bytes) - order->length);
    text_add(&line, "%s/pci@i0cf8/", order->length > 0 ? "\n" : "");
    return line;
}

static void end_line(struct boot_order *order, const struct text *line)
{
    CHECK(!line->truncated);
    order->length += (uint32_t)line->length;
}

void boot_order_add_virtio(struct boot_order *order, unsigned slot)
{
    struct text line = begin_line(order);
    text_add(&line, "scsi@%x/disk@0,0", slot);
    end_line(order, &line);
}

void boot_order_add_ahci(struct boot_order *order, unsigned port)
{
    struct text line = begin_line(order);
    text_add(&line, "pci8086,2922@%x,%x/drive@%x/disk@0", (unsigned)PCI_SLOT_OPTIONAL,
             (unsigned)PCI_FUNCTION_AHCI, port);
    end_line(order, &line);
}

// OVMF refuses a file without a terminating 0.
void boot_order_tell(const struct boot_order *order, struct fw_cfg *config)
{
    fw_cfg_add_file(config, "bootorder", order->bytes, order->length + 1);
}
