// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/cluster/host_abilities.h"

#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/cluster/host_records.h"

void host_abilities_find(const char *ability, struct host_abilities *found)
{
    CLEANUP_JSON struct json_object *request = json_object_new_object();
    struct json_object *answers[NODES_MAX];
    json_add_text(request, "what", "abilities");
    found->online = host_records_nodes(&found->nodes);
    found->able = 0;
    host_records_ask_each(&found->nodes, found->online, request, answers);
    for (unsigned i = 0; i < found->nodes.count; i++) {
        if (abilities_have(json_object_object_get(answers[i], "abilities"), ability))
            found->able |= UINT64_C(1) << i;
        json_object_put(answers[i]);
    }
}

bool host_abilities_all_have(const char *ability, struct text *lacking)
{
    static struct host_abilities found;
    const char *separator = "";
    host_abilities_find(ability, &found);
    for (unsigned i = 0; i < found.nodes.count; i++) {
        if (((found.online & ~found.able) >> i & 1) != 0) {
            text_add(lacking, "%s%s", separator, found.nodes.each[i].name);
            separator = ", ";
        }
    }
    return found.able == found.online;
}
