// SPDX-License-Identifier: Apache-2.0
// The bytes of an image's file that QEMU locks, so that no two programs change one image at once:
// from 100 on what an opener does, from 200 on what it does not let others do. A writer of ours
// locks all of them for itself alone; a reader shares the byte that forbids writing, and then looks
// whether somebody writes.
#pragma once

enum {
    VHD_LOCK_DOES = 100,
    VHD_LOCK_FORBIDS = 200,
    VHD_LOCK_END = 300,
    VHD_LOCK_WRITE = 1, // the permission to write, in both rows
};
