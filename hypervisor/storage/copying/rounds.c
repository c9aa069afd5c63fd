// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/copying/rounds.h"

#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/trash/trash.h"

enum { LITTLE_BYTES = 4 << 20 };

static bool make_room(void *folder, uint64_t bytes)
{
    uint64_t free_bytes;
    return trash_find_space(folder, bytes, false, &free_bytes) && free_bytes >= bytes;
}

void rounds_init_copier(struct copier *copier, const char *folder, struct stop_request *stop)
{
    *copier = (struct copier){.stop = stop, .make_room = make_room, .context = (void *)folder};
    progress_init(&copier->progress);
}

bool rounds_converge(rounds_round *round, void *context, bool is_forced, uint64_t *bytes,
                     struct text *why)
{
    uint64_t before;
    *bytes = UINT64_MAX;
    do {
        before = *bytes;
        if (!round(context, bytes))
            return false;
    } while (*bytes > LITTLE_BYTES && *bytes < before / 10 * 9);
    if (*bytes <= ROUNDS_BEARABLE_BYTES || is_forced)
        return true;
    text_fail(why, CODE_TOO_BUSY,
              "the guest writes as fast as its disks are copied; use --force to suspend its I/O "
              "for the remaining ");
    text_add_size(why, *bytes);
    return false;
}
