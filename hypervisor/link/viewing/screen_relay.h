// SPDX-License-Identifier: Apache-2.0
// The far end of a screen link (screen_link.h), in a process of `lunvm listen`:
//
//   "screen", the socket's path ─►  ◄─ "screen", SCREEN_VERSION
//   "input"                     ─►
//   "capture"                   ─►  ◄─ "pages" that the peer does not have yet, "picture"
#pragma once

#include "hypervisor/link/section.h"

// `peer` has just got the section "screen". Returns when either side is gone, with the reason in
// the stream's `why`.
void screen_relay_serve(struct section_stream *peer);
