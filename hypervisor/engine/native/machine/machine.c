// SPDX-License-Identifier: Apache-2.0
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#include "base/check.h"
#include "base/host/clock.h"
#include "base/text.h"
#include "hypervisor/engine/native/boot/acpi.h"
#include "hypervisor/engine/native/boot/boot.h"
#include "hypervisor/engine/native/cpu/cpu_failure.h"
#include "hypervisor/engine/native/devices/legacy/vmgenid.h"
#include "hypervisor/engine/native/machine/confinement.h"
#include "hypervisor/engine/native/machine/kvm_machine.h"
#include "hypervisor/engine/native/machine/machine_state.h"
#include "hypervisor/engine/native/machine/typed.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/log/vm_log.h"

enum { RUNS = -1, SERIAL_INTERRUPT = 4, SERIAL_PORT = 0x3f8, RTC_PORT = 0x70 };

// --- its end -------------------------------------------------------------------------------------

static void wake(void *context)
{
    const struct machine *machine = context;
    uint64_t one = 1;
    CHECK(write(machine->wake, &one, sizeof(one)) == sizeof(one));
}

// The first reason counts. Any thread.
static void end(struct machine *machine, enum machine_end why)
{
    int runs = RUNS;
    if (!atomic_compare_exchange_strong(&machine->end, &runs, (int)why))
        return;
    vcpus_stop(&machine->vcpus);
    wake(machine);
}

static void on_wish(void *context, enum power_wish wish)
{
    end(context, wish == POWER_OFF ? MACHINE_OFF : MACHINE_RESET);
}

static void on_vcpu_ended(void *context, const struct vcpu *vcpu, enum vcpu_end why)
{
    struct machine *machine = context;
    const struct vcpu *none = NULL;
    if (why == VCPU_FAILED)
        atomic_compare_exchange_strong(&machine->failed_vcpu, &none, vcpu);
    if (why != VCPU_STOPPED)
        end(machine, why == VCPU_RESET ? MACHINE_RESET : MACHINE_FAILED);
}

// --- its devices ---------------------------------------------------------------------------------

static void on_serial_byte(void *context, uint8_t byte)
{
    machine_epochs_print(context, byte);
}

static void on_serial_interrupt(void *context, bool is_high)
{
    struct machine *machine = context;
    if (machine->serial_interrupts == is_high)
        return;
    machine->serial_interrupts = is_high;
    kvm_machine_interrupt(machine->file, SERIAL_INTERRUPT, is_high);
}

static void on_slots_interrupt(void *context)
{
    machine_signal(context, MACHINE_EVENT_SLOTS);
}

static void on_panic(void *context, enum pvpanic_news news)
{
    vm_log("guest kernel panic%s",
           news == PVPANIC_DUMPS ? "; the guest is writing a crash dump" : "");
    machine_report(context, REPORT_PANICKED, 0, news == PVPANIC_DUMPS);
}

static void on_watchdog_wait(void *context, uint64_t ns)
{
    const struct machine *machine = context;
    const uint64_t second_ns = 1000000000;
    const struct itimerspec when = {.it_value = {(time_t)(ns / second_ns), (long)(ns % second_ns)}};
    CHECK(timerfd_settime(machine->watchdog_timer, 0, &when, NULL) == 0);
}

static void on_watchdog_bite(void *context)
{
    vm_log("guest watchdog expired; resetting the VM");
    machine_report(context, REPORT_WATCHDOG, 0, 0);
    end(context, MACHINE_RESET);
}

static int64_t now_ns(void)
{
    return (int64_t)clock_now_ns(CLOCK_REALTIME);
}

