// SPDX-License-Identifier: Apache-2.0
// The loop of lunvm watch: it follows the events, starts the reader and the checks, and prints.
#include "hypervisor/tool/inventory/watch.h"

#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/cli/json.h"
#include "base/host/clock.h"
#include "base/host/line_feed.h"
#include "base/host/program_find.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/event_post.h"
#include "fs/protocol/mount_health.h"
#include "hypervisor/manage/cluster/background.h"
#include "hypervisor/manage/cluster/shared_files.h"
#include "hypervisor/tool/tool.h"

enum {
    TICK_MS = 1000,
    READ_VMS_MAX = 1000, // by one reader, so that the first rows appear early
    HURRY_RATIO = 4,     // events make a check run for at most a fifth of the time
    PROBLEM_BYTES = PATH_MAX + MOUNT_REASON_BYTES,
};

struct job {
    struct background process;
    bool is_running, is_wanted; // the latter: sooner than its pause allows
    uint64_t begun_ms, earliest_ms, next_ms;
};

struct loop {
    struct watch watch;
    struct job checks[WATCH_CHECKS], reader;
    struct paths reading; // what the reader has got
    struct paths usable;  // the volumes that do not wait for anything
    struct line_feed events;
    struct json_object *line; // what is still to be printed
    bool is_troubled, is_complete;
    char trouble[PROBLEM_BYTES], said_problem[PROBLEM_BYTES];
};

static uint64_t now_ms(void)
{
    return clock_now_ms(CLOCK_MONOTONIC);
}

static bool begins_with(const char *text, const char *start)
{
    return strncmp(text, start, strlen(start)) == 0;
}

static void make_listed_due(struct loop *loop, struct json_object *directories)
{
    for (size_t i = 0; i < json_length(directories); i++)
        watch_make_due(&loop->watch, json_object_get_string(json_at(directories, i)));
}

// --- events --------------------------------------------------------------------------------------

// An event names a VM without its directory, and only one of the two of a clone or a rename.
static bool may_add_vm(const char *kind)
{
    static const char *const kinds[] = {
        "vm.create",          "vm.import",       "vm.clone",          "vm.define",
        "vm.rename",          "vm.unpack",       "vm.restore",        "backup.restore",
        "plan.fail",          "plan.test",       "replicate.promote", "replicate.demote",
        "replicate.handover", "replicate.force", "file.clone",        "snapshot.revert",
        "vm.relocate",        "host.volume"};
    for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++) {
        if (begins_with(kind, kinds[i]))
            return true;
    }
    return false;
}

static void take_event(void *context, const char *text, size_t length)
{
    struct loop *loop = context;
    CLEANUP_JSON struct json_object *event =
        json_parse(text, length, JSON_TOKENER_DEFAULT_DEPTH, 0).value;
    CLEANUP_JSON struct json_object *named = json_object_new_array();
    const char *kind = json_text(event, "kind"), *vm = json_string(event, "vm");
    if (begins_with(kind, "web.") || strcmp(kind, "command.warning") == 0)
        return;
    // The history cuts a long name, at the beginning of a character.
    if (vm != NULL)
        watch_find_named(&loop->watch, vm, strlen(vm) + MB_LEN_MAX >= EVENT_NAME_BYTES, named);
    else
        loop->checks[WATCH_STATES].is_wanted = true;
    make_listed_due(loop, named);
    if (strcmp(kind, "node.recovered") == 0)
        watch_make_all_due(&loop->watch, loop->watch.running);
    if (may_add_vm(kind))
        loop->checks[WATCH_FOLDERS].is_wanted = loop->checks[WATCH_SEARCH].is_wanted = true;
}

// The last events cover the moment between the follower's start and its first look.
static void follow_events(struct loop *loop)
{
    TEXT(program, PATH_MAX);
    if (loop->events.descriptor >= 0 || loop->watch.volumes.count == 0 ||
        !program_find("lunfs", &program))
        return;
    line_feed_start(&loop->events,
                    CHILD_ARGUMENTS(program.bytes, "events", "--follow", "--json", "--last=20"),
                    &(struct child_options){.errors = CHILD_NOTHING, .death_signal = SIGKILL});
}

// --- volumes -------------------------------------------------------------------------------------

static void look_again(struct loop *loop)
{
    watch_make_all_due(&loop->watch, loop->watch.running);
    for (size_t i = 0; i < WATCH_CHECKS; i++)
        loop->checks[i].is_wanted = true;
}

static void forget_unmounted(struct loop *loop)
{
    struct watch *watch = &loop->watch;
    CLEANUP_PATHS struct paths gone = {.count = 0};
    struct json_object_iter each;
    json_object_object_foreachC(watch->rows, each)
    {
        if (paths_find_holder(&watch->volumes, each.key) == NULL)
            paths_add(&gone, each.key);
    }
    for (size_t i = 0; i < gone.count; i++)
        watch_store(watch, gone.each[i], NULL, loop->line);
}

