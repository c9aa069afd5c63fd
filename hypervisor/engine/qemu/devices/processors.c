// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/devices/processors.h"

#include "base/check.h"
#include "base/text.h"
#include "hypervisor/engine/qemu/cpu/guest_cpu.h"
#include "hypervisor/vm/hardware/topology.h"

// The levels are spelled out: "max" differs between the versions of QEMU.
// Without xsaveopt, version 7.2 refuses CR4.OSXSAVE, and Linux hangs.
#define EMULATED_MODEL "qemu64"
#define EMULATED_V2    ",+ssse3,+sse4.1,+sse4.2,+popcnt,+aes,+pclmulqdq"
#define EMULATED_V3    ",+avx,+avx2,+bmi1,+bmi2,+f16c,+fma,+abm,+movbe,+xsave,+xsaveopt"

struct processors {
    struct guest_cpu cpu; // with KVM
    bool is_emulated_v3;
    unsigned count;
};

bool processors_can_receive(struct json_object *facts, struct text *why)
{
    struct guest_cpu cpu;
    struct host_cpu host;
    return guest_cpu_load(&cpu, facts, why) && host_cpu_find(&host, why) &&
           guest_cpu_fits(&cpu, &host, why);
}

// QEMU cannot emulate AVX-512.
static bool wants_v3(const struct hardware *hardware)
{
    unsigned baseline =
        hardware->cpu != HARDWARE_CPU_DEFAULT ? hardware->cpu : hardware->cpu_features.baseline;
    return baseline == HARDWARE_CPU_V3 || baseline == HARDWARE_CPU_V4;
}

static void add_emulated(struct processors *processors, const struct driver *driver,
                         struct assembly *assembly)
{
    const struct hardware *hardware = &driver->machine->hardware;
    processors->is_emulated_v3 =
        driver->facts != NULL ? json_flag(driver->facts, "emulated_v3") : wants_v3(hardware);
    assembly_add_option(assembly, "-accel", "tcg,tb-size=128");
    assembly_add_option(assembly, "-cpu", EMULATED_MODEL ",enforce=on" EMULATED_V2 "%s%s",
                        processors->is_emulated_v3 ? EMULATED_V3 : "",
                        hardware->has_nested ? ",+svm,+npt" : ",-svm");
}

static bool find_cpu(struct guest_cpu *cpu, const struct driver *driver, struct text *why)
{
    struct host_cpu host;
    if (driver->facts != NULL)
        return guest_cpu_load(cpu, driver->facts, why);
    return host_cpu_find(&host, why) &&
           guest_cpu_choose(cpu, &host, &driver->machine->hardware, why);
}

static void add_real(struct processors *processors, const struct driver *driver,
                     struct assembly *assembly)
{
    TEXT(option, GUEST_CPU_OPTION_BYTES);
    if (!find_cpu(&processors->cpu, driver, assembly->why)) {
        assembly->has_failed = true;
        return;
    }
    guest_cpu_format(&processors->cpu, &driver->machine->hardware, &option);
    CHECK(!option.truncated);
    assembly_allow_device(assembly, "/dev/kvm");
    assembly_add_option(assembly, "-accel", "kvm");
    assembly_add_option(assembly, "-cpu", "%s", option.bytes);
}

// With QEMU's own APIC, a vCPU behind a gap in the APIC IDs gets no interrupts from the others. So
// such an emulated guest has one socket.
static struct topology find_topology(const struct driver *driver)
{
    const struct machine_options *machine = driver->machine;
    const struct topology topology = topology_of(&machine->hardware, machine->vcpu_count);
    if (!driver->is_emulated || (topology.cores & (topology.cores - 1)) == 0)
        return topology;
    return (struct topology){1, topology.sockets * topology.cores, topology.threads};
}

// vCPUs are added in their order, so a destination starts with those that the source has added.
static void assemble(void *own, struct driver *driver, struct assembly *assembly)
{
    struct processors *processors = own;
    const struct machine_options *machine = driver->machine;
    const struct topology topology = find_topology(driver);
    processors->count = machine->vcpu_count;
    assembly_add_option(assembly, "-smp", "%u,maxcpus=%u,sockets=%u,cores=%u,threads=%u",
                        machine->vcpu_count, topology.sockets * topology.cores * topology.threads,
                        topology.sockets, topology.cores, topology.threads);
    if (driver->is_emulated)
        add_emulated(processors, driver, assembly);
    else
        add_real(processors, driver, assembly);
}

static bool add_vcpu(const struct processors *processors, struct driver *driver)
{
    const struct topology topology = find_topology(driver);
    unsigned index = processors->count, core = index / topology.threads;
    TEXT(type, 64);
    text_add(&type, "%s-x86_64-cpu",
             driver->is_emulated ? EMULATED_MODEL : guest_cpu_model(&processors->cpu));
    return driver_command(driver, "device_add",
                          MEMBERS(STRING("driver", type.bytes),
                                  NUMBER("socket-id", core / topology.cores),
                                  NUMBER("core-id", core % topology.cores),
                                  NUMBER("thread-id", index % topology.threads)));
}

static bool obey(void *own, struct driver *driver, const struct message *order,
                 const int files[MESSAGE_FILES_MAX])
{
    struct processors *processors = own;
    (void)files;
    if (order->what != ORDER_VCPUS)
        return false;
    while (processors->count < order->number && add_vcpu(processors, driver))
        processors->count++;
    driver_report(driver, REPORT_VCPUS, 0, processors->count);
    return true;
}

static bool tell(void *own, struct driver *driver, struct json_object *facts, struct text *why)
{
    const struct processors *processors = own;
    (void)why;
    if (driver->is_emulated)
        json_add_flag(facts, "emulated_v3", processors->is_emulated_v3);
    else
        guest_cpu_save(&processors->cpu, facts);
    return true;
}

const struct part processors_part = {
    .own_bytes = sizeof(struct processors), .assemble = assemble, .obey = obey, .tell = tell};
