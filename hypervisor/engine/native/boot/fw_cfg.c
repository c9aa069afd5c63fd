// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/boot/fw_cfg.h"

#include <string.h>

#include "base/check.h"
#include "base/text.h"

void fw_cfg_init(struct fw_cfg *config)
{
    static const uint8_t features[4] = {1}; // the two ports, and no transfers by itself
    *config = (struct fw_cfg){.item_count = 0};
    fw_cfg_add(config, FW_CFG_SIGNATURE, "QEMU", 4);
    fw_cfg_add(config, FW_CFG_FEATURES, features, sizeof(features));
    fw_cfg_add(config, FW_CFG_DIRECTORY, &config->directory, sizeof(config->directory));
}

void fw_cfg_add(struct fw_cfg *config, uint16_t number, const void *bytes, uint32_t length)
{
    CHECK(config->item_count < FW_CFG_ITEMS_MAX);
    config->items[config->item_count++] = (struct fw_cfg_item){number, bytes, length};
}

void fw_cfg_add_file(struct fw_cfg *config, const char *name, const void *bytes, uint32_t length)
{
    uint32_t index = be32_get(config->directory.count);
    struct fw_cfg_file *file = &config->directory.files[index];
    uint16_t number = (uint16_t)(FW_CFG_FILES + index);
    CHECK(strlen(name) < sizeof(file->name));
    fw_cfg_add(config, number, bytes, length);
    file->length = be32_make(length);
    file->number = be16_make(number);
    text_copy(file->name, sizeof(file->name), name);
    config->directory.count = be32_make(index + 1);
}

uint8_t fw_cfg_read(void *device, uint16_t port)
{
    struct fw_cfg *config = device;
    uint32_t offset = config->offset;
    if (port == 0)
        return 0; // the number cannot be read
    for (unsigned i = 0; i < config->item_count; i++) {
        const struct fw_cfg_item *item = &config->items[i];
        if (item->number != config->selected || offset >= item->length)
            continue;
        config->offset++;
        return item->bytes != NULL ? item->bytes[offset] : 0;
    }
    return 0;
}

// The number is 16 bits wide, so that its higher byte comes to the second port.
void fw_cfg_write(void *device, uint16_t port, uint8_t value)
{
    struct fw_cfg *config = device;
    unsigned shift = 8u * port;
    config->selected =
        (uint16_t)((config->selected & ~(0xffu << shift)) | (unsigned)value << shift);
    config->offset = 0;
}

void fw_cfg_state(struct fw_cfg *config, struct device_state *state)
{
    device_state_u16(state, &config->selected);
    device_state_u32(state, &config->offset);
}
