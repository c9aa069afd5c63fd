// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/tool/import/import_list.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/cli/value.h"
#include "base/host/child.h"
#include "base/host/clock.h"
#include "base/host/progress.h"
#include "base/host/stop_request.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/storage/import/readers/source_vm.h"
#include "hypervisor/tool/import/import_list_report.h"
#include "hypervisor/tool/tool.h"

enum { JOBS_DEFAULT = 2, JOBS_MAX = 32, LOOK_EVERY_MS = 100, SHARES = 1000, JSON_DEPTH = 2 };

struct job {
    struct import_result *result; // NULL: this place is free
    struct child child;
    int reports;    // of base/host/progress.h
    uint64_t share; // of its present step, in SHARES
    uint64_t begun_ns;
};

struct batch {
    const struct cli_call *call;
    struct vm_list list;
    struct import_result *results;
    size_t started, ended;
    struct job jobs[JOBS_MAX];
    uint64_t job_count;
    struct progress progress;
    struct stop_request stop;
};

// --- the command line ----------------------------------------------------------------------------

// With --each, such an option is given once for each operand.
static bool is_for_each(const char *option)
{
    return strcmp(option, "name") == 0 || strcmp(option, "boot-disk") == 0;
}

static int check_call(struct batch *batch)
{
    static const struct value_rule rule = {
        .name = "--jobs", .min = 1, .max = JOBS_MAX, .example = "4"};
    const struct cli_call *call = batch->call;
    const char *jobs = cli_value(call, "jobs");
    TEXT(why, VALUE_WHY_BYTES);
    bool is_each = cli_has(call, "each");
    if (!is_each && call->operand_count != (cli_has(call, "vmfs") ? 2 : 1))
        return tool_refuse("give one list: `lunvm import --list FILE`, or `lunvm import --vmfs "
                           "DEVICE --list FILE`");
    batch->job_count = JOBS_DEFAULT;
    if (jobs != NULL && !value_parse_number(jobs, &rule, &batch->job_count, &why))
        return tool_refuse("%s", why.bytes);
    return TOOL_EXIT_OK;
}

static int read_list(struct batch *batch)
{
    const char *path = batch->call->operands[batch->call->operand_count - 1];
    TEXT(why, PATH_MAX + 256);
    CLEANUP_CLOSE int file = vm_open_input(strcmp(path, "-") == 0 ? "/dev/stdin" : path, &why);
    if (file < 0)
        return tool_fail_why(CODE_SOURCE, &why);
    size_t length;
    CLEANUP_FREE char *bytes = child_read(file, SOURCE_BYTES_MAX + 1, &length);
    if (length > SOURCE_BYTES_MAX)
        return tool_fail(CODE_SOURCE, "%s is too large for a list of VMs", path);
    return vm_list_parse(&batch->list, bytes, length, &why)
               ? TOOL_EXIT_OK
               : tool_fail(CODE_SOURCE, "%s: %s", path, why.bytes);
}

// An empty value leaves that VM its default.
static int distribute(struct batch *batch, const char *option)
{
    const struct cli_call *call = batch->call;
    struct vm_list *list = &batch->list;
    size_t count = 0;
    for (const struct cli_given *given = call->given; given < call->given + call->given_count;
         given++) {
        if (strcmp(given->option->name, option) != 0 || count++ >= list->count ||
            *given->value == '\0')
            continue;
        TEXT(word, 2 * PATH_MAX);
        text_add(&word, "--%s=%s", option, given->value);
        paths_add(&list->entries[count - 1].words, word.bytes);
    }
    return count == 0 || count == list->count
               ? TOOL_EXIT_OK
               : tool_refuse("give a --%s for each of the %zu VMs, or for none", option,
                             list->count);
}

// Each operand is like a line, with the --name and the --boot-disk that have its position.
static int take_operands(struct batch *batch)
{
    const struct cli_call *call = batch->call;
    struct vm_list *list = &batch->list;
    list->count = (size_t)call->operand_count;
    list->entries = memory_new(list->count * sizeof(*list->entries));
    for (size_t i = 0; i < list->count; i++) {
        list->entries[i].line = (unsigned)i + 1;
        paths_add(&list->entries[i].words, call->operands[i]);
    }
    int status = distribute(batch, "name");
    return status == TOOL_EXIT_OK ? distribute(batch, "boot-disk") : status;
}

// With --list, those for each operand have been refused.
static bool is_for_batch(const char *option)
{
    static const char *const names[] = {"list", "each", "jobs", "json"};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        if (strcmp(option, names[i]) == 0)
            return true;
    }
    return is_for_each(option);
}

