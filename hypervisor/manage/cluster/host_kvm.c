// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/cluster/host_kvm.h"

#include <stdlib.h>
#include <string.h>

#include "base/json.h"
#include "hypervisor/manage/cluster/host_records.h"
#include "hypervisor/manage/host/default_engine.h"

bool host_kvm_is_anywhere(void)
{
    static struct nodes nodes;
    struct json_object *answers[NODES_MAX];
    const char *assumed = getenv("LUNVM_ASSUME_KVM");
    if ((assumed != NULL && strcmp(assumed, "1") == 0) || default_engine_host_has_kvm())
        return true;
    CLEANUP_JSON struct json_object *request = json_object_new_object();
    bool is_anywhere = false;
    json_add_text(request, "what", "kvm");
    uint64_t online = host_records_nodes(&nodes);
    host_records_ask_each(&nodes, online & ~(UINT64_C(1) << nodes.own), request, answers);
    for (unsigned i = 0; i < nodes.count; i++) {
        is_anywhere |= json_flag(answers[i], "kvm");
        json_object_put(answers[i]);
    }
    return is_anywhere;
}
