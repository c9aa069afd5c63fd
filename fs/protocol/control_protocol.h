// SPDX-License-Identifier: Apache-2.0
// The control protocol of lunfsd: a stream socket in /run/lunfs for root alone, one JSON object a
// line in each direction, one answer a request, in order.
//
//   -> {"verb": "stat", "arguments": {"inode": 8241}}
//   <- {"ok": true, "result": {...}}
//   <- {"ok": false, "error": "no such node", "errno": 2, "code": 0, "unfinished": false}
//
// `code` is a number of errors.def if a check of ours failed, else 0. Unknown members are ignored
// on both sides, so that either may be newer. docs/reference/control-protocol.md lists verbs and
// members.
//
// A second socket speaks the same protocol to the members of CONTROL_GROUP. It takes only read-only
// verbs (fs/control/control_readers.h), and "mount-point", whose result has the member "mount".
#pragma once

enum {
    CONTROL_REQUEST_BYTES_MAX = 16384, // a line with its newline
    CONTROL_ANSWER_BYTES_MAX = 8 << 20,
    CONTROL_DEPTH_MAX = 8,      // of nesting in a request
    CONTROL_PATIENCE_MS = 900,  // the daemon answers within it, if only that it cannot
    CONTROL_CLIENTS_MAX = 1024, // served at once; further ones wait to be accepted
    CONTROL_READERS_MAX = 16,   // of the read-only socket; a further one replaces the oldest
    CONTROL_BATCH_MAX = 64,     // requests: control_batch.h
};

#define CONTROL_SOCKET_SUFFIX  ".sock"
#define CONTROL_READERS_SUFFIX ".readers" // appended to the path of the first socket
#define CONTROL_GROUP          "lunfs"
#define CONTROL_NOT_A_MEMBER   "permission denied: run as root or as a member of group " CONTROL_GROUP

enum { CONTROL_IO_THRESHOLD_MS_MAX = 1000 }; // of io-control-set
enum { CONTROL_EXTENTS_MAX = 20000 };        // rows in one answer to stat
