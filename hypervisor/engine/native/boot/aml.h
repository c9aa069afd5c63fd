// SPDX-License-Identifier: Apache-2.0
// Builds ACPI machine language: what the guest's kernel reads to find devices (ACPI 6.4, chapter
// 20). What has a length is begun and ended:
//
//   size_t device = aml_begin_device(aml, "COM1");
//   aml_name_id(aml, "_HID", "PNP0501");
//   aml_end(aml, device);
#pragma once

#include <stddef.h>
#include <stdint.h>

enum { AML_BYTES_MAX = 16384 };

struct aml {
    uint8_t bytes[AML_BYTES_MAX]; // CHECKed
    size_t length;
};

// Names have four characters.
size_t aml_begin_scope(struct aml *aml, const char *name); // from the root
size_t aml_begin_device(struct aml *aml, const char *name);
size_t aml_begin_resources(struct aml *aml);          // its _CRS
size_t aml_begin_possible_resources(struct aml *aml); // its _PRS
void aml_end(struct aml *aml, size_t begun);
void aml_end_resources(struct aml *aml, size_t begun);

void aml_name_number(struct aml *aml, const char *name, uint32_t value);
void aml_name_id(struct aml *aml, const char *name, const char *id); // PNP0501
void aml_name_text(struct aml *aml, const char *name, const char *text);
// A package of two numbers, the halves of an address that is not known yet. Returns where the lower
// one stands in `bytes`.
size_t aml_name_address(struct aml *aml, const char *name);
void aml_name_package(struct aml *aml, const char *name, const uint8_t *numbers, uint8_t count);

// `id` is the processor's in the MADT.
void aml_name_processor(struct aml *aml, const char *name, uint8_t id);

// A package in the form of a _PRT: aml_add_route follows `count` times, then aml_end.
size_t aml_begin_routes(struct aml *aml, const char *name, uint8_t count);
// `pin` counts from 0. It leads to the link device with the path `link`; if that is NULL, to the
// level-triggered `interrupt`.
void aml_add_route(struct aml *aml, unsigned slot, unsigned pin, const char *link,
                   uint32_t interrupt);

// Ports from `port` on, a multiple of four, whose value has the name `name`.
void aml_name_ports(struct aml *aml, const char *name, uint16_t port, uint8_t count);
// One byte in the configuration space of the enclosing PCI device. The first three characters of
// `name` must be unique in that device.
void aml_name_config(struct aml *aml, const char *name, uint8_t offset);
// Methods, whose steps follow. A path goes from the root: "_SB_.PCI0".
size_t aml_begin_method(struct aml *aml, const char *name, uint8_t argument_count);
void aml_read(struct aml *aml, const char *path);    // its value is looked at by the next steps
size_t aml_begin_if(struct aml *aml, uint32_t bits); // if the value has one of them
void aml_write(struct aml *aml, const char *path, uint32_t value);
void aml_write_argument(struct aml *aml, const char *path); // the method's first
void aml_return(struct aml *aml, const char *path);
void aml_return_number(struct aml *aml, uint32_t value);
// The value that was read, to where an aml_name_address points.
void aml_write_memory(struct aml *aml, const char *address_path, uint8_t bytes);
// Tells the kernel that something is with a device; `what` is one of ACPI 6.4, 5.6.6.
void aml_notify(struct aml *aml, const char *path, uint8_t what);

// Inside of resources.
void aml_add_ports(struct aml *aml, uint16_t first, uint8_t count);
void aml_add_interrupt(struct aml *aml, uint8_t line);        // below 16, on its rising edge
void aml_add_shared_interrupt(struct aml *aml, uint8_t line); // below 16, level-triggered
void aml_add_event(struct aml *aml, uint32_t interrupt);      // any, on its rising edge
void aml_add_memory(struct aml *aml, uint32_t first, uint32_t bytes); // the device's own
// What a bus hands on to those behind it: itself alone, and a window of memory.
void aml_add_first_bus(struct aml *aml);
void aml_add_window(struct aml *aml, uint32_t first, uint32_t bytes);
void aml_add_port_window(struct aml *aml, uint16_t first, uint16_t last);
