// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/alerts/state/survey.h"

#include <string.h>

#include "base/host/clock.h"
#include "base/json.h"
#include "hypervisor/manage/cluster/host_records.h"

enum { FIRST_REPORT_MS = 6 * SURVEY_ROUND_MS };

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

static unsigned find_sender(struct survey *survey)
{
    ask(survey, UINT64_MAX);
    return find_best(survey);
}

// The host that will be the sender once all have seen that `volume` has destinations.
static unsigned foresee_sender(const char *volume)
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

// The hosts report from their second round after the first destination was added.
unsigned survey_find_sender(struct survey *survey, struct json_object *settings)
{
    unsigned sender = find_sender(survey);
    uint64_t added_ms = json_number(json_element(settings, "destinations", 0), "added_ms");
    return sender == NODES_MAX && clock_now_ms(CLOCK_REALTIME) < added_ms + FIRST_REPORT_MS
               ? foresee_sender(json_text(settings, "volume"))
               : sender;
}

bool survey_is_sender(struct survey *survey)
{
    const unsigned own = survey->nodes.own;
    ask(survey, UINT64_C(1) << own | UINT64_C(1) << __builtin_ctzll(survey->online));
    return find_best(survey) == own && find_sender(survey) == own;
}

void survey_ask_all(struct survey *survey)
{
    ask(survey, UINT64_MAX);
}
