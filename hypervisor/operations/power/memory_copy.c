// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/power/memory_copy.h"

#include <inttypes.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/progress.h"
#include "base/host/stop_request.h"
#include "base/json.h"
#include "base/memory.h"
#include "fs/protocol/command_event.h"
#include "hypervisor/engine/engine.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/link/control_call.h"
#include "hypervisor/link/nodes.h"
#include "hypervisor/manage/tolerance/standby.h"
#include "hypervisor/manage/tolerance/standby_host.h"
#include "hypervisor/operations/hold.h"
#include "hypervisor/vm/events/command_cause.h"

struct watch {
    const struct vm *vm;
    const struct remarks *remarks;
    void (*tell)(struct json_object *event);
    struct stop_request *stop; // NULL: nothing to cancel, or done
    struct progress progress;
    char title[120];
    struct json_object *last; // what the last event said; NULL: there was none
};

static uint64_t figure(const struct watch *watch, const char *name)
{
    return json_number(watch->last, name);
}

static void draw(struct watch *watch)
{
    uint64_t copied = figure(watch, "copied_bytes");
    struct text title;
    text_init(&title, watch->title, sizeof(watch->title));
    text_add(&title, "%.40s: round %" PRIu64, watch->vm->name, figure(watch, "rounds") + 1);
    if (figure(watch, "rounds") > 0)
        text_add(&title, ", dirty rate %" PRIu64 " MiB/s",
                 figure(watch, "dirty_bytes_per_s") >> 20);
    progress_update(&watch->progress, clock_now_ns(CLOCK_MONOTONIC), copied >> 20,
                    (copied + figure(watch, "left_bytes")) >> 20);
}

// Our line to the supervisor waits for its answer, so the cancellation needs another one.
static void hear(void *context, struct json_object *event)
{
    struct watch *watch = context;
    TEXT(why, PATH_MAX + 500);
    const char *name = json_text_or(event, "event", NULL);
    if (name == NULL || strcmp(name, "MIGRATION") != 0)
        return;
    json_object_put(watch->last);
    watch->last = json_object_get(json_object_object_get(event, "data"));
    if (watch->tell != NULL) {
        json_add_text(event, "machine", watch->vm->name);
        watch->tell(event);
    }
    draw(watch);
    if (stop_request_has_come(watch->stop)) {
        watch->stop = NULL;
        if (!hold_call(watch->vm, "migrate_cancel", NULL, &why))
            remark_problem(watch->remarks, "%s: the copy was not cancelled: %s", watch->vm->name,
                           why.bytes);
    }
}

static bool follow(struct watch *watch, const char *command, struct json_object *arguments,
                   struct text *why)
{
    TEXT(trouble, PATH_MAX + 500);
    int socket = vm_connect(watch->vm, "control", why);
    progress_begin(&watch->progress, watch->title, "MiB");
    bool is_done = socket >= 0 && control_follow(socket, command, arguments,
                                                 &(struct control_listener){hear, watch}, &trouble);
    progress_clear(&watch->progress);
    if (trouble.length > 0)
        text_fail(why, trouble.code, "%s: %s", watch->vm->name, trouble.bytes);
    return is_done;
}

static bool is_other_node(const struct vm *vm, const char *name, struct text *why)
{
    CLEANUP_FREE struct nodes *nodes = memory_new(sizeof(*nodes));
    struct vm_runner runner;
    const struct node *node = nodes_read(nodes, why) ? nodes_find(nodes, name, why) : NULL;
    vm_find_runner(vm, &runner);
    if (node != NULL && node - nodes->each == nodes_find_host(nodes, runner.node))
        text_fail(why, CODE_VM_RUNNING, "%s: the VM is already running on that node", vm->name);
    return why->length == 0;
}

// Only the standby is ended, and not the wish for one. So wherever the VM runs afterwards, even if
// this command is killed, that host makes a new one. It may do so before the migration has begun.
static bool follow_alone(struct watch *watch, struct json_object *arguments, struct text *why)
{
    enum { TRIES = 5 };
    const char *node = json_text(arguments, "name");
    for (int tries = 1; !follow(watch, "migrate", arguments, why); tries++) {
        if (why->code != CODE_HAS_STANDBY || tries == TRIES)
            return false;
        text_init(why, why->bytes, why->capacity);
        if (!is_other_node(watch->vm, node, why) ||
            !standby_host_check_destination(watch->vm, node, why) || !standby_stop(watch->vm, why))
            return false;
    }
    return true;
}

static struct json_object *arguments_of(const char *name, const struct copy_wish *wish)
{
    struct json_object *arguments = json_object_new_object();
    json_add_number(arguments, "downtime_ms", wish->downtime_ms);
    json_add_number(arguments, "bytes_per_s", wish->bytes_per_s);
    json_add_number(arguments, "streams", wish->stream_count);
    json_add_flag(arguments, "compress", wish->compresses);
    json_add_flag(arguments, "through_lun", wish->goes_through_lun);
    json_add_text(arguments, "name", name);
    if (wish->if_busy != NULL)
        json_add_text(arguments, "if_busy", wish->if_busy);
    return arguments;
}

