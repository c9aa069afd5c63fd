// SPDX-License-Identifier: Apache-2.0
// A VM as the options of `lunvm declare`: a JSON object with `_` for `-` in their names. Each value
// has one spelling, so two declarations can be compared member by member.
#pragma once

#include "hypervisor/vm/vm_labels.h"

struct cloud_init_wish;
struct vm_disk;
struct vm_disks;

// Of a VM's next boot (vm_pending_next). The caller's; NULL with a sentence in `why`.
struct json_object *declaration_read(const struct vm *next, struct text *why);

// Its parts. Each adds members to `to`.
void declaration_add_settings(struct json_object *to, const struct vm *vm);
void declaration_add_labels(struct json_object *to, const struct vm_labels *labels);
// As they would be with `wish`. This includes "user_data", which may be secret.
bool declaration_add_cloud_init(struct json_object *to, const struct vm *vm,
                                const struct cloud_init_wish *wish, struct text *why);

// An item of "disk". A size of 0 is left out.
void declaration_add_disk(struct text *to, const struct vm_disks *disks, const struct vm_disk *disk,
                          uint64_t bytes);
// An item of "net".
void declaration_add_nic(struct text *to, const struct card_options *card);
// Exact, and in the largest unit that allows it: 1536M.
void declaration_add_size(struct text *to, uint64_t bytes);
// 0 if this host cannot tell.
uint64_t declaration_disk_bytes(const struct vm_disk *disk);

enum { DECLARATION_ITEM_BYTES = PATH_MAX + 32 };
