// SPDX-License-Identifier: Apache-2.0
// The supervisor's part of a VM's screen. It owns the frame and the socket for inputs
// (hypervisor/link/screen/screen_frame.h), so viewers stay connected when the guest reboots, and it
// listens at two sockets in the VM's run directory:
//
//   vnc      each connection gets a process lunvm-vnc
//   screen   each connection gets the readers' two descriptors, and is kept while they are used
//
// When a connection ends, the keys and buttons are released. All but the start of lunvm-vnc runs on
// the control thread (keeper_shell.h).
#pragma once

#include <stdbool.h>

struct json_object;
struct keeper;

enum { KEEPER_SCREEN_VIEWERS_MAX = 16 };

// Does nothing for a VM without a screen. False after logging the reason; close it anyway.
bool keeper_screen_open(struct keeper *keeper);
void keeper_screen_close(struct keeper *keeper);

// The QMP commands query-vnc and send-key, inside the control thread's loop.
int keeper_screen_query(struct keeper *keeper, struct json_object **result, const char **why);
int keeper_screen_send_key(struct keeper *keeper, struct json_object *arguments, const char **why);
