// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/devices/usb_controller.h"

void usb_controller_add(struct assembly *assembly)
{
    if (assembly->has_usb)
        return;
    assembly->has_usb = true;
    assembly_add_to_root(assembly, ROOT_SLOT_USB,
                         MEMBERS(STRING("driver", "qemu-xhci"), STRING("id", "usb"),
                                 NUMBER("p2", USB_PORTS), NUMBER("p3", USB_PORTS)));
}
