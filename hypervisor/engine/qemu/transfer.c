// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/transfer.h"

#include <poll.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/text.h"
#include "hypervisor/engine/qemu/devices/memory.h"
#include "hypervisor/engine/qemu/devices/tpm.h"
#include "hypervisor/engine/qemu/devices/uefi.h"
#include "hypervisor/engine/qemu/rounds.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/moving/departure.h"
#include "hypervisor/vm/log/vm_log.h"

enum { LOOK_MS = 100, PAGE_BYTES = 4096 };
enum { TPM_PATIENCE_S = 15 }; // less than the destination's for a silent link
enum { VARIABLES_REST_MS = 10000 };

struct run {
    struct transfer *transfer;
    struct monitor *monitor;
    struct section_stream peer;
    struct text *why;
    struct departure_wish wish;
    struct rounds rounds;
    uint64_t variables_version; // when the copy began
    uint64_t tpm_deadline_s;    // 0: the TPM has not been busy
    bool is_in_last_round, is_forced;
};

static bool has_status(struct json_object *answer, const char *status)
{
    return strcmp(json_text(answer, "status"), status) == 0;
}

// False: the other end has hung up.
static bool await_news(const struct transfer *transfer, int peer)
{
    struct pollfd files[] = {{peer, POLLRDHUP, 0}, {transfer->news, POLLIN, 0}};
    eventfd_t ignored;
    poll(files, 2, LOOK_MS);
    eventfd_read(transfer->news, &ignored);
    return files[0].revents == 0;
}

static struct json_object *capability(const char *name, bool state)
{
    return MEMBERS(STRING("capability", name), FLAG("state", state));
}

// Only QEMU keeps the socket, so its peer sees the end of the stream.
static bool begin_migration(struct run *run, const char *command, struct json_object *parameters)
{
    bool leaves = run->transfer->way == TRANSFER_LEAVES;
    bool has_tpm = run->transfer->parts->driver->machine->hardware.has_tpm;
    struct json_object *capabilities = json_object_new_array();
    json_object_array_add(capabilities, capability("events", true));
    json_object_array_add(capabilities, capability("auto-converge", leaves));
    json_object_array_add(capabilities, capability("pause-before-switchover", leaves && has_tpm));
    CLEANUP_JSON struct json_object *all = MEMBERS(OBJECT("capabilities", capabilities));
    bool is_ready =
        monitor_do(run->monitor, "migrate-set-parameters", parameters, run->why) &&
        monitor_do(run->monitor, "migrate-set-capabilities", json_object_get(all), run->why) &&
        monitor_give_file(run->monitor, "stream", run->transfer->stream, run->why);
    close(run->transfer->stream);
    run->transfer->stream = -1;
    return is_ready &&
           monitor_do(run->monitor, command, MEMBERS(STRING("uri", "fd:stream")), run->why);
}

// `look` gets each answer of query-migrate, unless it is NULL.
static bool await_migration(struct run *run,
                            bool (*look)(struct run *run, struct json_object *state))
{
    while (await_news(run->transfer, run->peer.file)) {
        CLEANUP_JSON struct json_object *state =
            monitor_ask(run->monitor, "query-migrate", NULL, run->why);
        if (state == NULL || (look != NULL && !look(run, state)))
            return false;
        if (has_status(state, "completed"))
            return true;
        if (has_status(state, "failed") || has_status(state, "cancelled")) {
            text_fail(run->why, CODE_MOVE, "QEMU's migration has failed: %.300s",
                      json_text_or(state, "error-desc", "see the VM's log"));
            return false;
        }
    }
    return false;
}

// --- leaving -------------------------------------------------------------------------------------

static bool put_facts(struct run *run)
{
    const struct transfer *transfer = run->transfer;
    CLEANUP_JSON struct json_object *facts =
        MEMBERS(FLAG("paused", transfer->is_paused),
                FLAG("emulated", transfer->parts->driver->is_emulated));
    if (!parts_tell(transfer->parts, facts, run->why))
        return false;
    const char *text = json_object_to_json_string_ext(facts, JSON_C_TO_STRING_PLAIN);
    return section_put(&run->peer, "facts", text, strlen(text));
}

static bool get_wish(struct run *run)
{
    if (!section_expect(&run->peer, "wish") || run->peer.length != sizeof(run->wish))
        return false;
    memcpy(&run->wish, run->peer.bytes, sizeof(run->wish));
    return true;
}

