// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/machine/vcpu.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/text.h"
#include "hypervisor/engine/native/boot/boot.h"
#include "hypervisor/engine/native/cpu/hyperv.h"
#include "hypervisor/engine/native/cpu/model_features.h"
#include "hypervisor/engine/native/devices/pci/pci.h"
#include "hypervisor/engine/native/devices/port_bus.h"
#include "hypervisor/engine/native/machine/vcpus.h"
#include "hypervisor/errors/codes.h"

// --- what it can do ------------------------------------------------------------------------------

// Memory is cached but where the kernel says otherwise; without this it takes all of it for
// uncached.
static int set_memory_type(const struct vcpu *vcpu)
{
    enum { MSR_DEFAULT_TYPE = 0x2ff, ENABLED = 1 << 11, WRITE_BACK = 6 };
    return processor_set_msr(vcpu->file, MSR_DEFAULT_TYPE, ENABLED | WRITE_BACK) ? 0 : -1;
}

// A PC's firmware does this. With the bit clear Linux drops ERMS, and the memmove of Linux 6.1
// then runs past its end on processors with FSRM. A saved state brings its own value.
static int enable_fast_strings(const struct vcpu *vcpu)
{
    enum { MSR_MISC_ENABLE = 0x1a0, FAST_STRINGS = 1 };
    uint64_t value;
    if (!processor_get_msr(vcpu->file, MSR_MISC_ENABLE, &value))
        return 0; // the guest cannot read it either
    return processor_set_msr(vcpu->file, MSR_MISC_ENABLE, value | FAST_STRINGS) ? 0 : -1;
}

// KVM begins with all that the host has, which a baseline may reduce.
static int set_capabilities(const struct vcpu *vcpu)
{
    const struct processor_model *model = &vcpu->all->model;
    struct cpu_features features = cpu_features_of(model);
    if (model->capabilities == vcpu->all->host.capabilities ||
        !cpu_features_have(&features, "arch_capabilities"))
        return 0;
    return processor_set_msr(vcpu->file, MSR_ARCH_CAPABILITIES, model->capabilities) ? 0 : -1;
}

// A PC's firmware does this too, and Windows does not run Hyper-V without it.
static int enable_vmx(const struct vcpu *vcpu)
{
    enum { MSR_FEATURE_CONTROL = 0x3a, LOCKED = 1, VMX_OUTSIDE_SMX = 1 << 2 };
    struct cpu_features features = cpu_features_of(&vcpu->all->model);
    if (!vcpu->all->hardware->has_nested || !cpu_features_have(&features, "vmx"))
        return 0;
    return processor_set_msr(vcpu->file, MSR_FEATURE_CONTROL, LOCKED | VMX_OUTSIDE_SMX) ? 0 : -1;
}

static int set_registers(const struct vcpu *vcpu, const struct boot_entry *entry)
{
    struct kvm_regs registers;
    struct kvm_sregs system;
    if (vcpu->index != 0 || entry->mode == BOOT_AS_RESET)
        return 0; // woken by the first one, or as KVM makes it
    if (ioctl(vcpu->file, KVM_GET_SREGS, &system) != 0)
        return -1;
    boot_set_registers(entry, &registers, &system);
    if (ioctl(vcpu->file, KVM_SET_SREGS, &system) != 0)
        return -1;
    return ioctl(vcpu->file, KVM_SET_REGS, &registers);
}

// --- life ----------------------------------------------------------------------------------------

static int map_run(struct vcpu *vcpu, int system)
{
    int bytes = ioctl(system, KVM_GET_VCPU_MMAP_SIZE, 0);
    if (bytes < 0)
        return -1;
    void *run = mmap(NULL, (size_t)bytes, PROT_READ | PROT_WRITE, MAP_SHARED, vcpu->file, 0);
    if (run == MAP_FAILED)
        return -1;
    vcpu->run = run;
    vcpu->run_bytes = (size_t)bytes;
    return 0;
}

