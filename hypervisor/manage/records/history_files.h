// SPDX-License-Identifier: Apache-2.0
// Where the graphs are stored: in VOLUME/.lunvm/history, one file for each VM of that volume and
// one for each host. A VM's file is named by the `first` of its ID. So it follows a rename, and
// no snapshot, backup, clone or later VM of the same name has it.
#pragma once

#include <limits.h>
#include <stdbool.h>

#include "fs/protocol/file_identity.h"

enum { HISTORY_BYTES_MAX = 1 << 20 };

#define HISTORY_FOLDER "history"
#define HISTORY_SUFFIX ".v1.rrd" // other series or archives need another version

struct history_place {
    char key[FILE_IDENTITY_TEXT_BYTES]; // of sample_spool.h
    char name[NAME_MAX + 1];            // of the file
    char volume[PATH_MAX];              // empty for a host, whose file may be on any volume
};

void history_place_of_host(struct history_place *place, const char *host);
// Does not touch the volume. False if the directory is on none.
bool history_place_of_key(struct history_place *place, const char *key, const char *directory);
// False also if the directory's identity cannot be read.
bool history_place_of_vm(struct history_place *place, const char *directory);

// The folder of that file. Negative with errno; ENOTCONN if the volume is not usable.
int history_folder_open(const struct history_place *place, bool creates);
// Once the VM is gone.
void history_remove(const struct history_place *place);
// Once the VM is on the volume of `to`. No file at `from` is no failure. False with errno.
bool history_move(const struct history_place *from, const struct history_place *to);
