// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/alerts/survey.h"

#include <string.h>

#include "base/host/paths.h"
#include "base/json.h"
#include "hypervisor/manage/cluster/host_records.h"
#include "hypervisor/manage/health/health.h"
#include "hypervisor/manage/records/record_answer.h"
#include "hypervisor/manage/records/record_folder.h"

// --- this host -----------------------------------------------------------------------------------

static bool is_of_mount(struct json_object *condition)
{
    return condition_is(condition, KIND_VOLUME_UNAVAILABLE);
}

void survey_renew_own(const char *volume, const struct health_wish *wish)
{
    static struct nodes nodes;
    CLEANUP_PATHS struct paths usable = {.count = 0};
    CLEANUP_JSON struct json_object *report = report_new();
    host_records_nodes(&nodes);
    CLEANUP_JSON struct json_object *checked =
        parts_collect(nodes.each[nodes.own].name, false, wish);
    report_merge(report, checked);
    report_filter(report, is_of_mount);
    record_volumes(&usable);
    json_add_number(report, "volumes", paths_have(&usable, volume) ? usable.count : 0);
    record_write_own(RECORD_REPORT, report);
}

// --- all hosts -----------------------------------------------------------------------------------

void survey_init(struct survey *survey)
{
    memset((void *)survey->reports, 0, sizeof(survey->reports));
    survey->asked = 0;
    survey->online = host_records_nodes(&survey->nodes);
}

void survey_deinit(struct survey *survey)
{
    for (unsigned i = 0; i < NODES_MAX; i++)
        json_object_put(survey->reports[i]);
}

static void ask(struct survey *survey, uint64_t which)
{
    CLEANUP_JSON struct json_object *request = json_object_new_object();
    struct json_object *answers[NODES_MAX];
    which &= survey->online & ~survey->asked;
    json_add_text(request, "what", "conditions");
    host_records_ask_each(&survey->nodes, which, request, answers);
    for (unsigned i = 0; i < NODES_MAX; i++) {
        if (answers[i] != NULL)
            survey->reports[i] = answers[i];
    }
    survey->asked |= which;
}

// Usually the first host is the only one that has to be asked.
unsigned survey_find_first(struct survey *survey)
{
    for (unsigned i = 0; i < survey->nodes.count; i++) {
        ask(survey, survey->asked == 0 ? UINT64_C(1) << i : UINT64_MAX);
        if (survey->reports[i] != NULL)
            return i;
    }
    return NODES_MAX;
}

// Among the hosts that have been asked.
static unsigned find_best(const struct survey *survey)
{
    unsigned best = NODES_MAX;
    uint64_t most = 0;
    for (unsigned i = 0; i < survey->nodes.count; i++) {
        if (json_number(survey->reports[i], "volumes") > most) {
            most = json_number(survey->reports[i], "volumes");
            best = i;
        }
    }
    return best;
}

unsigned survey_find_sender(struct survey *survey)
{
    ask(survey, UINT64_MAX);
    return find_best(survey);
}

unsigned survey_foresee_sender(const char *volume)
{
    static struct survey survey;
    CLEANUP_JSON struct json_object *request = json_object_new_object();
    json_add_text(request, "what", "volumes");
    json_add_text(request, "volume", volume);
    survey_init(&survey);
    host_records_ask_each(&survey.nodes, survey.online, request, survey.reports);
    unsigned best = find_best(&survey);
    survey_deinit(&survey);
    return best;
}

bool survey_is_sender(struct survey *survey)
{
    const unsigned own = survey->nodes.own;
    ask(survey, UINT64_C(1) << own | UINT64_C(1) << __builtin_ctzll(survey->online));
    return find_best(survey) == own && survey_find_sender(survey) == own;
}

struct json_object *survey_merge_mounts(struct survey *survey)
{
    struct json_object *report = report_new();
    ask(survey, UINT64_MAX);
    for (unsigned i = 0; i < survey->nodes.count; i++)
        report_merge(report, survey->reports[i]);
    report_filter(report, is_of_mount); // release 0.4.0 tells others too
    return report;
}