bool vcpu_init(struct vcpu *vcpu, int system, int machine, const struct boot_entry *entry,
               struct text *why)
{
    vcpu->file =
        ioctl(machine, KVM_CREATE_VCPU, topology_apic_id(&vcpu->all->topology, vcpu->index));
    if (vcpu->file >= 0 && map_run(vcpu, system) == 0 && vcpus_give_model(vcpu->all, vcpu) == 0 &&
        set_capabilities(vcpu) == 0 && hyperv_prepare_vcpu(&vcpu->all->model, vcpu->file) == 0 &&
        set_memory_type(vcpu) == 0 && enable_fast_strings(vcpu) == 0 && enable_vmx(vcpu) == 0 &&
        set_registers(vcpu, entry) == 0)
        return true;
    text_fail(why, CODE_KVM, "cannot create vCPU %u: %s", vcpu->index, strerror(errno));
    vcpu_deinit(vcpu);
    return false;
}

void vcpu_deinit(struct vcpu *vcpu)
{
    if (vcpu->run != NULL)
        munmap(vcpu->run, vcpu->run_bytes);
    if (vcpu->file >= 0)
        close(vcpu->file);
    vcpu->run = NULL;
    vcpu->file = -1;
}

// --- running -------------------------------------------------------------------------------------

// False if no device takes the access in one piece.
static bool answer_wide_port(const struct vcpu *vcpu, uint8_t *bytes)
{
    const struct range_bus *bus = &vcpu->ports->wide_ports;
    uint16_t port = vcpu->run->io.port;
    unsigned size = vcpu->run->io.size;
    port_bus_lock(vcpu->ports);
    bool is_answered =
        vcpu->run->io.direction == KVM_EXIT_IO_OUT
            ? range_bus_write(bus, port, bytes, size) || pci_io_write(vcpu->pci, port, bytes, size)
            : range_bus_read(bus, port, bytes, size) || pci_io_read(vcpu->pci, port, bytes, size);
    port_bus_unlock(vcpu->ports);
    return is_answered;
}

// False if the access is no call. EAX is passed both ways: KVM completes an `in` from the data, but
// its instruction emulator drops that result after KVM_SET_REGS.
static bool answer_call(const struct vcpu *vcpu, uint8_t *bytes)
{
    const struct call_port *port = &vcpu->ports->call_port;
    const struct kvm_run *run = vcpu->run;
    struct kvm_regs all;
    if (port->call == NULL || run->io.port != port->port || run->io.direction != KVM_EXIT_IO_IN ||
        run->io.size != 4 || run->io.count != 1 || ioctl(vcpu->file, KVM_GET_REGS, &all) != 0)
        return false;
    uint32_t registers[] = {(uint32_t)all.rax, (uint32_t)all.rbx, (uint32_t)all.rcx,
                            (uint32_t)all.rdx};
    port_bus_lock(vcpu->ports);
    port->call(port->device, registers);
    port_bus_unlock(vcpu->ports);
    memcpy(bytes, &registers[0], sizeof(registers[0]));
    all.rax = registers[0];
    all.rbx = registers[1];
    all.rcx = registers[2];
    all.rdx = registers[3];
    return ioctl(vcpu->file, KVM_SET_REGS, &all) == 0;
}

static void answer_port(const struct vcpu *vcpu)
{
    struct kvm_run *run = vcpu->run;
    uint8_t *bytes = (uint8_t *)run + run->io.data_offset;
    for (uint32_t i = 0; i < run->io.count; i++, bytes += run->io.size) {
        if (answer_call(vcpu, bytes) || answer_wide_port(vcpu, bytes))
            continue;
        if (run->io.direction == KVM_EXIT_IO_OUT)
            port_bus_write(vcpu->ports, run->io.port, bytes, run->io.size);
        else
            port_bus_read(vcpu->ports, run->io.port, bytes, run->io.size);
    }
}