// A command that moves many VMs gives each the options that its engine has.
static void fit_to_engine(const struct vm *vm, struct json_object *arguments,
                          const struct remarks *remarks)
{
    const struct {
        enum engine_ability ability;
        const char *name;
        bool is_used;
    } uses[] = {
        {ENGINE_PARALLEL_STREAMS, "streams", json_number(arguments, "streams") > 1},
        {ENGINE_COMPRESSION, "compress", json_flag(arguments, "compress")},
        {ENGINE_MEMORY_THROUGH_LUN, "through_lun", json_flag(arguments, "through_lun")},
        {ENGINE_MEMORY_THROUGH_LUN, "if_busy", strcmp(json_text(arguments, "if_busy"), "lun") == 0},
    };
    for (size_t i = 0; i < sizeof(uses) / sizeof(uses[0]); i++) {
        TEXT(why, 300);
        if (!uses[i].is_used ||
            engine_can(engine_of(&vm->machine), &vm->machine, uses[i].ability, &why))
            continue;
        remark_problem(remarks, "%s: %s, so it is migrated without that", vm->name, why.bytes);
        json_object_object_del(arguments, uses[i].name);
        if (strcmp(uses[i].name, "if_busy") == 0) // lun ends in force, too
            json_add_text(arguments, "if_busy", "force");
    }
}

static const struct {
    const char *command, *outcome;
} ways[] = {[COPY_TO_NODE] = {"migrate", "migrated to "},
            [COPY_TO_STATE] = {"save", "saved"},
            [COPY_TO_SNAPSHOT] = {"snapshot-save", "saved to snapshot "}};

// `why` is NULL after a success.
static void record_migration(const struct watch *watch, const char *node, const struct text *why)
{
    enum event_level level = EVENT_INFO;
    TEXT(message, EVENT_MESSAGE_BYTES);
    if (why != NULL) {
        text_add(&message, "failed to migrate %s to %s: %s", watch->vm->name, node, why->bytes);
        level = command_event_failure_level(command_cause_of(why->code));
    } else {
        text_add(&message, "migrated %s to %s: ", watch->vm->name, node);
        text_add_size(&message, figure(watch, "copied_bytes"));
        text_add(&message, " copied, downtime %.0f ms",
                 (double)figure(watch, "downtime_us") / 1000);
    }
    command_event_step(watch->vm->directory, &(struct event_post){.kind = "vm.migrate",
                                                                  .message = message.bytes,
                                                                  .vm = watch->vm->name,
                                                                  .vm_id = watch->vm->id,
                                                                  .level = level});
}

static void warn_of_detour(const struct watch *watch)
{
    const char *reason = json_string(watch->last, "detour");
    if (reason != NULL)
        remark_problem(watch->remarks,
                       "%s used corosync's links in place of the migration network: %s",
                       watch->vm->name, reason);
}

bool memory_copy_run(const struct vm *vm, enum copy_way way, const char *name,
                     const struct copy_wish *wish, struct stop_request *stop,
                     const struct remarks *remarks, struct text *why)
{
    struct watch watch = {.vm = vm, .remarks = remarks, .tell = wish->tell, .stop = stop};
    struct json_object *arguments = arguments_of(name, wish);
    TEXT(copied, 32);
    if (way == COPY_TO_NODE && wish->fits_engine)
        fit_to_engine(vm, arguments, remarks);
    progress_init(&watch.progress);
    if (wish->tell != NULL)
        watch.progress.out = NULL;
    bool is_done = way == COPY_TO_NODE ? follow_alone(&watch, arguments, why)
                                       : follow(&watch, ways[way].command, arguments, why);
    text_add_size(&copied, figure(&watch, "copied_bytes"));
    if (is_done && wish->tell == NULL)
        remark_note(remarks, "%s %s%s: %s copied, downtime %.0f ms", vm->name, ways[way].outcome,
                    name, copied.bytes, (double)figure(&watch, "downtime_us") / 1000);
    if (way == COPY_TO_NODE) {
        warn_of_detour(&watch);
        record_migration(&watch, name, is_done ? NULL : why);
    }
    json_object_put(watch.last);
    json_object_put(arguments);
    return is_done || failure_or(why, CODE_MOVE);
}

uint64_t memory_copy_measure(const struct vm *vm)
{
    struct watch watch = {.vm = vm};
    TEXT(ignored, 100); // the rate only orders migrations
    follow(&watch, "calc-dirty-rate", NULL, &ignored);
    uint64_t bytes_per_s = figure(&watch, "dirty_bytes_per_s");
    json_object_put(watch.last);
    return bytes_per_s;
}
