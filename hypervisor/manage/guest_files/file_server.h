// SPDX-License-Identifier: Apache-2.0
// The process that owns the appliance of one backup, and answers one request at a time. A
// connection has one request, in sections of link/section.h:
//
//   "list", "file" or "tar"   with a path of guest_tree.h    ─►
//   "open" or "close"         without one                    ─►
//                                                            ◄─   "data" ...   JSON for "list"
//                                                            ◄─   "end" with a warning, or "error"
#pragma once

enum { FILE_SERVER_FIRST = 3, FILE_SERVER_LISTENER = 4 }; // its descriptors

// For a forked child with a parent-death signal. It answers the first connection. Unless `idle_s`
// is 0, it then outlives its parent, and answers root at the listener until it has been idle so
// long.
_Noreturn void file_server_run(const char *place, const char *backup, unsigned idle_s);
