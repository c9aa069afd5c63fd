// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/moving/hand_over.h"

#include <errno.h>
#include <inttypes.h>
#include <json-c/json.h>
#include <sys/socket.h>
#include <unistd.h>

#include "fs/base/text.h"
#include "hypervisor/moving/step.h"
#include "hypervisor/vm/program.h"

enum { STATUS_GONE = 3 }; // lunfs(8)

bool hand_over_prepare(const struct disk_exports *exports, uint64_t *generations, struct text *why)
{
    for (unsigned i = 0; i < exports->count; i++) {
        struct json_object *row = disk_exports_find(exports, i);
        bool waits = json_object_get_int(json_object_object_get(row, "waiting_for_space")) > 0;
        generations[i] = json_object_get_uint64(json_object_object_get(row, "generation"));
        json_object_put(row);
        if (generations[i] != 0 && !waits)
            continue;
        text_add(why, "%s: %s", exports->vm->disks[i],
                 waits ? "the guest waits for space there: make some first"
                       : "nobody serves this disk just now");
        return false;
    }
    return true;
}

void hand_over_init(struct hand_over *hand_over, const struct disk_exports *exports,
                    const uint64_t *generations, uint64_t ticket)
{
    TEXT(ticket_text, 24);
    text_add(&ticket_text, "%" PRIu64, ticket);
    hand_over->count = exports->count;
    for (unsigned i = 0; i < exports->count; i++) {
        TEXT(generation, 24);
        int pair[2] = {-1, -1};
        text_add(&generation, "%" PRIu64, generations[i]);
        const char *const arguments[] = {"lunfs",
                                         "export",
                                         ticket != 0 ? "create" : "offer",
                                         exports->vm->disks[i],
                                         "--socket",
                                         exports->used[i],
                                         "--generation",
                                         generation.bytes,
                                         "--ticket",
                                         ticket_text.bytes,
                                         "--on-cue",
                                         NULL};
        bool has_cue = socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) == 0;
        hand_over->children[i] = has_cue ? program_begin(arguments, pair[1]) : -1;
        hand_over->cues[i] = pair[0];
        close(pair[1]);
    }
}

void hand_over_deinit(struct hand_over *hand_over)
{
    for (unsigned i = 0; i < hand_over->count; i++) {
        close(hand_over->cues[i]);
        program_wait(hand_over->children[i]);
    }
    hand_over->count = 0;
}

static int hear_status(struct hand_over *hand_over, unsigned index)
{
    uint8_t said;
    if (TEMP_FAILURE_RETRY(read(hand_over->cues[index], &said, 1)) == 1)
        return said;
    int status = program_wait(hand_over->children[index]);
    hand_over->children[index] = -1;
    return status;
}

// For the disks [first, end) at once: they share commits.
static enum hand_over_outcome ask(void *context, unsigned first, unsigned end)
{
    struct hand_over *hand_over = context;
    enum hand_over_outcome outcome = HAND_OVER_OURS;
    if (first > 0)
        move_step_reach(MOVE_has_first_disk);
    for (unsigned i = first; i < end; i++)
        send(hand_over->cues[i], "?", 1, MSG_NOSIGNAL);
    for (unsigned i = first; i < end; i++) {
        int status = hear_status(hand_over, i);
        if (status != 0)
            outcome =
                hand_over_combine(outcome, status == STATUS_GONE ? HAND_OVER_LOST : HAND_OVER_OPEN);
    }
    return outcome;
}

bool hand_over_offer(struct hand_over *hand_over, struct text *why)
{
    bool is_done = ask(hand_over, 0, hand_over->count) == HAND_OVER_OURS;
    if (!is_done)
        text_add(why, "the file system does not give the disks up: the machine's log says why");
    return is_done;
}

enum hand_over_outcome hand_over_take(struct hand_over *hand_over)
{
    return hand_over_decide(hand_over->count, ask, hand_over);
}
