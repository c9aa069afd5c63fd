// SPDX-License-Identifier: Apache-2.0
// Makes a disk of another hypervisor one self-contained file in a VM's directory, with mode 0600.
// docs/reference/import.md has the rules: what decides the format, what is refused, and which other
// files an image may name.
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

#include "vhd/format/partitions.h"

struct text;
struct vhd_file;
struct vhd_posix_opener;

#define DISK_FIRMWARE_UEFI "/usr/share/ovmf/OVMF.fd" // of Debian's package ovmf

struct disk_import {
    const char *directory; // the VM's
    const char *format;    // "raw", "vhdx", "qcow2" and so on; NULL: the name and content decide
    const char *allowed;   // a directory beneath which images may name files; may be NULL
    // The source is a template: a block device is copied, and a file in use is cloned. Otherwise
    // the VM uses a device in place, and a file in use is refused.
    bool is_template;
    bool is_dry_run;       // opens and checks the files, and stores nothing
    bool reads_compressed; // a dry run decompresses all data, as only the copy would otherwise
    bool counts_data;      // a dry run reads all data, for `space_bytes_min`
    bool accepts_stale;    // a disk that has newer snapshots gets a warning and is not refused
    bool wants_raw;        // VHD and VHDX become raw too
    bool ignores_times;    // a VHD's parent is recognized by its UUID alone
    struct text *notes;    // gets a line for each thing that the administrator should know
    struct text *why;
};

struct disk_imported {
    char name[PATH_MAX]; // for vm.json
    bool needs_uefi, has_efi;
    enum vhd_bios_boot bios;
    uint32_t sector_bytes;
    uint64_t bytes;       // the capacity
    unsigned image_count; // in the source's chain
    // After a dry run: what the copy takes, unless it is a clone on the volume `clone_device`.
    uint64_t space_bytes_min, space_bytes_max, clone_device;
};

#define DISK_STALE_ADVICE "give --allow-stale to accept this state"

// False with one sentence in `why`; a partial file may be left in the directory.
bool disk_import(const struct disk_import *import, const char *path, struct disk_imported *disk);
// The same for a regular file that the caller has opened with `opener`, which also opens the files
// that it names. Takes `file` over. The new file is called `stem`, with the ending of its format.
bool disk_import_file(const struct disk_import *import, struct vhd_posix_opener *opener,
                      struct vhd_file *file, const char *stem, struct disk_imported *disk);
