// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/tool/tool_engine.h"

#include "base/json.h"
#include "hypervisor/engine/engine.h"
#include "hypervisor/vm/vm.h"

void tool_engine_add_lacks(struct json_object *object, const struct vm *vm)
{
    struct json_object *lacks = NULL;
    for (unsigned ability = 0; ability < ENGINE_ABILITIES; ability++) {
        if (engine_can_with_vm(engine_of(&vm->machine), vm, ability, NULL))
            continue;
        if (lacks == NULL)
            lacks = json_add_array(object, "lacks");
        json_append_text(lacks, engine_ability_to_name(ability));
    }
}
