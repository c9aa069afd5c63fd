// SPDX-License-Identifier: Apache-2.0
// The write that the fence has to stop is the victim's heartbeat. With reservations or a fence
// command the victim is not told: it keeps writing, and its heartbeat block shows whether that
// still works. The cluster then notices a failed node and recovers it as usual.
#include "fs/tool/tool_fence_test.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/block/block_device.h"
#include "base/block/reservation_device.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "fs/client/tool.h"
#include "fs/control/status_volume.h"
#include "fs/format/format_decode.h"
#include "fs/guard/guard_commands.h"
#include "fs/probe/volume_probe.h"

enum { STEP_MS = 250, BEATS_WATCHED = 3, PATIENCE_MS = 120000 };

struct test {
    const struct cli_call *call;
    const struct tool_target *mount;
    const struct paths *vms;
    struct tool_target lun;
    struct block_device *device;
    struct {
        char name[FORMAT_NODE_NAME_BYTES];
        uint32_t node_id, slot;
        uint64_t incarnation;
    } victim;
    uint64_t own_key;
    char means[64];
    char command[PATH_MAX];
    uint32_t watch_ms;
};

static void sleep_one_step(void)
{
    nanosleep(&(struct timespec){.tv_nsec = STEP_MS * 1000000L}, NULL);
}

// --- what the daemon knows -----------------------------------------------------------------------

static bool is_named(struct json_object *row, const char *node)
{
    char id[24];
    snprintf(id, sizeof(id), "%llu", json_number(row, "node_id"));
    return strcmp(json_text(row, "name"), node) == 0 || strcmp(id, node) == 0;
}

// Returns what is wrong, or NULL.
static const char *read_nodes(struct test *test, struct json_object *answer, const char *node)
{
    snprintf(test->means, sizeof(test->means), "%s", json_text(answer, "fenced_by"));
    for (unsigned i = 0; i < json_count(answer, "nodes"); i++) {
        struct json_object *row = json_element(answer, "nodes", i);
        uint32_t node_id = (uint32_t)json_number(row, "node_id");
        if (strcmp(json_text(row, "state"), "running") != 0)
            return "the cluster is not idle: not all nodes are running (see 'lunfs nodes')";
        if (json_flag(row, "self")) {
            test->own_key = reservation_key(node_id, json_number(row, "incarnation"));
        } else if (is_named(row, node)) {
            test->victim.node_id = node_id;
            test->victim.slot = (uint32_t)json_number(row, "slot");
            test->victim.incarnation = json_number(row, "incarnation");
            snprintf(test->victim.name, sizeof(test->victim.name), "%s", json_text(row, "name"));
        }
    }
    return test->victim.incarnation == 0 ? "a node cannot test the fence on itself" : NULL;
}

static void read_info(struct test *test, struct json_object *answer)
{
    static const char option[] = ",fence=";
    const char *command = strstr(json_text(answer, "options"), option);
    snprintf(test->lun.name, sizeof(test->lun.name), "%s", json_text(answer, "device"));
    if (command == NULL)
        return;
    command += strlen(option);
    snprintf(test->command, sizeof(test->command), "%.*s", (int)strcspn(command, ","), command);
}

static int prepare(struct test *test, const char *node)
{
    struct json_object *answer = tool_target_ask(test->mount, "nodes", NULL);
    if (answer == NULL)
        return TOOL_EXIT_FAILURE;
    const char *wrong = read_nodes(test, answer, node);
    json_object_put(answer);
    if (wrong != NULL)
        return tool_fail(TOOL_EXIT_FAILURE, "%s: %s", test->mount->name, wrong);
    answer = tool_target_ask(test->mount, "info", NULL);
    if (answer == NULL)
        return TOOL_EXIT_FAILURE;
    read_info(test, answer);
    json_object_put(answer);
    int result = volume_probe(test->lun.name, &test->lun.geometry);
    if (result != 0)
        return tool_fail(TOOL_EXIT_FAILURE, "%s: %s", test->lun.name, error_text(result));
    test->device = tool_target_open(&test->lun);
    return test->device != NULL ? TOOL_EXIT_OK : TOOL_EXIT_FAILURE;
}

