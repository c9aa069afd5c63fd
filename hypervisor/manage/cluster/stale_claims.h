// SPDX-License-Identifier: Apache-2.0
// A disk's claim names a host, and counts while that host is in the cluster. So a host that has
// lost power owns the disks of its crashed VMs again when it returns. Only that host can tell that
// no guest is waiting for them, so a start elsewhere asks it to give them up.
#pragma once

struct vm;

// Before a start, with the VM's lock. Waits a few seconds at most; a claim that stays makes the
// start fail.
void stale_claims_ask_last_host(const struct vm *vm);
// Ends this host's claims on those disks of the VM that nothing here uses. Ignores NULL.
void stale_claims_release(const char *directory);
