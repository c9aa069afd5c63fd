// SPDX-License-Identifier: Apache-2.0
// Disks of other hypervisors.
#pragma once

#include <limits.h>
#include <stdbool.h>

struct text;

// As machine_disk_make, for a file: a VHD, VHDX or raw disk on the machine's volume is used where
// it is, one from elsewhere is copied, and one of a format that only QEMU reads becomes a raw disk.
// The format is what the file's name says: what stands in it a guest may have written.
bool disk_import(const char *directory, const char *wish, char name[PATH_MAX], struct text *why);
// The same, but the machine gets a file of its own in any case: on the volume a clone.
bool disk_import_copy(const char *directory, const char *wish, char name[PATH_MAX],
                      struct text *why);
// Of what disk_import has returned: it was made for UEFI, and does not start by a BIOS.
bool disk_import_wants_uefi(const char *directory, const char *name);
