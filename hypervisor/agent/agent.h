// SPDX-License-Identifier: Apache-2.0
// The actions of the OCF resource agent ocf:lunfs:vm.
//
// No action relies on Pacemaker for safety: a VM starts only with its lock and its disks, which the
// file system gives to one host at a time. Monitor and stop never wait long for the volume, because
// they must work when it is stalled. Stop ends a healthy VM only if a person has asked for that.
#pragma once

// Takes its parameters from the environment, and returns the OCF exit status.
int agent_run(const char *action);
