// SPDX-License-Identifier: Apache-2.0
// vCPUs that are added to a running VM:
//
//   set-vcpus ─► vm.json has the number ─► the engine adds them ─► the answer
//
// A life that ends in between is followed by one with what vm.json says.
#pragma once

#include <stdint.h>

struct json_object;
struct keeper;

enum { KEEPER_VCPUS_ANSWER = 700 }; // what `set-vcpus` waits for (control_socket_config)

// The QMP command set-vcpus, {"count": N}.
int keeper_vcpus_set(struct keeper *keeper, struct json_object *arguments, const char **why);
// REPORT_VCPUS has come.
void keeper_vcpus_hear(struct keeper *keeper, uint64_t count);
