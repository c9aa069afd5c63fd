// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/devices/processors.h"

#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/hardware/topology.h"

// x86-64-v2, spelled out: "max" differs between the versions of QEMU.
#define EMULATED_CPU "qemu64,-svm,+ssse3,+sse4.1,+sse4.2,+popcnt,+aes,+pclmulqdq"

static void assemble(void *own, struct driver *driver, struct assembly *assembly)
{
    const struct machine_options *machine = driver->machine;
    const struct topology topology = topology_of(&machine->hardware, machine->vcpu_count);
    (void)own;
    assembly_add_option(assembly, "-smp", "%u,sockets=%u,cores=%u,threads=%u", machine->vcpu_count,
                        topology.sockets, topology.cores, topology.threads);
    if (driver->is_emulated) {
        assembly_add_option(assembly, "-accel", "tcg,tb-size=128");
        assembly_add_option(assembly, "-cpu", EMULATED_CPU);
        return;
    }
    if (machine->hardware.cpu_features.baseline > HARDWARE_CPU_HOST)
        assembly_fail(assembly, CODE_UNSUPPORTED, "the engine qemu needs --cpu host");
    assembly_allow_device(assembly, "/dev/kvm");
    assembly_add_option(assembly, "-accel", "kvm");
    assembly_add_option(assembly, "-cpu", "host");
}

const struct part processors_part = {.assemble = assemble};
