// SPDX-License-Identifier: Apache-2.0
// lunvm-vnc parses what viewers send and draws what guests write, so it is trusted with nothing.
#pragma once

// The process becomes the user nobody if it is root, dies with its parent, and can from now on only
// compute and use the descriptors that it has. 0 or a negative errno.
int vnc_sandbox_enter(void);
