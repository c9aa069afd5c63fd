// SPDX-License-Identifier: Apache-2.0
// Chooses the host for a VM's standby. Hosts are indexes of the node list, and a set has a bit
// each.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct text;
struct vm;

struct standby_search {
    const struct vm *vm;
    const char *preferred; // is taken if it suits; "": none
    uint64_t excluded;     // these are not even asked, so a dead one costs no time
    // For a command. The preferred host is the only one, and admission control can refuse;
    // otherwise that only decides between hosts.
    bool is_strict;
};

// MODEL_NOWHERE with a sentence in `why`. If another volume keeps the cluster's VMs from being
// read, only HA's rules count, and the host itself checks the rest when the standby arrives.
int standby_host_choose(const struct standby_search *search, struct text *why);

// For a migration, which ends the standby first: false with a sentence in `why` if that host is
// known to refuse the VM. HA's rules are the caller's business.
bool standby_host_check_destination(const struct vm *vm, const char *host, struct text *why);
