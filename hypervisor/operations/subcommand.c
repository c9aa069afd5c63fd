// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/subcommand.h"

#include <signal.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/check.h"
#include "base/cli/cli.h"
#include "base/host/progress.h"
#include "fs/protocol/command_event.h"
#include "fs/protocol/command_warning.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/operations/target.h"
#include "hypervisor/vm/catalog/vm_names.h"
#include "hypervisor/vm/events/command_cause.h"
#include "hypervisor/vm/events/command_rows.h"

enum { SENTENCES_BYTES = 4 * PATH_MAX, RESULT_BYTES_MAX = 64 };

// In memory that the child shares.
struct subcommand_outcome {
    bool has_ended, is_done;
    struct text errors, problems;
    char error_bytes[SENTENCES_BYTES], problem_bytes[SENTENCES_BYTES];
    char result[RESULT_BYTES_MAX];
};

static void take_remark(void *context, enum remark_kind kind, int code, const char *sentence)
{
    struct subcommand_outcome *outcome = context;
    if (kind == REMARK_NOTE || kind == REMARK_HINT)
        return;
    if (kind == REMARK_CAUSE) {
        command_event_note_error(sentence);
        command_event_note_cause(command_cause_of(code));
        text_fail(&outcome->errors, code, "%s%s", outcome->errors.length > 0 ? "; " : "", sentence);
    } else if (command_warning_record(sentence) && kind == REMARK_PROBLEM) {
        text_add(&outcome->problems, "%s%s", outcome->problems.length > 0 ? "; " : "", sentence);
    }
}

// The caller may hold these back, or remove its own files at them.
static void reset_signals(void)
{
    static const int numbers[] = {SIGINT, SIGTERM, SIGHUP};
    sigset_t none;
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++) {
        if (signal(numbers[i], SIG_DFL) == SIG_IGN)
            (void)signal(numbers[i], SIG_IGN);
    }
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
}

static bool work_on_vm(const struct subcommand *subcommand, const struct remarks *remarks,
                       struct text *why)
{
    struct vm vm;
    char directory[PATH_MAX];
    VM_JOB(job);
    if (!vm_name_resolve(subcommand->vm, NULL, directory, why))
        return failure_or(why, CODE_CHANGE);
    if (!(subcommand->is_urgent ? target_load(&vm, directory, subcommand->vm, why)
                                : target_take(&vm, &job, directory, subcommand->vm, why)))
        return false;
    bool is_done = subcommand->work(&vm, subcommand->context, remarks, why);
    target_release(&vm, &job);
    return is_done;
}

_Noreturn static void run_child(const struct subcommand *subcommand,
                                struct subcommand_outcome *outcome)
{
    const struct remarks remarks = {take_remark, outcome};
    char *operands[] = {(char *)subcommand->vm, (char *)subcommand->object, NULL};
    struct cli_call call = {.operands = operands,
                            .operand_count = (operands[0] != NULL) + (operands[1] != NULL)};
    struct text name;
    TEXT(why, SENTENCES_BYTES);
    reset_signals();
    progress_drop_descriptor();
    text_init(&name, call.name, sizeof(call.name));
    text_add(&name, "lunvm %s", subcommand->name);
    command_event_begin(lunvm_command_rows, &call);
    outcome->is_done = subcommand->vm != NULL
                           ? work_on_vm(subcommand, &remarks, &why)
                           : subcommand->work(NULL, subcommand->context, &remarks, &why);
    if (!outcome->is_done)
        failure_remark(&why, CODE_FAILED, &remarks);
    command_event_end(outcome->is_done);
    if (subcommand->result_bytes > 0)
        memcpy(outcome->result, subcommand->context, subcommand->result_bytes);
    outcome->has_ended = true;
    _exit(0);
}

bool subcommand_begin(struct subcommand_child *child, const struct subcommand *subcommand,
                      struct text *why)
{
    const struct child_options options = {.input = CHILD_NOTHING,
                                          .output = CHILD_NOTHING,
                                          .errors = CHILD_NOTHING,
                                          .death_signal = SIGTERM,
                                          .closes_files = true};
    CHECK(subcommand->result_bytes <= RESULT_BYTES_MAX);
    struct subcommand_outcome *outcome =
        mmap(NULL, sizeof(*outcome), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    CHECK(outcome != MAP_FAILED);
    text_init(&outcome->errors, outcome->error_bytes, sizeof(outcome->error_bytes));
    text_init(&outcome->problems, outcome->problem_bytes, sizeof(outcome->problem_bytes));
    *child = (struct subcommand_child){.subcommand = subcommand, .outcome = outcome};
    int error = child_fork(&child->process, &options);
    if (error == 0 && child->process.pid == 0)
        run_child(subcommand, outcome);
    if (error == 0)
        return true;
    text_fail(why, CODE_HOST_RESOURCES, "cannot run lunvm %s: %s", subcommand->name,
              strerror(-error));
    child_release(&child->process);
    munmap(outcome, sizeof(*outcome));
    return false;
}

bool subcommand_end(struct subcommand_child *child, struct text *why)
{
    const struct subcommand *subcommand = child->subcommand;
    struct subcommand_outcome *outcome = child->outcome;
    child_wait(&child->process, CHILD_NO_LIMIT);
    child_release(&child->process);
    bool has_ended = outcome->has_ended, is_done = has_ended && outcome->is_done;
    if (has_ended && subcommand->result_bytes > 0)
        memcpy(subcommand->context, outcome->result, subcommand->result_bytes);
    if (has_ended && subcommand->problems != NULL)
        text_add(subcommand->problems, "%s", outcome->problems.bytes);
    if (!has_ended)
        text_fail(why, CODE_PROGRAM_FAILED, "lunvm %s was killed", subcommand->name);
    else if (!is_done)
        text_fail(why, outcome->errors.code, "%s", outcome->errors.bytes);
    munmap(outcome, sizeof(*outcome));
    return is_done;
}

bool subcommand_run(const struct subcommand *subcommand, struct text *why)
{
    struct subcommand_child child;
    return subcommand_begin(&child, subcommand, why) && subcommand_end(&child, why);
}
