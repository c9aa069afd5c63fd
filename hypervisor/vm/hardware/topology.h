// SPDX-License-Identifier: Apache-2.0
// How the vCPUs of a VM form sockets, cores and threads. CPUID, the MADT, SMBIOS and the firmware
// all take it from here.
//
// vCPUs are numbered thread by thread, then core by core. An APIC ID has a bit field for each of
// the three, so the IDs have gaps between sockets unless the number of cores is a power of two.
#pragma once

#include <stdbool.h>

struct hardware;
struct text;

struct topology {
    unsigned sockets;
    unsigned cores;   // in each socket
    unsigned threads; // in each core
};

// At hardware level 1 each vCPU is a socket. The product of the result is always `vcpu_count`, or
// the hardware's `vcpus_max` if that is more: settings that topology_check refuses give one socket.
struct topology topology_of(const struct hardware *hardware, unsigned vcpu_count);
// Whether the settings agree with `vcpu_count`. False with one sentence in `why`.
bool topology_check(const struct hardware *hardware, unsigned vcpu_count, struct text *why);

// The low bits of an APIC ID that number the threads of a core, and those of a socket.
unsigned topology_core_shift(const struct topology *topology);
unsigned topology_socket_shift(const struct topology *topology);
// Less than twice the number of vCPUs.
unsigned topology_apic_id(const struct topology *topology, unsigned vcpu_index);
