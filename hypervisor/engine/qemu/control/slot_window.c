// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/control/slot_window.h"

#include <string.h>

#include "base/json.h"
#include "base/text.h"

// Of the regions that are not prefetchable. Those of virtio that are have a window of their own.
static uint64_t find_need(const char *driver)
{
    static const struct {
        const char *driver;
        uint64_t kib;
    } needs[] = {{"e1000", 128}, {"e1000e", 272}, {"vmxnet3", 16},   {"mptsas1068", 80},
                 {"pvscsi", 32}, {"nvme", 16},    {"lsi53c895a", 12}};
    for (size_t i = 0; i < sizeof(needs) / sizeof(needs[0]); i++) {
        if (strcmp(needs[i].driver, driver) == 0)
            return needs[i].kib << 10;
    }
    return 4 << 10; // virtio
}

static struct json_object *find_bridge(struct json_object *root_bus)
{
    for (unsigned i = 0; i < json_count(root_bus, "devices"); i++) {
        struct json_object *device = json_element(root_bus, "devices", i);
        if (strcmp(json_text(device, "qdev_id"), "slots") == 0)
            return json_object_object_get(device, "pci_bridge");
    }
    return NULL;
}

static uint64_t count_use(struct json_object *device)
{
    uint64_t bytes = 0;
    for (unsigned i = 0; i < json_count(device, "regions"); i++) {
        struct json_object *region = json_element(device, "regions", i);
        if (strcmp(json_text(region, "type"), "memory") == 0 && !json_flag(region, "prefetch"))
            bytes += json_number(region, "size");
    }
    return bytes;
}

// Regions are powers of two, which pack without gaps. QEMU tells the address of a region only while
// a driver uses it, so the gaps that detached devices have left are not seen.
bool slot_window_has_space(struct monitor *monitor, const char *driver)
{
    TEXT(ignored, 1); // adding the device fails for the same reason
    CLEANUP_JSON struct json_object *buses = monitor_ask(monitor, "query-pci", NULL, &ignored);
    struct json_object *bridge = find_bridge(json_at(buses, 0));
    struct json_object *window =
        json_object_object_get(json_object_object_get(bridge, "bus"), "memory_range");
    uint64_t base = json_number(window, "base"), limit = json_number(window, "limit");
    uint64_t bytes = find_need(driver);
    for (unsigned i = 0; i < json_count(bridge, "devices"); i++)
        bytes += count_use(json_element(bridge, "devices", i));
    return base == 0 || limit <= base || bytes <= limit + 1 - base;
}
