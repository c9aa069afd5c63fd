// SPDX-License-Identifier: Apache-2.0
// The holder: a child of lunfsd's first process that keeps each block device of a mounted volume
// open with O_EXCL (rule 60). mkfs, pvcreate, wipefs, partitioners and the kernel's file systems
// then refuse the device, its partitions and the disk that it is a partition of. The holder
// outlives workers, which tell it of further LUNs through a socket in /run/lunfs. It also adds the
// boot signatures (fs/format/boot_signature.h) to LUNs that an older mkfs.lunfs formatted.
//
// Nodes in containers on one kernel may share a device. A holder marks its device node with a byte
// lock. Another holder that finds the device busy and marked continues, and takes the device over
// when it becomes free. A volume on regular files has no holder.
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/text.h"
#include "fs/format/format.h"

struct log;

struct lun_holder {
    pid_t process;  // 0: none
    int descriptor; // a pidfd
};

// In lunfsd's first process (the supervisor, or the guard with `norejoin`), with the volume's run
// lock and before any other child. Returns once the first LUN is held: 0, or a negative errno with
// a sentence in `why`. The holder inherits the report pipe, so its reader sees the end of file only
// after the devices are free.
int lun_holder_start(struct lun_holder *holder, const char *device, const struct geometry *geometry,
                     struct log *log, struct text *why);
// Returns when the devices are free. The holder also ends when its parent dies.
void lun_holder_stop(struct lun_holder *holder);

// In the worker, on a thread that may block for some seconds. Both return 0 if there is no holder.

// Holds a further LUN. 0, or a negative errno with a sentence in `why`.
int lun_holder_add(const uint8_t volume_id[16], uint64_t lun_id, const char *path,
                   struct text *why);
// Releases all further LUNs but these. With `may_write` the holder then updates the signatures.
int lun_holder_keep(const uint8_t volume_id[16], const uint64_t *lun_ids, uint32_t count,
                    bool may_write);