// 1 while the victim's incarnation is a member or is being fenced, else 0; -1 without an answer.
static int may_still_write(const struct test *test)
{
    struct json_object *answer = tool_target_ask(test->mount, "nodes", NULL);
    bool is_listed = false;
    if (answer == NULL)
        return -1;
    for (unsigned i = 0; i < json_count(answer, "nodes"); i++) {
        struct json_object *row = json_element(answer, "nodes", i);
        if (json_number(row, "slot") == test->victim.slot &&
            json_number(row, "incarnation") == test->victim.incarnation)
            is_listed = json_flag(row, "member") || json_flag(row, "fencing");
    }
    json_object_put(answer);
    return is_listed;
}

static int wait_until_fenced(const struct test *test)
{
    int result = may_still_write(test);
    for (unsigned ms = 0; ms < PATIENCE_MS && result == 1; ms += STEP_MS) {
        sleep_one_step();
        result = may_still_write(test);
    }
    if (result == 1)
        tool_fail(0, "the cluster has not fenced %s within %d s (see 'lunfs nodes')",
                  test->victim.name, PATIENCE_MS / 1000);
    return result == 0 ? TOOL_EXIT_OK : TOOL_EXIT_FAILURE;
}

static int expel(const struct test *test)
{
    struct json_object *arguments = json_object_new_object();
    json_add_text(arguments, "node", test->victim.name);
    struct json_object *answer = tool_target_ask(test->mount, "fence", arguments);
    int exit_code = answer != NULL ? TOOL_EXIT_OK : TOOL_EXIT_FAILURE;
    json_object_put(arguments);
    json_object_put(answer);
    return exit_code;
}

// --- the victim's heartbeat ----------------------------------------------------------------------

// 1 if the victim wrote the block, 0 if it was freed or has a new owner, or a negative error.
static int read_heartbeat(const struct test *test, struct format_heartbeat *heartbeat)
{
    const struct geometry *geometry = &test->lun.geometry;
    uint32_t slot = test->victim.slot;
    uint64_t address = geometry_heartbeat_block(geometry, slot);
    struct block_expectation expected = {geometry->format_id, address, slot, BLOCK_TYPE_HEARTBEAT};
    CLEANUP_FREE void *block = block_buffer_new(BLOCK_BYTES);
    int result = -EIO;
    for (int i = 0; i < 3 && result != 0; i++) { // a read can overlap a write
        result = block_device_read(test->device, NULL, address * BLOCK_BYTES, block, BLOCK_BYTES);
        if (result == 0)
            result = format_block_verify(block, &expected);
    }
    if (result == 0)
        result = format_heartbeat_decode(block, heartbeat, NULL);
    if (result != 0)
        return result;
    return heartbeat->incarnation == test->victim.incarnation && heartbeat->state != HEARTBEAT_FREE;
}

// 1 as soon as a write of the victim lands, 0 if none does for some heartbeats, or a negative
// error.
static int watch(struct test *test)
{
    struct format_heartbeat first = {0}, now = {0};
    int result = read_heartbeat(test, &first);
    if (result == 1)
        test->watch_ms = BEATS_WATCHED * first.beat_ms + 1000;
    for (unsigned ms = 0; ms < test->watch_ms && result >= 0; ms += STEP_MS) {
        sleep_one_step();
        result = read_heartbeat(test, &now);
        if (result == 1 && now.beat != first.beat)
            return 1;
    }
    return result < 0 ? result : 0;
}

// --- the fences ----------------------------------------------------------------------------------

static int preempt(const struct test *test)
{
    CLEANUP_CLOSE int lun = open(test->lun.name, O_RDONLY | O_CLOEXEC);
    if (lun < 0)
        return tool_fail(TOOL_EXIT_FAILURE, "%s: %s", test->lun.name, strerror(errno));
    struct reservation_commands commands = reservation_device_commands(lun);
    int result = reservation_act(&commands, RESERVATION_SHUT_OUT, test->own_key,
                                 reservation_key(test->victim.node_id, test->victim.incarnation));
    if (result != 0)
        return tool_fail(TOOL_EXIT_FAILURE, "fence test failed: cannot preempt the key of %s: %s",
                         test->victim.name,
                         result == -ENOENT ? "the LUN does not list it" : error_text(result));
    return TOOL_EXIT_OK;
}