// All that the machine has at ports, and where.
static void wire(struct machine *machine)
{
    const struct port_device devices[] = {
        {SERIAL_PORT, SERIAL_PORTS, &machine->serial, serial_read, serial_write},
        {RTC_PORT, RTC_PORTS, &machine->rtc, rtc_read, rtc_write},
        {ACPI_PORT_SLEEP, POWER_PORTS, &machine->power, power_read, power_write},
        {POWER_KEYBOARD_PORT, POWER_KEYBOARD_PORTS, &machine->power, power_keyboard_read,
         power_keyboard_write},
        {PCI_PORT_ADDRESS, PCI_PORTS, &machine->pci, pci_port_read, pci_port_write},
        {ACPI_PORT_SLOTS, PCI_SLOTS_PORTS, &machine->slots, pci_slots_read, pci_slots_write},
        {PVPANIC_PORT, PVPANIC_PORTS, &machine->pvpanic, pvpanic_read, pvpanic_write},
        {ACPI_PORT_GENERATION, ACPI_GENERATION_BYTES, machine->generation, vmgenid_read,
         vmgenid_write},
    };
    memcpy(machine->generation, machine->options->hardware.generation, sizeof(machine->generation));
    machine->serial_wires =
        (struct serial_wires){on_serial_byte, on_serial_interrupt, wake, machine};
    machine->epochs.gate = (struct output_gate){.wake = wake, .context = machine};
    machine->power = (struct power){on_wish, machine};
    machine->pvpanic = (struct pvpanic){on_panic, machine, 0};
    serial_init(&machine->serial, &machine->serial_wires);
    rtc_init(&machine->rtc, now_ns);
    pci_init(&machine->pci);
    machine->pci.interrupt = machine_set_pci_line;
    machine->pci.context = machine;
    pci_slots_init(&machine->slots, &machine->pci,
                   &(struct pci_slots_wires){on_slots_interrupt, wake, machine});
    for (size_t i = 0; i < sizeof(devices) / sizeof(devices[0]); i++)
        port_bus_add(&machine->ports, &devices[i]);
    if (machine_has_firmware(machine))
        firmware_init(&machine->firmware, &machine->ports, &machine->power, &machine->pci);
    watchdog_init(&machine->watchdog, &machine->pci,
                  &(struct watchdog_wires){on_watchdog_wait, on_watchdog_bite, machine});
}

// --- KVM -----------------------------------------------------------------------------------------

static bool fail(const struct machine *machine, int code, const char *what)
{
    text_fail(machine->why, code, "%s: %s", what, strerror(errno));
    return false;
}

static bool make_machine(struct machine *machine)
{
    const struct kvm_machine_options options = {
        .ram = &machine->ram,
        .rom = machine->firmware.bytes,
        .rom_bytes = machine->firmware.length,
        .has_timer = machine_has_firmware(machine),
    };
    machine->file = kvm_machine_make(machine->system, &options);
    bool is_made = machine->file >= 0 &&
                   interrupts_init(&machine->interrupts, machine->file, options.has_timer) == 0 &&
                   (!hardware_has_level(&machine->options->hardware, 2) ||
                    interrupts_add_pins(&machine->interrupts) == 0);
    return is_made || fail(machine, CODE_KVM, "cannot create the KVM virtual machine");
}

static void on_memory_told(void *context, unsigned kind, uint64_t number)
{
    machine_report(context, REPORT_MEMORY, kind, number);
}

static bool add_devices(struct machine *machine)
{
    const struct virtio_place place = {.machine = machine->file,
                                       .pci = &machine->pci,
                                       .interrupts = &machine->interrupts,
                                       .ram = &machine->ram,
                                       .gate = &machine->epochs.gate,
                                       .caches = machine->caches.images,
                                       .is_level_3 =
                                           hardware_has_level(&machine->options->hardware, 3)};
    const struct virtio_balloon_wires balloon = {on_memory_told, machine};
    return virtio_devices_init(&machine->devices, machine->options, &place, &balloon, machine->why);
}

// A loss of entries ends the standby or the migration at its next harvest, but not the guest.
static bool on_dirty_ring_full(void *context, unsigned index)
{
    struct machine *machine = context;
    port_bus_lock(&machine->ports);
    bool has_room =
        dirty_rings_empty(&machine->harvest.rings, &machine->ram, machine->file, index, index + 1);
    port_bus_unlock(&machine->ports);
    return has_room;
}