// Where nobody answers, ones are read; but zeros where devices of the PCI bus are. Linux's virtio
// driver has its device reset when that was pulled out, and waits for ever until a register that is
// not there any more says zero.
static void answer_memory(const struct vcpu *vcpu)
{
    struct kvm_run *run = vcpu->run;
    const struct range_bus *bus = &vcpu->ports->memory;
    uint64_t address = run->mmio.phys_addr;
    port_bus_lock(vcpu->ports);
    if (run->mmio.is_write) {
        if (!range_bus_write(bus, address, run->mmio.data, run->mmio.len))
            pci_write(vcpu->pci, address, run->mmio.data, run->mmio.len);
    } else if (!range_bus_read(bus, address, run->mmio.data, run->mmio.len) &&
               !pci_read(vcpu->pci, address, run->mmio.data, run->mmio.len)) {
        memset(run->mmio.data, address < PCI_WINDOW_ADDRESS + PCI_WINDOW_BYTES ? 0 : 0xff,
               sizeof(run->mmio.data));
    }
    port_bus_unlock(vcpu->ports);
}

// False: it will not run any more, and `*end` says why.
static bool answer(const struct vcpu *vcpu, enum vcpu_end *end)
{
    struct kvm_run *run = vcpu->run;
    switch (run->exit_reason) {
    case KVM_EXIT_IO:
        answer_port(vcpu);
        return true;
    case KVM_EXIT_MMIO:
        answer_memory(vcpu);
        return true;
    case KVM_EXIT_DIRTY_RING_FULL:
        *end = VCPU_FAILED;
        return vcpu->empty_dirty_ring(vcpu->context, vcpu->index);
    case KVM_EXIT_HYPERV:
        hyperv_answer(&run->hyperv);
        return true;
    case KVM_EXIT_SYSTEM_EVENT: // Hyper-V's reset and crash MSRs work although they are not offered
        *end = VCPU_RESET;
        return run->system_event.type == KVM_SYSTEM_EVENT_CRASH;
    case KVM_EXIT_SHUTDOWN: // a triple fault: how old kernels reset
        *end = VCPU_RESET;
        return false;
    default:
        *end = VCPU_FAILED;
        return false;
    }
}

// What KVM_RUN was left for is answered first; its next call completes that, and then leaves.
static enum vcpu_end run(struct vcpu *vcpu)
{
    enum vcpu_end end;
    for (;;) {
        if (ioctl(vcpu->file, KVM_RUN, 0) == 0) {
            if (!answer(vcpu, &end))
                return end;
        } else if (errno != EINTR && errno != EAGAIN) {
            vcpu->error = errno;
            return VCPU_FAILED;
        } else if (__atomic_load_n(&vcpu->run->immediate_exit, __ATOMIC_SEQ_CST) &&
                   !vcpus_rest(vcpu->all, vcpu)) {
            return VCPU_STOPPED;
        }
    }
}

static void *run_thread(void *argument)
{
    struct vcpu *vcpu = argument;
    char name[16];
    snprintf(name, sizeof(name), "vcpu %u", vcpu->index);
    pthread_setname_np(pthread_self(), name);
    vcpu->ended(vcpu->context, vcpu, run(vcpu));
    return NULL;
}

static void on_signal(int number)
{
    (void)number; // interrupts KVM_RUN
}

bool vcpu_start(struct vcpu *vcpu)
{
    struct sigaction action = {.sa_handler = on_signal};
    vcpu->run->immediate_exit = vcpu->all->is_paused;
    return sigaction(SIGUSR1, &action, NULL) == 0 &&
           pthread_create(&vcpu->thread, NULL, run_thread, vcpu) == 0;
}

void vcpu_call_out(struct vcpu *vcpu)
{
    __atomic_store_n(&vcpu->run->immediate_exit, 1, __ATOMIC_SEQ_CST);
    pthread_kill(vcpu->thread, SIGUSR1);
}
