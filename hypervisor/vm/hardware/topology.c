// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/hardware/topology.h"

#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/hardware/hardware.h"

static unsigned or_one(unsigned count)
{
    return count > 0 ? count : 1;
}

// The cores take up the vCPUs that the settings leave; if they are set, the sockets do.
static struct topology derive(const struct hardware *hardware, unsigned vcpu_count)
{
    struct topology topology = {or_one(hardware->sockets), or_one(hardware->cores),
                                or_one(hardware->threads)};
    unsigned rest = or_one(vcpu_count / (topology.sockets * topology.cores * topology.threads));
    if (hardware->cores == 0)
        topology.cores = rest;
    else if (hardware->sockets == 0)
        topology.sockets = rest;
    return topology;
}

static unsigned count_vcpus(struct topology topology)
{
    return topology.sockets * topology.cores * topology.threads;
}

static unsigned count_places(const struct hardware *hardware, unsigned vcpu_count)
{
    return hardware->vcpus_max > vcpu_count ? hardware->vcpus_max : vcpu_count;
}

struct topology topology_of(const struct hardware *hardware, unsigned vcpu_count)
{
    unsigned places = count_places(hardware, vcpu_count);
    if (!hardware_has_level(hardware, 2))
        return (struct topology){vcpu_count, 1, 1};
    struct topology topology = derive(hardware, places);
    return count_vcpus(topology) == places ? topology : (struct topology){1, places, 1};
}

bool topology_check(const struct hardware *hardware, unsigned vcpu_count, struct text *why)
{
    static const char *const names[] = {"sockets", "cores", "threads"};
    const unsigned counts[] = {hardware->sockets, hardware->cores, hardware->threads};
    unsigned places = count_places(hardware, vcpu_count);
    if (count_vcpus(derive(hardware, places)) == places)
        return true;
    text_fail(why, CODE_SETTING, "--vcpus%s %u does not fit", places > vcpu_count ? "-max" : "",
              places);
    for (unsigned i = 0; i < 3; i++) {
        if (counts[i] > 0)
            text_add(why, " --%s %u", names[i], counts[i]);
    }
    text_add(why, ": the number of vCPUs must be sockets x cores x threads");
    return false;
}

static unsigned bits_for(unsigned count)
{
    unsigned bits = 0;
    while (1u << bits < count)
        bits++;
    return bits;
}

unsigned topology_core_shift(const struct topology *topology)
{
    return bits_for(topology->threads);
}

unsigned topology_socket_shift(const struct topology *topology)
{
    return bits_for(topology->threads) + bits_for(topology->cores);
}

unsigned topology_apic_id(const struct topology *topology, unsigned vcpu_index)
{
    unsigned core = vcpu_index / topology->threads;
    return core / topology->cores << topology_socket_shift(topology) |
           core % topology->cores << topology_core_shift(topology) | vcpu_index % topology->threads;
}
