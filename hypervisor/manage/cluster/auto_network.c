// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/cluster/auto_network.h"

#include <net/if.h>
#include <string.h>

#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/cluster/host_records.h"
#include "hypervisor/vm/hardware/bridge.h"
#include "hypervisor/vm/hardware/card.h"

enum { REASON_BYTES = 400 };

bool auto_network_is_wanted(const struct card_options *card)
{
    return card->tap != NULL && strcmp(card->tap, AUTO_NETWORK) == 0 &&
           if_nametoindex(AUTO_NETWORK) == 0;
}

static bool lacks(struct json_object *report, const char *bridge)
{
    for (unsigned i = 0; i < json_count(report, "bridges"); i++) {
        if (strcmp(json_text(json_element(report, "bridges", i), "name"), bridge) == 0)
            return false;
    }
    return json_object_object_get_ex(report, "bridges", NULL);
}

// `reason` names one that is left out.
static void keep_common(const struct paths *own, struct paths *common, struct text *reason)
{
    static struct nodes nodes;
    struct json_object *reports[NODES_MAX];
    CLEANUP_JSON struct json_object *request = json_object_new_object();
    json_add_text(request, "what", "report");
    uint64_t online = host_records_nodes(&nodes);
    host_records_ask_each(&nodes, online & ~(UINT64_C(1) << nodes.own), request, reports);
    for (size_t i = 0; i < own->count; i++) {
        unsigned host = 0;
        while (host < nodes.count && !lacks(reports[host], own->each[i]))
            host++;
        if (host == nodes.count)
            paths_add(common, own->each[i]);
        else if (reason->length == 0)
            text_add(reason, "%s lacks the bridge %s", nodes.each[host].name, own->each[i]);
    }
    for (unsigned i = 0; i < nodes.count; i++)
        json_object_put(reports[i]);
}

bool auto_network_choose(struct card_options *card, struct text *sentence)
{
    CLEANUP_PATHS struct paths own = {.count = 0};
    CLEANUP_PATHS struct paths common = {.count = 0};
    TEXT(reason, REASON_BYTES);
    bridge_list_connected(&own);
    if (own.count > 0)
        keep_common(&own, &common, &reason);
    else
        text_add(&reason, "this host has no bridge with an uplink");
    if (common.count > 1) {
        text_fail(
            sentence, CODE_SETTING,
            "`--net auto` cannot choose between the bridges %s and %s; use `--net bridge=NAME`",
            common.each[0], common.each[1]);
        return false;
    }
    card->tap = common.count == 0 ? CARD_USER : NULL;
    text_copy(card->bridge, sizeof(card->bridge), common.count == 0 ? "" : common.each[0]);
    if (common.count == 0)
        text_add(sentence,
                 "`--net auto` is NAT, because %s. Such a guest cannot be reached from outside.",
                 reason.bytes);
    else
        text_add(sentence, "`--net auto` is the bridge %s.", card->bridge);
    return true;
}
