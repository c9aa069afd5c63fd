// SPDX-License-Identifier: Apache-2.0
// A seed for cloud-init's NoCloud data source: an ISO 9660 image with the label cidata. It is one
// more disk of the VM, so it needs no CD-ROM driver in the guest, and goes wherever the disks go.
//
//   DIRECTORY/cloud-init.json        the settings, from which the seed is made
//             cloud-init.user-data   a copy of --user-data
//             lunvm-seed.raw         the seed
//
// What returns false has put one sentence into `why`.
#pragma once

#include <stdbool.h>

struct json_object;
struct text;
struct user_text;
struct vm;

#define SEED_SETTINGS  "cloud-init.json"
#define SEED_USER_DATA "cloud-init.user-data"

// Members of the settings. Lists are named as their options.
#define SEED_INSTANCE "instance-id"
#define SEED_MAC      "mac" // of the NIC that has the addresses

// The index of the seed among the VM's disks, also after a storage migration; negative if it has
// none, or if that cannot be told.
int seed_find_disk(const struct vm *vm);
// The caller's; an empty object if the VM has none, NULL if they cannot be read.
struct json_object *seed_load_settings(const struct vm *vm, struct text *why);
// Its `bytes` are NULL if the VM has none.
bool seed_load_user_data(const struct vm *vm, struct user_text *data, struct text *why);
bool seed_check_settings(struct json_object *settings, struct text *why);

// Gives the settings a new instance ID, and replaces the three files in `directory`.
bool seed_write(const char *directory, struct json_object *settings, const struct user_text *data,
                struct text *why);
void seed_remove_files(const struct vm *vm);
