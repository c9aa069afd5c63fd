// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/moving/epoch_figures.h"

#include <stdlib.h>

#include "base/json.h"

void epoch_figures_add(struct epoch_figures *figures, uint64_t pause_ns, uint64_t commit_ns)
{
    figures->recent_pauses_us[figures->count % EPOCH_FIGURES_RECENT] = pause_ns / 1000;
    figures->pause_us += pause_ns / 1000;
    figures->commit_us += commit_ns / 1000;
    figures->count++;
}

static int compare(const void *a, const void *b)
{
    uint64_t first = *(const uint64_t *)a, second = *(const uint64_t *)b;
    return (first > second) - (first < second);
}

void epoch_figures_to_json(const struct epoch_figures *figures, struct json_object *object)
{
    uint64_t pauses_us[EPOCH_FIGURES_RECENT] = {0}, all = figures->count;
    size_t count = all == 0 ? 1 : all < EPOCH_FIGURES_RECENT ? all : EPOCH_FIGURES_RECENT;
    for (size_t i = 0; i < count; i++)
        pauses_us[i] = figures->recent_pauses_us[i];
    qsort(pauses_us, count, sizeof(pauses_us[0]), compare);
    json_add_number(object, "epochs", all);
    json_add_number(object, "dirty_bytes", figures->dirty_bytes);
    json_add_number(object, "sent_bytes", figures->sent_bytes);
    json_add_number(object, "compared_bytes", figures->compared_bytes);
    json_add_number(object, "repaired_pages", figures->repaired_pages);
    json_add_number(object, "pause_us", figures->pause_us);
    json_add_number(object, "commit_us", figures->commit_us);
    json_add_number(object, "pause_median_us", pauses_us[count / 2]);
    json_add_number(object, "pause_max_us", pauses_us[count - 1]);
}