static void add_usual_folders(struct watch *watch, const char *volume)
{
    TEXT(folder, PATH_MAX);
    text_add(&folder, "%s/" VM_FOLDER, volume);
    json_add_number(watch->folders, volume, 0);
    json_add_number(watch->folders, folder.bytes, 0);
}

static void follow_mounts(struct loop *loop)
{
    struct watch *watch = &loop->watch;
    CLEANUP_PATHS struct paths before = watch->volumes;
    watch->volumes = (struct paths){.count = 0};
    shared_volumes(&watch->volumes);
    bool is_same = before.count == watch->volumes.count;
    for (size_t i = 0; i < watch->volumes.count; i++) {
        if (paths_have(&before, watch->volumes.each[i]))
            continue;
        add_usual_folders(watch, watch->volumes.each[i]);
        is_same = false;
    }
    if (is_same)
        return;
    forget_unmounted(loop);
    look_again(loop);
}

static void follow_health(struct loop *loop)
{
    struct text trouble;
    text_init(&trouble, loop->trouble, sizeof(loop->trouble));
    paths_deinit(&loop->usable);
    loop->usable = (struct paths){.count = 0};
    for (size_t i = 0; i < loop->watch.volumes.count; i++) {
        const char *volume = loop->watch.volumes.each[i];
        struct mount_health health;
        mount_health_read(volume, &health);
        if (health.state == MOUNT_RUNNING)
            paths_add(&loop->usable, volume);
        if (!health.is_fully_responsive && trouble.length == 0)
            text_add(&trouble, "%s: %s", volume,
                     *health.reason != '\0' ? health.reason : "a host or the LUN does not respond");
    }
    if (loop->is_troubled && trouble.length == 0)
        look_again(loop);
    loop->is_troubled = trouble.length > 0;
}

// --- jobs ----------------------------------------------------------------------------------------

static void begin(struct job *job, struct json_object *(*work)(const void *), const void *context)
{
    background_begin(&job->process, work, context);
    job->is_running = true;
    job->is_wanted = false;
    job->begun_ms = now_ms();
}

static bool has_ended(struct job *job)
{
    if (!job->is_running || !background_wait(&job->process, 0))
        return false;
    job->is_running = false;
    return true;
}

// A look at a file of a stalled host would start the countdown to its fence, so while there is
// trouble a check begins only to find a VM that an event has announced.
static void advance_check(struct loop *loop, enum watch_check_name name)
{
    const struct watch_check *check = &watch_checks[name];
    struct job *job = &loop->checks[name];
    if (has_ended(job)) {
        CLEANUP_JSON struct json_object *result = background_end(&job->process, 0);
        uint64_t taken_ms = now_ms() - job->begun_ms;
        make_listed_due(loop, json_object_object_get(result, "due"));
        if (result != NULL && check->take != NULL)
            check->take(&loop->watch, result);
        job->is_wanted = job->is_wanted || result == NULL;
        job->earliest_ms = now_ms() + (result != NULL ? HURRY_RATIO * taken_ms : TICK_MS);
        job->next_ms = now_ms() + MIN(MAX(check->ratio * taken_ms, check->pause_s_min * 1000ULL),
                                      check->pause_s_max * 1000ULL);
    }
    bool may_begin = (!loop->is_troubled || (name == WATCH_FOLDERS && job->is_wanted)) &&
                     (loop->is_complete || name == WATCH_SEARCH);
    if (!job->is_running && may_begin &&
        now_ms() >= (job->is_wanted ? MIN(job->earliest_ms, job->next_ms) : job->next_ms))
        begin(job, check->look, &loop->watch);
}

static struct json_object *read_vms(const void *directories)
{
    return watch_read(directories);
}

static void end_reader(struct loop *loop)
{
    CLEANUP_JSON struct json_object *rows = background_end(&loop->reader.process, 0);
    for (size_t i = 0; i < loop->reading.count; i++) {
        const char *directory = loop->reading.each[i];
        if (rows == NULL)
            watch_make_due(&loop->watch, directory);
        else if (paths_find_holder(&loop->watch.volumes, directory) != NULL)
            watch_store(&loop->watch, directory, json_at(rows, i), loop->line);
    }
    loop->reader.earliest_ms = rows == NULL ? now_ms() + TICK_MS : 0;
    paths_deinit(&loop->reading);
    loop->reading = (struct paths){.count = 0};
}