// Only a checkpoint needs rings, and only if reading the bitmaps would be much of its pause. With
// bitmaps, hot pages can stay writable.
static bool make_vcpus(struct machine *machine, const struct boot_entry *entry)
{
    const uint64_t bitmaps_bytes_max = UINT64_C(4) << 30;
    const struct vcpu one = {.ports = &machine->ports,
                             .pci = &machine->pci,
                             .ended = on_vcpu_ended,
                             .empty_dirty_ring = on_dirty_ring_full,
                             .context = machine};
    struct dirty_rings *rings = &machine->harvest.rings;
    machine->harvest.machine = machine->file;
    machine->harvest.ram = &machine->ram;
    if (machine->options->expects_standby &&
        machine->ram.length - machine->ram.video.length > bitmaps_bytes_max)
        dirty_rings_enable(rings, machine->file);
    if (!vcpus_make(&machine->vcpus, machine->options->vcpu_count, &one, machine->system,
                    machine->file, entry, machine->why))
        return false;
    for (unsigned i = 0; i < machine->vcpus.count && rings->are_in_use; i++) {
        if (!dirty_rings_add(rings, machine->vcpus.each[i].file))
            return fail(machine, CODE_KVM, "cannot map the dirty ring of a vCPU");
    }
    return true;
}

// --- life ----------------------------------------------------------------------------------------

// Into the guest's memory: a kernel and what it is told, or firmware. Of a machine that arrives it
// is all zeroes: pages that are so are not sent.
static bool load(struct machine *machine, struct boot_entry *entry)
{
    const struct machine_options *options = machine->options;
    entry->mode = BOOT_AS_RESET;
    if (!machine_has_firmware(machine))
        return options->arrives != NULL ||
               boot_load(&options->boot, &options->hardware, options->vcpu_count, &machine->ram,
                         entry, machine->why);
    firmware_tell(&machine->firmware, &machine->ram, &options->hardware, options->vcpu_count,
                  &machine->rtc);
    const char *file = options->boot.firmware != NULL ? options->boot.firmware : BOOT_FIRMWARE;
    if (options->boot.uefi_code != NULL)
        file = options->boot.uefi_code;
    bool is_loaded = firmware_load(&machine->firmware, file, &machine->ram, machine->why);
    if (options->arrives != NULL)
        memset(machine->ram.regions[0].bytes, 0, MACHINE_FIRMWARE_RAM_BYTES);
    return is_loaded;
}

static int allocate_memory(struct machine *machine, uint64_t spare_bytes)
{
    const struct machine_options *options = machine->options;
    int kept = options->files[MACHINE_FILE_MEMORY];
    return kept != 0
               ? guest_ram_init_from(&machine->ram, kept, options->memory_bytes, spare_bytes,
                                     options->pages)
               : guest_ram_init(&machine->ram, options->memory_bytes, spare_bytes, options->pages);
}

static bool build(struct machine *machine)
{
    struct boot_entry entry;
    machine->system = kvm_machine_open(machine->why);
    if (machine->system < 0)
        return false;
    uint64_t video_bytes = machine_video_memory(machine->options);
    int result = allocate_memory(machine, machine_spare_memory(machine->options) + video_bytes);
    if (result != 0) {
        errno = -result;
        return fail(machine, CODE_NO_MEMORY,
                    machine->options->pages == GUEST_PAGES_HUGETLB
                        ? "this host has too few huge pages for the VM (increase the "
                          "sysctl vm.nr_hugepages)"
                        : "cannot allocate the VM's memory");
    }
    if (!load(machine, &entry))
        return false;
    guest_ram_set_video(&machine->ram, video_bytes);
    guest_ram_add_spare(&machine->ram); // behind what the kernel was told of
    if (machine->options->arrives != NULL && machine->options->is_lazy)
        guest_ram_await_pages(&machine->ram);
    return make_machine(machine) && add_devices(machine) &&
           machine_parts_create(&machine->parts, machine) && make_vcpus(machine, &entry);
}

static bool start(struct machine *machine)
{
    machine->pci.is_running = true;
    return vcpus_start(&machine->vcpus) ||
           fail(machine, CODE_HOST_RESOURCES, "cannot start a vCPU thread");
}

