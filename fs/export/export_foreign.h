// SPDX-License-Identifier: Apache-2.0
// A disk of any format on other storage, which a machine runs from until it is moved in: a file of
// another file system, or a block device. All goes through the image library and the host's page
// cache, and changes are tracked for whoever copies it meanwhile (base/block/change_map.h).
//
// Every call blocks, and there is one at a time: export_device.h has the thread for that.
#pragma once

#include <stdint.h>

struct export_device_wish;
struct export_foreign;
struct export_request;
struct virtio_block_disk;

// `disk_id` tells it from another one that gets its name. 0; -EBUSY: another program has it;
// -ESTALE: it is not the disk that is resumed; an error of the image or the map. *why may get a
// sentence.
int export_foreign_open(const struct export_device_wish *wish, uint64_t disk_id,
                        struct export_foreign **out, const char **why);
// All is durable, or its error. NULL: nothing.
int export_foreign_close(struct export_foreign *foreign);
// Its size and sectors.
void export_foreign_describe(const struct export_foreign *foreign, struct virtio_block_disk *disk);
// The request's step: its bytes, or a negative error. The next worker finds what is answered.
int64_t export_foreign_run(struct export_foreign *foreign, const struct export_request *request);
