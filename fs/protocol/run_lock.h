// SPDX-License-Identifier: Apache-2.0
// One lunfsd a volume and node: a locked file in /run/lunfs, named by the volume's UUID
// (`volume_id` here), which also says who has it. The lock ends with the last process of that
// lunfsd.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#define RUN_DIRECTORY       "/run/lunfs"
// Links to the locks alone. RUN_DIRECTORY also has several files for each export.
#define RUN_INDEX_DIRECTORY RUN_DIRECTORY "/volumes"

enum { RUN_PATH_BYTES = 96 };

// Path of a file of the volume below RUN_DIRECTORY: "<32 hex digits><suffix>".
void run_path(const uint8_t volume_id[16], const char *suffix, char path[RUN_PATH_BYTES]);

struct run_lock_holder {
    pid_t pid;
    char directory[4096]; // mount point
};

// Takes the lock and writes who has it. The descriptor (closed on exec), -EBUSY with `holder`
// filled, or -errno. Waits up to `wait_ms` for a holder whose mount is already gone from
// `directory`: it is leaving the cluster.
int run_lock_take(const uint8_t volume_id[16], const char *directory, unsigned wait_ms,
                  struct run_lock_holder *holder);
// Keeps other processes from the work called `name`, until the descriptor is closed or this process
// ends. No child inherits it. The descriptor; -EAGAIN if another has it; -errno.
int run_lock_command(const char *name);
// A volume in the index is found in a time that does not depend on the number of exports. A lunfsd
// before 0.4.0 does not add its own. 0 or -errno.
int run_lock_add_to_index(const uint8_t volume_id[16]);
// The volume whose lunfsd serves `directory`: false if none does.
bool run_lock_find(const char *directory, uint8_t volume_id[16]);
// Who has the lock: false if nobody does.
bool run_lock_read(const uint8_t volume_id[16], struct run_lock_holder *holder);
// The volumes whose lock is held, in order. Returns their number; the caller frees the list.
// It adds them to the index.
size_t run_lock_list(uint8_t (**volume_ids)[16]);
// The same, of the index alone.
size_t run_lock_list_indexed(uint8_t (**volume_ids)[16]);
// Waits until nobody has the lock, at most `wait_ms`: 0 or -ETIMEDOUT.
int run_lock_wait(const uint8_t volume_id[16], unsigned wait_ms);