static bool may_wait_for_tpm(struct run *run)
{
    uint64_t now_s = clock_now_s(CLOCK_MONOTONIC);
    if (run->tpm_deadline_s == 0) {
        vm_log("the frozen guest waits for the TPM to finish a command");
        run->tpm_deadline_s = now_s + TPM_PATIENCE_S;
    }
    if (now_s < run->tpm_deadline_s)
        return true;
    text_fail(run->why, CODE_NVRAM, "swtpm has not answered a command of the guest for %d s",
              TPM_PATIENCE_S);
    return false;
}

// The guest is frozen, so its TPM gets no further command. QEMU may still show the same status for
// a moment after it was told to continue.
static bool begin_last_round(struct run *run)
{
    if (run->is_in_last_round)
        return true;
    if (tpm_is_busy(run->transfer->parts->driver))
        return may_wait_for_tpm(run);
    run->is_in_last_round = true;
    return monitor_do(run->monitor, "migrate-continue", MEMBERS(STRING("state", "pre-switchover")),
                      run->why);
}

static bool has_same_variables(const struct run *run)
{
    if (uefi_variables_version(run->transfer->parts->driver) == run->variables_version)
        return true;
    text_fail(run->why, CODE_BUSY,
              "the guest has changed its UEFI variables meanwhile; try again, or pause it first");
    return false;
}

// The limit of the bandwidth is only for a guest that runs.
static bool follow_rounds(struct run *run, struct json_object *state)
{
    if (!rounds_look(&run->rounds, state, clock_now_ns(CLOCK_MONOTONIC)))
        return true;
    if (run->rounds.judge.is_stuck && run->wish.if_busy != DEPARTURE_FORCE) {
        departure_fail_busy(&run->rounds.judge, run->why);
        return false;
    }
    run->is_forced = run->rounds.judge.is_stuck;
    return (!run->is_forced || monitor_do(run->monitor, "stop", NULL, run->why)) &&
           monitor_do(run->monitor, "migrate-set-parameters",
                      rounds_parameters(&run->rounds, run->is_forced ? 0 : run->wish.bytes_per_s),
                      run->why);
}

// It also gets the last state, in which the guest is frozen.
static bool look_at_copy(struct run *run, struct json_object *state)
{
    struct json_object *ram = json_object_object_get(state, "ram");
    double megabits_per_s = json_object_get_double(json_object_object_get(ram, "mbps"));
    const struct transfer_progress progress = {
        .copied_bytes = json_number(ram, "transferred"),
        .left_bytes = json_number(ram, "remaining"),
        .bytes_per_s =
            megabits_per_s > 0 && megabits_per_s < 1e9 ? (uint64_t)(megabits_per_s * 1e6 / 8) : 0,
        .dirty_bytes_per_s = json_number(ram, "dirty-pages-rate") * PAGE_BYTES,
        .round_count = json_number(ram, "dirty-sync-count"),
        .throttle_percent = MAX(rounds_throttle_percent(state), run->rounds.throttle_percent)};
    if (!section_put(&run->peer, "progress", &progress, sizeof(progress)) ||
        !has_same_variables(run))
        return false;
    if (has_status(state, "pre-switchover"))
        return begin_last_round(run);
    return !has_status(state, "active") || run->is_forced || follow_rounds(run, state);
}

// QEMU sends a guest only once unless it has run since. So a paused one, whose last move ended
// here, runs for a moment.
static bool make_movable(struct run *run)
{
    CLEANUP_JSON struct json_object *state =
        monitor_ask(run->monitor, "query-status", NULL, run->why);
    return state != NULL && (!has_status(state, "postmigrate") ||
                             (monitor_do(run->monitor, "cont", NULL, run->why) &&
                              monitor_do(run->monitor, "stop", NULL, run->why)));
}

// See memory_is_padded.
static bool misses_writes(struct run *run)
{
    const struct driver *driver = run->transfer->parts->driver;
    if (!driver->is_emulated || memory_is_padded(driver))
        return false;
    TEXT(ignored, 1); // an unknown version counts as old, which is safe
    CLEANUP_JSON struct json_object *version =
        monitor_ask(run->monitor, "query-version", NULL, &ignored);
    return json_number(json_object_object_get(version, "qemu"), "major") < 9;
}

// Changes come in bursts, and the next one would cancel the move. This also covers a second try.
static bool must_outrun_variables(const struct run *run)
{
    uint64_t changed_ms = run->transfer->parts->driver->variables_changed_ms;
    return run->wish.if_busy == DEPARTURE_FORCE && changed_ms != 0 &&
           clock_now_ms(CLOCK_MONOTONIC) - changed_ms < VARIABLES_REST_MS;
}

static bool has_all_devices(const struct run *run)
{
    if (run->transfer->parts->driver->removed == 0)
        return true;
    text_fail(run->why, CODE_BUSY, "the guest has ejected a device meanwhile; try again");
    return false;
}

