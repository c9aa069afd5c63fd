// SPDX-License-Identifier: Apache-2.0
// Beside a vm.json of version 1 to 4, two files have what disk_records.h describes:
//
//   disks.json     {"version": 1, "vm": ID, "salt", "disks": [{"id", "file", "member", ...}]}
//   serials.json   {"disk0.raw": "2031.1", "/vm/images/data.vhdx": "8241.3"}
//
// Either may be missing, or lack a disk. A VM keeps them until its disks change, and its snapshots
// get them too, so release 0.4.0 can run it until then. Beside version 5 they mean nothing.
//
// `folder` is a descriptor of a VM's directory or of a snapshot. Results are 0 or -errno.
#pragma once

#include "hypervisor/vm/record/disk_records.h"

#define EARLIER_DISK_LIST "disks.json"
#define EARLIER_SERIALS   "serials.json"

// Sets `*list`, which is the caller's, for disk_records_parse; without `needs_ids` it has only the
// serial numbers. `*failed` names the file that an error is about.
int earlier_layout_read(int folder, bool needs_ids, struct json_object **list, const char **failed);
// Gives the images that lie in the folder an entry, since the salt of their IDs will be lost.
int earlier_layout_list_images(int folder, struct disk_records *records);
// What the two files would say; the caller's.
struct json_object *earlier_layout_encode_list(const struct disk_records *records);
struct json_object *earlier_layout_encode_serials(const struct disk_records *records);
int earlier_layout_store_serials(int folder, const struct disk_records *records);
// After version 5 has been stored. Best effort.
void earlier_layout_remove(int folder);
