// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/moving/hand_over.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/host/clock.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/control_client.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/moving/step.h"
#include "hypervisor/vm/log/vm_log.h"
#include "hypervisor/vm/program.h"

enum { REQUEST_BYTES_BUT_FILE = 640, JSON_BYTES_A_BYTE_MAX = 6 };

static const uint64_t quiet_ns = 10 * UINT64_C(1000000000);

// What the daemons are asked about each disk.
struct question {
    struct hand_over *hand_over;
    const char *verb;
    bool is_of_standby; // a renewal or a succession: repeated often, and not a step of a migration
};

bool hand_over_prepare(const struct disk_exports *exports, uint64_t *generations, struct text *why)
{
    for (unsigned i = 0; i < exports->count; i++) {
        struct json_object *row = disk_exports_find(exports, i);
        bool waits = json_object_get_int(json_object_object_get(row, "waiting_for_space")) > 0;
        generations[i] = json_number(row, "generation");
        json_object_put(row);
        if (generations[i] != 0 && !waits && !exports->is_foreign[i])
            continue;
        text_fail(why,
                  exports->is_foreign[i] ? CODE_NO_VOLUME
                  : waits                ? CODE_VOLUME_FULL
                                         : CODE_EXPORT,
                  "%s: %s", exports->vm->disks[i],
                  exports->is_foreign[i]
                      ? "the disk is not on a lunfs volume; move it to one with `lunvm disk move`"
                  : waits ? "the guest is waiting for space on this disk; free some space first"
                          : "the disk is not currently exported");
        return false;
    }
    return true;
}

void hand_over_init(struct hand_over *hand_over, const struct disk_exports *exports,
                    const uint64_t *generations, uint64_t ticket)
{
    TEXT(ticket_text, 24);
    text_add(&ticket_text, "%" PRIu64, ticket);
    *hand_over = (struct hand_over){.count = exports->count};
    for (unsigned i = 0; i < exports->count; i++) {
        char serial[DISK_SERIAL_BYTES];
        struct disk_export_options options;
        TEXT(generation, 24);
        disk_exports_choose_options(&exports->vm->machine.hardware, i, &options);
        disk_exports_serial(exports, i, serial);
        text_add(&generation, "%" PRIu64, generations[i]);
        hand_over->disks[i] = program_ask((const char *const[]){
            "lunfs", "export", "resolve", exports->vm->disks[i], "--socket", exports->used[i],
            "--generation", generation.bytes, "--ticket", ticket_text.bytes, "--while-locked",
            exports->folder, "--serial", serial, DISK_EXPORT_OPTIONS(options), NULL});
    }
}

void hand_over_deinit(struct hand_over *hand_over)
{
    while (hand_over->count > 0)
        json_object_put(hand_over->disks[--hand_over->count]);
}

static struct json_object *arguments_of(const struct hand_over *hand_over, unsigned index)
{
    return json_object_object_get(hand_over->disks[index], "arguments");
}

// The disks from `first` to there are of one daemon, and fit into one request.
static unsigned find_batch_end(const struct hand_over *hand_over, unsigned first)
{
    const char *daemon = json_text(hand_over->disks[first], "daemon");
    size_t bytes = 0;
    for (unsigned i = first; i < hand_over->count; i++) {
        bytes += REQUEST_BYTES_BUT_FILE +
                 JSON_BYTES_A_BYTE_MAX * strlen(json_text(arguments_of(hand_over, i), "file"));
        if (i > first && (bytes >= CONTROL_REQUEST_BYTES_MAX ||
                          strcmp(json_text(hand_over->disks[i], "daemon"), daemon) != 0))
            return i;
    }
    return hand_over->count;
}

// Those from `end` on are next: the locks of an offer come with the others'.
static struct json_object *make_batch(const struct question *question, unsigned first, unsigned end)
{
    const struct hand_over *hand_over = question->hand_over;
    struct json_object *batch = json_object_new_object(), *requests = json_object_new_array();
    unsigned batch_end = question->is_of_standby ? end : find_batch_end(hand_over, first);
    json_object_object_add(batch, "requests", requests);
    for (unsigned i = first; i < batch_end; i++) {
        struct json_object *request = json_append_object(requests);
        json_add_text(request, "verb", i < end ? question->verb : "export-expect");
        json_object_object_add(request, "arguments", json_object_get(arguments_of(hand_over, i)));
    }
    return batch;
}