static int run_command(const struct test *test)
{
    int result = guard_commands_try(test->command, test->victim.name, test->victim.node_id);
    if (result < 0)
        return tool_fail(TOOL_EXIT_FAILURE, "fence test failed: cannot run %s: %s", test->command,
                         strerror(-result));
    if (result != 0)
        return tool_fail(TOOL_EXIT_FAILURE, "fence test failed: %s failed or took more than %d s",
                         test->command, GUARD_FENCE_TIMEOUT_MS / 1000);
    return TOOL_EXIT_OK;
}

static int expire_lease(const struct test *test)
{
    if (!cli_has(test->call, "json"))
        puts("note: lease fencing relies on the node stopping itself, so this test does not cover "
             "a hung host");
    return expel(test) == TOOL_EXIT_OK ? wait_until_fenced(test) : TOOL_EXIT_FAILURE;
}

static int report_success(const struct test *test, const char *method)
{
    struct json_object *result = tool_result_text("node", test->victim.name);
    json_add_text(result, "method", method);
    json_add_number(result, "watched_ms", test->watch_ms);
    struct json_object *vms = json_add_array(result, "vms");
    for (size_t i = 0; i < test->vms->count; i++)
        json_append_text(vms, test->vms->each[i]);
    return tool_report(test->call, result,
                       "fence test passed: no heartbeat of %s reached the LUN in the %u ms after "
                       "the fence, and the cluster has fenced the node",
                       test->victim.name, test->watch_ms);
}

static int run(struct test *test, const char *method, int (*fence)(const struct test *test))
{
    const char *name = test->victim.name;
    int result = watch(test);
    if (result != 1)
        return tool_fail(TOOL_EXIT_FAILURE, "cannot see the heartbeat of %s on %s: %s", name,
                         test->lun.name, result < 0 ? error_text(result) : "it does not change");
    if (!cli_has(test->call, "json"))
        printf("%s is writing to the LUN; fencing it by %s\n", name, method);
    fflush(stdout);
    if (fence(test) != TOOL_EXIT_OK)
        return TOOL_EXIT_FAILURE;
    result = watch(test);
    if (result < 0)
        return tool_fail(TOOL_EXIT_FAILURE, "%s: %s", test->lun.name, error_text(result));
    if (result == 1) {
        if (fence == preempt) // it must not go on without a key
            expel(test);
        return tool_fail(TOOL_EXIT_FAILURE,
                         "fence test failed: a write of %s reached the LUN after the fence by %s. "
                         "Do not run VMs on this volume until fencing works",
                         name, method);
    }
    if (wait_until_fenced(test) != TOOL_EXIT_OK)
        return TOOL_EXIT_FAILURE;
    return report_success(test, method);
}

// The strongest means comes first in the list.
static int run_strongest(struct test *test)
{
    static const struct {
        const char *name;
        int (*fence)(const struct test *test);
    } methods[] = {{"reservation", preempt}, {"command", run_command}, {"lease", expire_lease}};
    for (size_t i = 0; i < sizeof(methods) / sizeof(methods[0]); i++) {
        if (strncmp(test->means, methods[i].name, strlen(methods[i].name)) == 0)
            return run(test, methods[i].name, methods[i].fence);
    }
    return tool_fail(TOOL_EXIT_FAILURE,
                     "fence test failed: no safe fencing method is configured (see 'lunfs nodes')");
}

int tool_fence_test(const struct cli_call *call, const struct tool_target *mount, const char *node,
                    const struct paths *vms)
{
    struct test test = {.call = call, .mount = mount, .vms = vms};
    int exit_code = prepare(&test, node);
    if (exit_code != TOOL_EXIT_OK)
        return exit_code;
    exit_code = run_strongest(&test);
    block_device_close(test.device);
    return exit_code;
}