static bool confine(struct machine *machine)
{
    int result = machine->options->is_unconfined ? 0 : confinement_enter();
    errno = -result;
    return result == 0 || fail(machine, CODE_START,
                               "cannot confine the VM process with namespaces and seccomp (only "
                               "`lunvm run --unconfined` works without them)");
}

static void take_down(struct machine *machine)
{
    vcpus_deinit(&machine->vcpus);
    machine_parts_destroy(&machine->parts);
    virtio_devices_deinit(&machine->devices);
    machine_caches_end(machine);
    machine_epochs_deinit(&machine->epochs);
    missed_pages_end(machine);
    harvest_end(&machine->harvest);
    dirty_rings_deinit(&machine->harvest.rings);
    section_stream_close(&machine->move.mover);
    dirty_pages_unmap(&machine->move.dirty);
    interrupts_deinit(&machine->interrupts);
    if (machine->file >= 0)
        close(machine->file);
    if (machine->system >= 0)
        close(machine->system);
    firmware_deinit(&machine->firmware);
    if (machine->ram.file >= 0)
        guest_ram_deinit(&machine->ram);
    close(machine->wake);
    close(machine->watchdog_timer);
    port_bus_deinit(&machine->ports);
}

// --- the caller's thread -------------------------------------------------------------------------

enum {
    WAKE,
    ORDERS,
    MOVER,
    TYPED,
    WATCHDOG,
    PARTS,
    DEVICES = PARTS + MACHINE_PARTS_MAX,
    FILES = DEVICES + VIRTIO_DEVICES_FILES_MAX
};

// -1 is never.
static int sooner(int one_ms, int other_ms)
{
    return one_ms < 0 || (other_ms >= 0 && other_ms < one_ms) ? other_ms : one_ms;
}

// What is waited for; returns for how long.
static int list_files(struct machine *machine, bool is_listening, struct pollfd files[FILES])
{
    int epoch_ms = machine_epochs_work(machine);
    files[WAKE] = (struct pollfd){machine->wake, POLLIN, 0};
    files[TYPED] = (struct pollfd){is_listening ? STDIN_FILENO : -1, POLLIN, 0};
    files[ORDERS] = (struct pollfd){machine->channel, POLLIN, 0};
    files[MOVER] = (struct pollfd){machine->move.mover.file, POLLIN, 0};
    files[WATCHDOG] = (struct pollfd){machine->watchdog_timer, POLLIN, 0};
    port_bus_lock(&machine->ports);
    machine_parts_list(&machine->parts, &files[PARTS]);
    int patience_ms = virtio_devices_list(&machine->devices, &files[DEVICES]);
    port_bus_unlock(&machine->ports);
    int throttle_ms = machine_move_throttle(machine);
    return throttle_ms >= 0 ? throttle_ms : sooner(patience_ms, epoch_ms);
}

// The guest may have spoken in between: then the timer is news again, and nothing is read. One that
// could not speak gets some more time.
static void serve_watchdog(struct machine *machine, bool could_run)
{
    uint64_t ignored;
    if (read(machine->watchdog_timer, &ignored, sizeof(ignored)) != sizeof(ignored))
        return;
    if (could_run)
        watchdog_expire(&machine->watchdog);
    else
        on_watchdog_wait(machine, UINT64_C(10000000000));
}

static void serve_devices(struct machine *machine, struct typed *typed,
                          const struct pollfd files[FILES])
{
    if (files[TYPED].revents != 0 && typed_read(typed))
        end(machine, MACHINE_LEFT);
    port_bus_lock(&machine->ports);
    typed_give(typed, &machine->serial);
    serve_watchdog(machine, !machine->is_paused && machine->epochs.phase != EPOCHS_STALLED);
    virtio_devices_work(&machine->devices, &files[DEVICES]);
    machine_parts_work(&machine->parts, &files[PARTS]);
    port_bus_unlock(&machine->ports);
    machine_empty_slots(machine);
}

