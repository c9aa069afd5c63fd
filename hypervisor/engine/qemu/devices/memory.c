// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/devices/memory.h"

#include <inttypes.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/text.h"
#include "hypervisor/vm/hardware/memory_file.h"
#include "hypervisor/vm/nvram/uefi_files.h"

enum { STATISTICS_INTERVAL_S = 2, PADDING_BYTES = 8192 };

struct memory {
    bool has_statistics; // the guest is asked for them, from the first ORDER_ASK on
};

enum { ALLOCATING_THREADS = 4 };

bool memory_is_padded(const struct driver *driver)
{
    return driver->is_emulated && machine_spare_memory(driver->machine) == 0 &&
           driver->machine->pages != GUEST_PAGES_HUGETLB;
}

static uint64_t first_bytes(const struct driver *driver)
{
    return driver->machine->memory_bytes + (memory_is_padded(driver) ? PADDING_BYTES : 0);
}

// The exports map it, so it is shared. QEMU advises huge pages by itself, but does not align them.
static void add_backend(struct assembly *assembly, const char *id, const char *name, uint64_t bytes,
                        enum guest_pages pages, bool allocates_now)
{
    CLEANUP_CLOSE int file = memory_file_open(name, pages);
    TEXT(path, sizeof(struct name) + 16);
    text_add(&path, "/proc/self/fd/%s", assembly_add_file(assembly, file).text);
    assembly_add(assembly, ASSEMBLY_OBJECT,
                 MEMBERS(STRING("qom-type", "memory-backend-file"), STRING("id", id),
                         STRING("mem-path", path.bytes), NUMBER("size", bytes),
                         NUMBER("align", MEMORY_FILE_HUGE_BYTES), FLAG("share", true),
                         FLAG("merge", false), FLAG("prealloc", allocates_now),
                         NUMBER("prealloc-threads", ALLOCATING_THREADS)));
}

// SMM has the top of the memory below 4 GiB, and OVMF crashes unless that is aligned. From 4 GiB on
// the padding is above it anyway.
static void keep_padding_from_smm(const struct driver *driver, struct assembly *assembly)
{
    const struct machine_options *machine = driver->machine;
    if (memory_is_padded(driver) && uefi_has_smm(&machine->hardware) &&
        machine->memory_bytes <= UINT32_MAX)
        assembly_add_option(assembly, "-machine", "max-ram-below-4g=%" PRIu64,
                            machine->memory_bytes);
}

// A device that is passed through may write to any page, so all of them are pinned.
static bool has_balloon(const struct machine_options *machine)
{
    return machine->hardware.passed_count == 0;
}

// A huge page that is released loses its reservation, and may be gone when the guest needs it.
static bool can_release(const struct machine_options *machine)
{
    return machine->pages != GUEST_PAGES_HUGETLB;
}

// For the reason, see `allocate` in carrier.c, which does it for the other kinds of pages.
static bool must_allocate(const struct driver *driver)
{
    return driver->facts != NULL && !driver->is_restored &&
           driver->machine->pages == GUEST_PAGES_HUGETLB;
}

static void assemble(void *own, struct driver *driver, struct assembly *assembly)
{
    const struct machine_options *machine = driver->machine;
    uint64_t spare = machine_spare_memory(machine);
    (void)own;
    add_backend(assembly, "ram", MEMORY_FILE_NAME, first_bytes(driver), machine->pages,
                must_allocate(driver));
    assembly_add_option(assembly, "-machine", "memory-backend=ram");
    keep_padding_from_smm(driver, assembly);
    assembly_add_option(assembly, "-m", "size=%" PRIu64 "B,maxmem=%" PRIu64 "B",
                        first_bytes(driver), first_bytes(driver) + spare);
    if (has_balloon(machine))
        assembly_add_to_root(assembly, ROOT_SLOT_BALLOON,
                             MEMBERS(STRING("driver", "virtio-balloon-pci"),
                                     STRING("id", "balloon"), FLAG("deflate-on-oom", true),
                                     FLAG("free-page-reporting", can_release(machine))));
    if (spare == 0)
        return;
    add_backend(assembly, "spare-ram", MEMORY_FILE_SPARE_NAME, spare, machine->pages, false);
    assembly_add_to_root(assembly, ROOT_SLOT_MEMORY,
                         MEMBERS(STRING("driver", "virtio-mem-pci"), STRING("id", "spare"),
                                 STRING("memdev", "spare-ram"),
                                 NUMBER("block-size", MACHINE_MEMORY_BYTES_STEP)));
}

