// SPDX-License-Identifier: Apache-2.0
// Commands to the kernel's ublk driver. They need CAP_SYS_ADMIN and may block, so the worker has
// the helper send them (blockdev_helper.h). Each function returns 0 or -errno unless it says
// otherwise.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct text;
struct ublk_info;

// Every device has one queue.
enum { UBLK_QUEUE_DEPTH = 128, UBLK_REQUEST_BYTES_MAX = 1 << 20 };

struct ublk_disk {
    uint64_t label; // identifies the device, whose number may be reused
    uint64_t size_bytes;
    bool is_read_only;
};

bool ublk_control_is_kernel_recent(void);
// False, with the cause appended to `why`, if this kernel cannot serve block exports or its module
// is not loaded. Works without privileges.
bool ublk_control_is_available(struct text *why);

// Sends one command. `buffer` may be NULL.
int ublk_control_send(unsigned command, uint32_t number, void *buffer, uint16_t buffer_bytes,
                      uint64_t value);

// Adds a device, which has no block device node until UBLK_START.
int ublk_control_add(const struct ublk_disk *disk, struct ublk_info *info);
// -ENODEV also if the device with this number has another label.
int ublk_control_find(uint32_t number, uint64_t label, struct ublk_info *info);
// Waits for the requests that the server has taken, but not for programs that have the device open.
int ublk_control_remove(uint32_t number);
