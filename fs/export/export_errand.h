// SPDX-License-Identifier: Apache-2.0
// The data of a request whose buffer is not filled, as the metadata thread sees it. The request's
// I/O thread fills the buffer or writes from the sender's memory, because only it may touch that
// (rule 22).
#pragma once

#include "fs/data/data_source.h"
#include "fs/export/queue/export_queue.h"

struct export_data {
    struct data_source source; // first
    struct export_request *request;
    struct volume *volume;
};

// The source for operation_write_from, which lasts as long as `data`. NULL: the buffer is filled.
struct data_source *export_data_init(struct export_data *data, struct export_request *request,
                                     struct volume *volume);
