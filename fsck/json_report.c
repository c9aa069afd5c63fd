// SPDX-License-Identifier: Apache-2.0
#include "fsck/json_report.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/cli/json.h"
#include "base/json.h"
#include "fsck/options.h"
#include "fsck/repair/losses.h"

static void take_problem(struct problem_sink *sink, enum problem problem, uint64_t block,
                         const char *detail)
{
    const struct problem_kind kind = problem_kind_of(problem);
    struct json_object *row = json_object_new_object();
    json_add_text(row, "code", kind.name);
    json_add_text(row, "severity", kind.is_error ? "error" : "note");
    json_add_flag(row, "needs_yes", kind.needs_yes);
    json_add_number(row, "block", block);
    json_add_text(row, "description", kind.sentence);
    json_add_text(row, "detail", detail);
    json_object_array_add(((struct json_report *)sink)->problems, row);
}

void json_report_begin(struct json_report *report, struct check *check)
{
    *report = (struct json_report){.sink = {take_problem}, .problems = json_object_new_array()};
    check->problem_sink = &report->sink;
    check->out = open_memstream(&report->messages, &report->message_bytes);
    CHECK(check->out != NULL);
}

static const char *result_of(const struct check *check, int status)
{
    switch (status) {
    case FSCK_EXIT_CLEAN:
        return "clean";
    case FSCK_EXIT_CORRECTED:
        return check->options->restore_path != NULL ? "restored" : "repaired";
    case FSCK_EXIT_UNCORRECTED:
        return "damaged";
    case FSCK_EXIT_CANCELLED:
        return "interrupted";
    default:
        return "failed";
    }
}

// Later rounds examine the repaired volume, so only the first one says what was wrong.
static struct json_object *count_problems(const struct check *check)
{
    const struct problems *found = check->round > 0 ? &check->found : &check->problems;
    struct json_object *counts = json_object_new_object();
    for (int i = 0; i < PROBLEM_COUNT; i++) {
        if (found->counts[i] > 0)
            json_add_number(counts, problem_kind_of((enum problem)i).name, found->counts[i]);
    }
    return counts;
}

static struct json_object *describe_totals(const struct check_totals *totals)
{
    if (!totals->is_known)
        return NULL;
    struct json_object *object = json_object_new_object();
    json_add_number(object, "files", totals->file_count);
    json_add_number(object, "directories", totals->directory_count);
    json_add_number(object, "orphans", totals->orphan_count);
    json_add_number(object, "used_bytes", totals->used_block_count * BLOCK_BYTES);
    return object;
}

static struct json_object *describe_losses(const struct losses *losses, int status)
{
    if (!losses->is_complete && status != FSCK_EXIT_CLEAN)
        return NULL;
    struct json_object *rows = json_object_new_array();
    for (size_t i = 0; i < losses->count; i++) {
        const struct loss *loss = &losses->all[i];
        struct json_object *row = json_append_object(rows);
        json_add_text(row, "kind", loss_kind_name(loss->kind));
        json_add_text(row, "path", loss->path);
        if (!loss_is_range(loss))
            continue;
        json_add_number(row, "offset", loss->offset);
        json_add_number(row, "length", loss->end - loss->offset);
    }
    return rows;
}

static struct json_object *split_lines(char *text)
{
    struct json_object *lines = json_object_new_array();
    while (text != NULL && *text != '\0')
        json_append_text(lines, strsep(&text, "\n"));
    return lines;
}

void json_report_end(struct json_report *report, struct check *check, int status)
{
    struct json_object *object = json_object_new_object();
    fclose(check->out);
    check->out = stdout;
    json_add_text(object, "device", check->options->path);
    json_add_text(object, "result", result_of(check, status));
    json_add_number(object, "status", (uint64_t)status);
    json_object_object_add(object, "problem_counts", count_problems(check));
    json_object_object_add(object, "problems", report->problems);
    json_object_object_add(object, "totals", describe_totals(&check->totals));
    json_object_object_add(object, "losses", describe_losses(check->losses, status));
    json_object_object_add(object, "messages", split_lines(report->messages));
    cli_json_print(object);
    json_object_put(object);
    free(report->messages);
}