static bool should_log(const struct question *question)
{
    uint64_t now_ns = clock_now_ns(CLOCK_MONOTONIC);
    if (!question->is_of_standby)
        return true;
    if (now_ns < question->hand_over->quiet_until_ns)
        return false;
    question->hand_over->quiet_until_ns = now_ns + quiet_ns;
    return true;
}

// `result` NULL: the daemon has not answered, for `why`.
static enum hand_over_outcome judge(const struct question *question, unsigned index,
                                    struct json_object *result, const char *why)
{
    if (result != NULL && !json_object_object_get_ex(result, "error", NULL))
        return json_object_object_get_ex(result, "taken", NULL) ? HAND_OVER_LOST : HAND_OVER_OURS;
    if (should_log(question))
        vm_log("%s: %s", json_text(arguments_of(question->hand_over, index), "file"),
               result != NULL ? json_text(result, "error") : why);
    return HAND_OVER_OPEN;
}

static enum hand_over_outcome ask_daemon(const struct question *question, unsigned first,
                                         unsigned end)
{
    struct json_object *disk = question->hand_over->disks[first];
    if (disk == NULL) // lunfs has said why
        return HAND_OVER_OPEN;
    struct json_object *batch = make_batch(question, first, end), *answer = NULL;
    enum hand_over_outcome outcome = HAND_OVER_OURS;
    TEXT(why, 512);
    control_client_call(json_text(disk, "daemon"), "batch", batch, &answer, &why);
    struct json_object *results = json_object_object_get(answer, "results");
    for (unsigned i = first; i < end; i++) {
        struct json_object *result =
            results != NULL ? json_object_array_get_idx(results, i - first) : NULL;
        outcome = hand_over_combine(outcome, judge(question, i, result, why.bytes));
    }
    json_object_put(answer);
    json_object_put(batch);
    return outcome;
}

static enum hand_over_outcome ask(void *context, unsigned first, unsigned end)
{
    const struct question *question = context;
    enum hand_over_outcome outcome = HAND_OVER_OURS;
    if (first > 0 && !question->is_of_standby)
        move_step_reach(MOVE_has_first_disk);
    for (unsigned next; first < end; first = next) {
        next = find_batch_end(question->hand_over, first);
        outcome = hand_over_combine(outcome, ask_daemon(question, first, next < end ? next : end));
    }
    return outcome;
}

bool hand_over_offer(struct hand_over *hand_over, struct text *why)
{
    struct question question = {.hand_over = hand_over, .verb = "export-offer"};
    bool is_done = ask(&question, 0, hand_over->count) == HAND_OVER_OURS;
    if (!is_done)
        text_fail(why, CODE_EXPORT,
                  "cannot hand the disks over; see the VM's log in /run/lunvm on its host");
    return is_done;
}

enum hand_over_outcome hand_over_take(struct hand_over *hand_over)
{
    struct question question = {.hand_over = hand_over, .verb = "export-create"};
    return hand_over_decide(hand_over->count, ask, &question);
}

enum hand_over_outcome hand_over_renew(struct hand_over *hand_over, bool has_standby)
{
    struct question question = {hand_over, "export-renew", .is_of_standby = true};
    for (unsigned i = 0; i < hand_over->count; i++) {
        if (arguments_of(hand_over, i) != NULL)
            json_add_flag(arguments_of(hand_over, i), "has_standby", has_standby);
    }
    return hand_over_decide(hand_over->count, ask, &question);
}

enum hand_over_outcome hand_over_succeed(struct hand_over *hand_over)
{
    struct question question = {hand_over, "export-succeed", .is_of_standby = true};
    return hand_over_decide(hand_over->count, ask, &question);
}

bool hand_over_can_succeed(const struct hand_over *hand_over, struct text *why)
{
    for (unsigned i = 0; i < hand_over->count; i = find_batch_end(hand_over, i)) {
        if (hand_over->disks[i] == NULL) {
            text_fail(why, CODE_EXPORT,
                      "cannot find disk %u of the VM on a lunfs volume of this host; see the VM's "
                      "log in /run/lunvm",
                      i);
            return false;
        }
    }
    return true;
}

bool hand_over_spans_volumes(const struct hand_over *hand_over)
{
    for (unsigned i = 1; i < hand_over->count; i++) {
        if (strcmp(json_text(hand_over->disks[i], "daemon"),
                   json_text(hand_over->disks[0], "daemon")) != 0)
            return true;
    }
    return false;
}
