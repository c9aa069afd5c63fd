// SPDX-License-Identifier: Apache-2.0
// Makes a disk of another hypervisor one self-contained file in a VM's directory, with mode 0600.
// docs/admin/images.md has the rules: what decides the format, what is refused, and which other
// files an image may name.
#pragma once

#include <limits.h>
#include <stdbool.h>

struct text;

#define DISK_FIRMWARE_UEFI "/usr/share/ovmf/OVMF.fd" // of Debian's package ovmf

struct disk_import {
    const char *directory; // the VM's
    const char *format;    // "raw", "vhdx", "qcow2" and so on; NULL: the name and content decide
    const char *allowed;   // a directory beneath which images may name files; may be NULL
    // The source is a template: a block device is copied, and a file in use is cloned. Otherwise
    // the VM uses a device in place, and a file in use is refused.
    bool is_template;
    struct text *notes; // gets a line for each thing that the administrator should know
    struct text *why;
};

struct disk_imported {
    char name[PATH_MAX]; // for vm.json
    bool needs_uefi;
};

// False with one sentence in `why`; a partial file may be left in the directory.
bool disk_import(const struct disk_import *import, const char *path, struct disk_imported *disk);
