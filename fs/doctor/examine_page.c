// SPDX-License-Identifier: Apache-2.0
// The results of the checks as text: the most serious first, then a line of totals.
#include <stdio.h>
#include <string.h>

#include "base/escape.h"
#include "base/json.h"
#include "fs/doctor/examine.h"

static bool is_same(struct json_object *entry, struct json_object *other, const char *member)
{
    return strcmp(json_text(entry, member), json_text(other, member)) == 0;
}

static bool has_status(struct json_object *entry, const char *status)
{
    return strcmp(json_text(entry, "status"), status) == 0;
}

static void print_entries(struct json_object *result, const char *status)
{
    unsigned count = json_count(result, "checks");
    for (unsigned i = 0; i < count; i++) {
        struct json_object *entry = json_element(result, "checks", i);
        struct json_object *next = i + 1 < count ? json_element(result, "checks", i + 1) : NULL;
        const char *volume = json_text(entry, "volume"), *finding = json_text(entry, "finding");
        if (!has_status(entry, status))
            continue;
        escape_printf("%-8s %s%s%s%s%s\n", status, json_text(entry, "name"),
                      volume[0] != '\0' ? " " : "", volume, finding[0] != '\0' ? ": " : "",
                      finding);
        bool shares_remedy = has_status(next, status) && is_same(entry, next, "remedy");
        if (json_text(entry, "remedy")[0] != '\0' && !shares_remedy)
            escape_printf("%-8s %s\n", "", json_text(entry, "remedy"));
    }
}

// Whether a skipped entry before `end` has the same reason and, if asked, the same name.
static bool is_repeated(struct json_object *result, unsigned end, bool with_name)
{
    struct json_object *entry = json_element(result, "checks", end);
    for (unsigned i = 0; i < end; i++) {
        struct json_object *other = json_element(result, "checks", i);
        if (has_status(other, "skipped") && is_same(entry, other, "finding") &&
            (!with_name || is_same(entry, other, "name")))
            return true;
    }
    return false;
}

// One line for each reason, because one cause usually stops many checks.
static void print_skipped(struct json_object *result)
{
    unsigned count = json_count(result, "checks");
    for (unsigned i = 0; i < count; i++) {
        struct json_object *entry = json_element(result, "checks", i);
        if (!has_status(entry, "skipped") || is_repeated(result, i, false))
            continue;
        escape_printf("%-8s %s", "skipped", json_text(entry, "name"));
        for (unsigned j = i + 1; j < count; j++) {
            struct json_object *other = json_element(result, "checks", j);
            if (has_status(other, "skipped") && is_same(entry, other, "finding") &&
                !is_repeated(result, j, true))
                escape_printf(", %s", json_text(other, "name"));
        }
        escape_printf(": %s\n", json_text(entry, "finding"));
    }
}

static void print_total(struct json_object *result, const char *counter, const char *noun)
{
    unsigned long long count = json_number(result, counter);
    if (count > 0)
        printf("%llu %s%s, ", count, noun, count == 1 ? "" : "s");
}

void examine_print(struct json_object *result, bool shows_all)
{
    print_entries(result, "error");
    print_entries(result, "warning");
    print_entries(result, "note");
    print_skipped(result);
    if (shows_all)
        print_entries(result, "ok");
    if (json_number(result, "errors") + json_number(result, "warnings") == 0)
        printf("No problems found: ");
    print_total(result, "errors", "error");
    print_total(result, "warnings", "warning");
    print_total(result, "notes", "note");
    if (json_number(result, "skipped") > 0)
        printf("%llu skipped, ", json_number(result, "skipped"));
    printf("%llu passed.\n", json_number(result, "passed"));
}
