// SPDX-License-Identifier: Apache-2.0
// The one USB controller of a guest on QEMU, for its tablet and for devices of the host.
#pragma once

#include "hypervisor/engine/qemu/control/assembly.h"

#define USB_BUS "usb.0"

enum { USB_PORT_TABLET = 1, USB_PORT_FREE, USB_PORTS = 15 };

// Before the start, and before a device on it. Further calls do nothing.
void usb_controller_add(struct assembly *assembly);
