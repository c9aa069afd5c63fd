// SPDX-License-Identifier: Apache-2.0
// Room for a LUN that leaves with no other in its place (rule 45; docs/internals/volumes.md has the
// timelines): as many free blocks as it has, and the table that makes an indirect LUN of them
// (base/block/lun_table.h). From then on it leaves as for any other one (lun_move.h).
//
//   a file without a name ─► blocks ─► table ─► all durable ─► named ─┬─► exchanged: the table's
//      died here: the file ends, its blocks are free   the file stays └─► forgotten: free
//
// On the core's thread.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct geometry;
struct open_file;
struct text;
struct volume;

struct lun_room {
    struct open_file *file;
    uint64_t lun_id; // that the superblock is to name
};

// For geometry->moving_lun; the volume's tables are those of `geometry`. 0; -ENOSPC, -EBUSY, with a
// sentence in `why`; -ECANCELED once `*must_stop`; other errors, and then nothing is left. Holds no
// lock. Waits.
int lun_room_make(struct lun_room *room, struct volume *volume, const struct geometry *geometry,
                  const bool *must_stop, struct text *why);
// The room ends unless the superblock names it by now (fs/files/room_file.h). Waits.
void lun_room_close(struct lun_room *room, struct volume *volume);
