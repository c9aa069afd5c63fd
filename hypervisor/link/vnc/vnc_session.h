// SPDX-License-Identifier: Apache-2.0
// One viewer's VNC session, through libvncserver. The library is never asked to listen.
#pragma once

#include "hypervisor/link/screen/screen_frame.h"

// Returns when the viewer or the frame's writer is gone; false if the session could not begin.
// `password` may be NULL.
bool vnc_session_run(int connection, const struct screen_frame *frame, int sent_inputs,
                     const char *password);