static void serve(struct machine *machine)
{
    struct typed typed = {.count = 0};
    for (int wind_down_ms = -1; machine_runs(machine);) {
        struct pollfd files[FILES];
        uint64_t ignored;
        int patience_ms = sooner(list_files(machine, typed_has_room(&typed), files), wind_down_ms);
        bool is_frozen = machine->move.is_frozen;
        if ((is_frozen ? poll(files, MOVER + 1, -1) : poll(files, FILES, patience_ms)) < 0)
            continue;
        if (files[WAKE].revents != 0)
            CHECK(read(machine->wake, &ignored, sizeof(ignored)) == sizeof(ignored));
        if (is_frozen)
            serve_watchdog(machine, false);
        else
            serve_devices(machine, &typed, files);
        if (files[MOVER].revents != 0)
            machine_move_hear(machine);
        if (files[ORDERS].revents != 0) // at last: which disk `files` are of may change
            machine_follow_order(machine);
        wind_down_ms = machine_move_wind_down(machine);
        if (!machine->move.is_frozen) {
            machine_report_disks(machine);
            machine_report_ports(machine);
        }
    }
}

// The last output of a guest that has powered off or reset is held like any other.
static void await_release(struct machine *machine)
{
    struct pollfd keeper = {machine->channel, POLLIN, 0};
    struct message order = {.what = 0};
    section_stream_refuse(&machine->move.mover, CODE_VM_OFF, "the guest has shut down or reset");
    machine_move_hang_up(machine);
    while (order.what != ORDER_STAY) {
        if (TEMP_FAILURE_RETRY(poll(&keeper, 1, -1)) < 0 || !message_receive(keeper.fd, &order))
            return;
    }
    machine_epochs_end(machine);
}

// A guest need not flush before it powers off or resets.
static void write_caches_out(struct machine *machine)
{
    struct typed typed = {.count = 0};
    if (machine->epochs.gate.is_closed || !machine_caches_have_changes(&machine->caches))
        return;
    vm_log("the guest has ended; waiting until its cached writes are on the disks");
    while (machine_caches_have_changes(&machine->caches)) {
        struct pollfd files[FILES];
        struct message order;
        int patience_ms = list_files(machine, false, files);
        files[WAKE].fd = -1;
        on_watchdog_wait(machine, 0);
        poll(files, FILES, patience_ms);
        serve_devices(machine, &typed, files);
        if (files[ORDERS].revents != 0 && message_receive(machine->channel, &order) &&
            order.what == ORDER_ANSWER)
            machine_report(machine, REPORT_ALIVE, 0, 0);
    }
}

static void run(struct machine *machine)
{
    machine_set_paused(machine, machine->is_paused);
    serve(machine);
    vcpus_join(&machine->vcpus);
    if (machine->epochs.gate.is_closed && atomic_load(&machine->end) != MACHINE_FAILED)
        await_release(machine);
    write_caches_out(machine);
    const struct vcpu *failed = atomic_load(&machine->failed_vcpu);
    if (atomic_load(&machine->end) == MACHINE_FAILED && failed != NULL) {
        text_fail(machine->why, CODE_KVM,
                  "KVM cannot continue running the VM: vCPU %u: ", failed->index);
        cpu_failure_describe(failed->file, failed->run, failed->error, machine->why);
    }
}

enum machine_end machine_run(const struct machine_options *options, int channel, struct text *why)
{
    struct machine machine = {
        .options = options,
        .why = why,
        .channel = channel,
        .system = -1,
        .file = -1,
        .ram = {.file = -1},
        .move = {.mover = {.file = -1}},
        .end = RUNS,
        .wake = eventfd(0, EFD_CLOEXEC),
        .watchdog_timer = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK),
    };
    CHECK(machine.wake >= 0 && machine.watchdog_timer >= 0);
    port_bus_init(&machine.ports);
    vcpus_init(&machine.vcpus, &options->hardware);
    wire(&machine);
    bool is_ready = build(&machine) && confine(&machine);
    if (options->arrives != NULL)
        is_ready = machine_move_arrive(&machine, is_ready);
    if (is_ready && start(&machine))
        run(&machine);
    else
        atomic_store(&machine.end, MACHINE_FAILED);
    take_down(&machine);
    return (enum machine_end)atomic_load(&machine.end);
}