static bool set_property(struct driver *driver, const char *id, const char *name, uint64_t value)
{
    return driver_command(
        driver, "qom-set",
        MEMBERS(STRING("path", id), STRING("property", name), NUMBER("value", value)));
}

// QEMU gives 2^64 - 1 for what the guest has not told.
static void report_statistics(struct memory *memory, struct driver *driver)
{
    static const char *const names[VIRTIO_BALLOON_S_NR] = {
        [VIRTIO_BALLOON_S_SWAP_IN] = "stat-swap-in",
        [VIRTIO_BALLOON_S_SWAP_OUT] = "stat-swap-out",
        [VIRTIO_BALLOON_S_MAJFLT] = "stat-major-faults",
        [VIRTIO_BALLOON_S_MINFLT] = "stat-minor-faults",
        [VIRTIO_BALLOON_S_MEMFREE] = "stat-free-memory",
        [VIRTIO_BALLOON_S_MEMTOT] = "stat-total-memory",
        [VIRTIO_BALLOON_S_AVAIL] = "stat-available-memory",
        [VIRTIO_BALLOON_S_CACHES] = "stat-disk-caches",
        [VIRTIO_BALLOON_S_HTLB_PGALLOC] = "stat-htlb-pgalloc",
        [VIRTIO_BALLOON_S_HTLB_PGFAIL] = "stat-htlb-pgfail"};
    TEXT(ignored, 1); // nothing is reported until the next round
    if (!memory->has_statistics)
        memory->has_statistics =
            set_property(driver, "/machine/peripheral/balloon", "guest-stats-polling-interval",
                         STATISTICS_INTERVAL_S);
    CLEANUP_JSON struct json_object *answer = monitor_ask(
        &driver->monitor, "qom-get",
        MEMBERS(STRING("path", "/machine/peripheral/balloon"), STRING("property", "guest-stats")),
        &ignored);
    struct json_object *all = json_object_object_get(answer, "stats");
    for (unsigned i = 0; i < VIRTIO_BALLOON_S_NR && all != NULL; i++) {
        if (names[i] != NULL && json_number(all, names[i]) < INT64_MAX)
            driver_report(driver, REPORT_MEMORY, i, json_number(all, names[i]));
    }
}

static bool obey(void *own, struct driver *driver, const struct message *order,
                 const int files[MESSAGE_FILES_MAX])
{
    const struct machine_options *machine = driver->machine;
    uint64_t steps = (order->number + MACHINE_MEMORY_BYTES_STEP - 1) / MACHINE_MEMORY_BYTES_STEP;
    (void)files;
    if (order->what == ORDER_LEND && has_balloon(machine) && can_release(machine))
        driver_command(driver, "balloon",
                       MEMBERS(NUMBER("value", first_bytes(driver) - order->number)));
    if (order->what == ORDER_GROW && machine_spare_memory(machine) > 0)
        set_property(driver, "/machine/peripheral/spare", "requested-size",
                     steps * MACHINE_MEMORY_BYTES_STEP);
    if (order->what == ORDER_ASK && has_balloon(machine))
        report_statistics(own, driver);
    return order->what == ORDER_LEND || order->what == ORDER_GROW || order->what == ORDER_ASK;
}

static void hear(void *own, struct driver *driver, const char *event, struct json_object *data)
{
    uint64_t all = first_bytes(driver), actual = json_number(data, "actual");
    (void)own;
    if (strcmp(event, "BALLOON_CHANGE") == 0 && actual <= all)
        driver_report(driver, REPORT_MEMORY, VIRTIO_BALLOON_LENT, all - actual);
    if (strcmp(event, "MEMORY_DEVICE_SIZE_CHANGE") == 0)
        driver_report(driver, REPORT_MEMORY, VIRTIO_MEM_PLUGGED, json_number(data, "size"));
}

const struct part memory_part = {
    .own_bytes = sizeof(struct memory), .assemble = assemble, .obey = obey, .hear = hear};
