// SPDX-License-Identifier: Apache-2.0
#include "fs/export/export_witness.h"

#include <fcntl.h>
#include <json-c/json.h>

#include "fs/export/export_private.h"
#include "fs/export/export_state.h"
#include "fs/operations/claim_request.h"

struct json_object *export_witness_answer(const struct exports *exports)
{
    struct json_object *answer = json_object_new_object();
    struct json_object *inodes = export_state_list_inodes(exports->run_id);
    const struct export *export;
    if (inodes == NULL)
        return answer;
    LIST_FOREACH (export, &exports->all, link) // someone may have cleaned /run
        json_object_array_add(inodes, json_object_new_uint64(export->options.inode));
    json_object_object_add(answer, "inodes", inodes);
    return answer;
}

bool export_witness_denies(struct json_object *answer, uint64_t inode)
{
    struct json_object *inodes = json_object_object_get(answer, "inodes");
    if (!json_object_is_type(inodes, json_type_array))
        return false;
    for (size_t i = 0; i < json_object_array_length(inodes); i++) {
        if (json_object_get_uint64(json_object_array_get_idx(inodes, i)) == inode)
            return false;
    }
    return true;
}

int export_witness_release(struct exports *exports, uint64_t inode, uint64_t offer)
{
    struct open_file *file;
    int result = operation_open(exports->volume, inode, O_RDONLY, &file);
    if (result != 0)
        return result;
    result = offer != 0 ? operation_cancel_offer(exports->volume, file, offer)
                        : operation_expire_claim(exports->volume, file, true);
    operation_release(exports->volume, file);
    return result < 0 ? result : 0;
}