static bool send_guest(struct run *run)
{
    const struct departure_wish *wish = &run->wish;
    struct transfer *transfer = run->transfer;
    bool stops_first =
        wish->kind == DEPARTURE_SAVES || misses_writes(run) || must_outrun_variables(run);
    if (!make_movable(run) || (stops_first && !monitor_do(run->monitor, "stop", NULL, run->why)))
        return false;
    run->variables_version = uefi_variables_version(transfer->parts->driver);
    run->rounds.judge = departure_judge(wish);
    struct json_object *parameters = rounds_parameters(&run->rounds, wish->bytes_per_s);
    return begin_migration(run, "migrate", parameters) && await_migration(run, look_at_copy) &&
           has_all_devices(run) && parts_leave(transfer->parts, run->why) &&
           section_put_number(&run->peer, "frozen", transfer->is_paused ? 0 : transfer->frozen_ns);
}

static bool measure(struct run *run)
{
    if (!monitor_do(run->monitor, "calc-dirty-rate", MEMBERS(NUMBER("calc-time", 1)), run->why))
        return false;
    while (await_news(run->transfer, run->peer.file)) {
        CLEANUP_JSON struct json_object *state =
            monitor_ask(run->monitor, "query-dirty-rate", NULL, run->why);
        const struct transfer_progress progress = {.dirty_bytes_per_s =
                                                       json_number(state, "dirty-rate") << 20};
        if (state == NULL || has_status(state, "measured"))
            return state != NULL &&
                   section_put(&run->peer, "progress", &progress, sizeof(progress));
    }
    return false;
}

static bool leave(struct run *run)
{
    return put_facts(run) && get_wish(run) &&
           (run->wish.kind == DEPARTURE_MEASURES ? measure(run) : send_guest(run));
}

// --- arriving ------------------------------------------------------------------------------------

// QEMU announces the NICs when it has loaded, which is before rule 29 decides. Without any round
// it crashes at the next reset of a virtio NIC, so there is one.
static bool arrive(struct run *run)
{
    return begin_migration(run, "migrate-incoming", MEMBERS(NUMBER("announce-rounds", 1))) &&
           section_say(&run->peer, "fits") && await_migration(run, NULL) &&
           parts_start(run->transfer->parts, run->why) && section_say(&run->peer, "loaded");
}

// --- both ----------------------------------------------------------------------------------------

void transfer_run(struct transfer *transfer)
{
    TEXT(why, 600);
    struct run run = {
        .transfer = transfer, .monitor = &transfer->parts->driver->monitor, .why = &why};
    section_stream_open(&run.peer, transfer->sections, "the mover", &why);
    if (!(transfer->way == TRANSFER_LEAVES ? leave(&run) : arrive(&run)))
        section_put_error(&run.peer);
    section_stream_close(&run.peer);
    cleanup_close_descriptor(&transfer->stream);
}

static bool is_migrating(struct monitor *monitor)
{
    TEXT(ignored, 1); // a QEMU that has ended migrates nothing
    CLEANUP_JSON struct json_object *state = monitor_ask(monitor, "query-migrate", NULL, &ignored);
    return json_string(state, "status") != NULL && !has_status(state, "completed") &&
           !has_status(state, "failed") && !has_status(state, "cancelled") &&
           !has_status(state, "none");
}

// QEMU's thread changes the guest's state for a moment after it has announced the end.
static bool is_finishing(struct monitor *monitor)
{
    TEXT(ignored, 1); // a QEMU that has ended changes nothing
    CLEANUP_JSON struct json_object *state = monitor_ask(monitor, "query-status", NULL, &ignored);
    return has_status(state, "finish-migrate");
}

// Before version 10, QEMU sleeps for good if it is cancelled just as it pauses before the last
// round. It refuses this command in any other state, and discards a wake-up that it did not need.
static void wake_if_cancelling(struct monitor *monitor)
{
    TEXT(ignored, 1); // a refusal is the usual answer
    monitor_do(monitor, "migrate-continue", MEMBERS(STRING("state", "cancelling")), &ignored);
}

void transfer_end(struct transfer *transfer)
{
    struct driver *driver = transfer->parts->driver;
    if (transfer->way == TRANSFER_ARRIVES)
        return;
    if (is_migrating(&driver->monitor))
        driver_command(driver, "migrate_cancel", NULL);
    while (is_migrating(&driver->monitor) || is_finishing(&driver->monitor)) {
        if (driver->machine->hardware.has_tpm)
            wake_if_cancelling(&driver->monitor);
        await_news(transfer, -1);
    }
}