// The line's options come last, so they override the common ones.
static void spell_call(const struct cli_call *call, const struct paths *line, struct paths *words)
{
    paths_add(words, "lunvm-import");
    paths_add(words, "import");
    paths_add(words, "--json");
    if (cli_has(call, "vmfs"))
        paths_add(words, call->operands[0]);
    TEXT(word, 2 * PATH_MAX);
    text_add(&word, "%s%s", *line->each[0] == '-' ? "./" : "", line->each[0]);
    paths_add(words, word.bytes);
    for (const struct cli_given *given = call->given; given < call->given + call->given_count;
         given++) {
        const char *name = given->option->name;
        text_init(&word, word.bytes, word.capacity);
        text_add(&word, "--%s%s%s", name, given->value != NULL ? "=" : "",
                 given->value != NULL ? given->value : "");
        if (!is_for_batch(name))
            paths_add(words, word.bytes);
    }
    paths_add(words, "--in-list");
    for (size_t i = 1; i < line->count; i++)
        paths_add(words, line->each[i]);
    words->each = memory_resize(words->each, words->count + 1, sizeof(*words->each));
    words->each[words->count] = NULL;
}

// --- one VM --------------------------------------------------------------------------------------

static void start_job(struct batch *batch, struct job *job)
{
    CLEANUP_PATHS struct paths words = {0};
    int pipe_ends[2] = {-1, -1};
    bool has_pipe = pipe2(pipe_ends, O_CLOEXEC | O_NONBLOCK) == 0;
    CLEANUP_CLOSE int writer = pipe_ends[1];
    const struct child_options options = {.program = CHILD_SELF,
                                          .input = CHILD_NOTHING,
                                          .output = CHILD_CAPTURED,
                                          .errors = CHILD_CAPTURED,
                                          .files = {has_pipe ? writer : 0},
                                          .variable = has_pipe ? "LUNFS_PROGRESS_FD=3" : NULL,
                                          .death_signal = SIGTERM};
    *job = (struct job){.result = &batch->results[batch->started++],
                        .reports = pipe_ends[0],
                        .begun_ns = clock_now_ns(CLOCK_MONOTONIC)};
    spell_call(batch->call, &job->result->entry->words, &words);
    job->result->error = child_start(&job->child, (const char *const *)words.each, &options);
}

// Lines are written whole, so the last one that was read is complete.
static void read_reports(struct job *job)
{
    char lines[2 * PIPE_BUF];
    ssize_t length = read(job->reports, lines, sizeof(lines) - 1);
    lines[length > 0 ? length : 0] = '\0';
    const char *last = strrchr(lines, '{');
    CLEANUP_JSON struct json_object *report =
        last != NULL ? json_parse(last, strlen(last), JSON_DEPTH, 0).value : NULL;
    if (json_number(report, "total") > 0)
        job->share = (uint64_t)((double)json_number(report, "done") * SHARES /
                                (double)json_number(report, "total"));
}

static void end_job(struct batch *batch, struct job *job)
{
    job->result->elapsed_ns = clock_now_ns(CLOCK_MONOTONIC) - job->begun_ns;
    progress_clear(&batch->progress);
    import_result_take(job->result, &job->child);
    import_result_announce(job->result, ++batch->ended, batch->list.count);
    child_release(&job->child);
    cleanup_close_descriptor(&job->reports);
    job->result = NULL;
}

// --- all of them ---------------------------------------------------------------------------------

// Starts and ends what is due, and waits a moment. False once no job runs or will.
static bool tend_jobs(struct batch *batch)
{
    struct pollfd endings[JOBS_MAX];
    bool is_stopping = stop_request_has_come(&batch->stop);
    uint64_t shares = 0;
    nfds_t running = 0;
    for (struct job *job = batch->jobs; job < batch->jobs + batch->job_count; job++) {
        if (job->result != NULL && child_wait(&job->child, 0))
            end_job(batch, job);
        if (job->result == NULL && !is_stopping && batch->started < batch->list.count)
            start_job(batch, job);
        if (job->result == NULL)
            continue;
        if (is_stopping)
            child_signal(&job->child, SIGTERM);
        read_reports(job);
        shares += job->share;
        endings[running++] =
            (struct pollfd){.fd = job->child.pid > 0 ? job->child.ended : -1, .events = POLLIN};
    }
    progress_update(&batch->progress, clock_now_ns(CLOCK_MONOTONIC), batch->ended * SHARES + shares,
                    batch->list.count * SHARES);
    if (running > 0)
        poll(endings, running, LOOK_EVERY_MS);
    return running > 0;
}

static int run(struct batch *batch)
{
    size_t count = batch->list.count;
    batch->results = memory_new(count * sizeof(*batch->results));
    for (size_t i = 0; i < count; i++)
        batch->results[i].entry = &batch->list.entries[i];
    stop_request_init(&batch->stop);
    progress_init(&batch->progress);
    progress_begin(&batch->progress, "importing the VMs", NULL);
    while (tend_jobs(batch))
        continue;
    progress_clear(&batch->progress);
    int status = import_results_conclude(batch->call, batch->results, count);
    free(batch->results);
    return status;
}

int import_list(const struct cli_call *call)
{
    struct batch batch = {.call = call};
    if (cli_has(call, "json"))
        tool_outcome_keep();
    int status = check_call(&batch);
    if (status == TOOL_EXIT_OK)
        status = cli_has(call, "each") ? take_operands(&batch) : read_list(&batch);
    if (status == TOOL_EXIT_OK)
        status = run(&batch);
    vm_list_deinit(&batch.list);
    return status;
}