// A VM on a volume that this host cannot use stays due.
static void begin_reader(struct loop *loop)
{
    struct watch *watch = &loop->watch;
    json_object_object_foreach(watch->due, directory, nothing)
    {
        const char *volume = paths_find_holder(&watch->volumes, directory);
        (void)nothing;
        if (loop->reading.count == READ_VMS_MAX)
            break;
        if (volume != NULL && !paths_have(&loop->usable, volume))
            continue;
        if (volume != NULL)
            paths_add(&loop->reading, directory);
        json_object_object_del(watch->due, directory);
    }
    if (loop->reading.count > 0)
        begin(&loop->reader, read_vms, &loop->reading);
}

static void advance_reader(struct loop *loop)
{
    if (has_ended(&loop->reader))
        end_reader(loop);
    if (!loop->reader.is_running && now_ms() >= loop->reader.earliest_ms)
        begin_reader(loop);
}

// A job is abandoned when it has answered, because its exit may hang.
static void reap(void)
{
    while (waitpid(-1, NULL, WNOHANG) > 0)
        continue;
}

// --- the command ---------------------------------------------------------------------------------

static struct json_object *new_line(void)
{
    return json_tokener_parse("{\"changed\": [], \"removed\": []}");
}

static void print_news(struct loop *loop)
{
    struct watch *watch = &loop->watch;
    const char *problem = loop->is_troubled               ? loop->trouble
                          : watch->search_failure != NULL ? watch->search_failure
                                                          : "";
    bool is_complete = loop->is_complete || (watch->has_searched && !loop->reader.is_running &&
                                             json_object_object_length(watch->due) == 0);
    if (json_count(loop->line, "changed") + json_count(loop->line, "removed") == 0 &&
        watch->usage == NULL && is_complete == loop->is_complete &&
        strncmp(problem, loop->said_problem, PROBLEM_BYTES - 1) == 0)
        return;
    loop->is_complete = is_complete;
    text_copy(loop->said_problem, PROBLEM_BYTES, problem);
    if (watch->usage != NULL)
        json_object_object_add(loop->line, "cpu_percent", watch->usage);
    watch->usage = NULL;
    json_add_flag(loop->line, "complete", is_complete);
    json_add_text(loop->line, "problem", *problem != '\0' ? problem : NULL);
    cli_json_print_line(loop->line);
    json_object_put(loop->line);
    loop->line = new_line();
}

// False once the output is closed.
static bool wait_for_work(struct loop *loop, uint64_t deadline_ms)
{
    enum { OUTPUT, EVENTS, READER, CHECKS };
    struct pollfd files[CHECKS + WATCH_CHECKS] = {
        [OUTPUT] = {STDOUT_FILENO, 0, 0},
        [EVENTS] = {loop->events.descriptor, POLLIN, 0},
        [READER] = {loop->reader.is_running ? loop->reader.process.socket : -1, POLLIN, 0},
    };
    uint64_t now = now_ms();
    for (size_t i = 0; i < WATCH_CHECKS; i++) {
        const struct job *job = &loop->checks[i];
        files[CHECKS + i] = (struct pollfd){job->is_running ? job->process.socket : -1, POLLIN, 0};
        if (job->is_wanted && job->earliest_ms > now)
            deadline_ms = MIN(deadline_ms, job->earliest_ms);
    }
    poll(files, CHECKS + WATCH_CHECKS, deadline_ms > now ? (int)(deadline_ms - now) : 0);
    if (files[EVENTS].revents != 0)
        line_feed_read(&loop->events, take_event, loop);
    return files[OUTPUT].revents == 0 && !ferror(stdout);
}

static int run_watch(const struct cli_call *call)
{
    static struct loop loop;
    uint64_t tick_ms = 0;
    (void)call;
    if (geteuid() != 0)
        return tool_fail(CODE_PERMISSION, "permission denied: run lunvm watch as root");
    watch_init(&loop.watch);
    loop.line = new_line();
    loop.events.descriptor = -1;
    do {
        if (now_ms() >= tick_ms) {
            follow_mounts(&loop);
            follow_health(&loop);
            follow_events(&loop);
            tick_ms = now_ms() + TICK_MS;
        }
        for (size_t i = 0; i < WATCH_CHECKS; i++)
            advance_check(&loop, i);
        advance_reader(&loop);
        print_news(&loop);
        reap();
    } while (wait_for_work(&loop, tick_ms));
    line_feed_stop(&loop.events);
    watch_deinit(&loop.watch);
    return TOOL_EXIT_OK;
}

const struct cli_command tool_watch_command = {
    .name = "watch",
    .summary = "Print all VMs as JSON, and then their changes",
    .notes = "Each line is an object. 'changed' has VMs as 'lunvm list --json' shows them, and "
             "'removed' their directories. 'complete' is true once all VMs have been printed, and "
             "'problem' says why they may be out of date. It runs until its output is closed.",
    .examples = "lunvm watch | jq -c '.changed[] | [.name, .status, .node]'\n",
    .options = {CLI_OPTIONS(
        {.name = "json", .id = CLI_ID_JSON, .help = "The output is always JSON"})},
    .run = run_watch,
};
