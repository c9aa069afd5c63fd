// SPDX-License-Identifier: Apache-2.0
#include "fs/protocol/copying/left_out.h"

#include <limits.h>
#include <string.h>

#include "base/text.h"
#include "fs/protocol/csi_folder.h"
#include "fs/protocol/file_identity.h"
#include "fs/protocol/persistent_id.h"
#include "vhd/host/name.h"

bool left_out_is_hidden_name(const char *name, const char *suffix)
{
    size_t length = strlen(name), suffix_length = strlen(suffix);
    return name[0] == '.' && length > suffix_length + 1 &&
           strcmp(name + length - suffix_length, suffix) == 0;
}

bool left_out_is_reserved(const char *name)
{
    return strcmp(name, TOOL_SNAPSHOTS) == 0 || strcmp(name, TOOL_CLONE_MEMBERS) == 0 ||
           strcmp(name, CSI_FOLDER) == 0 || left_out_is_hidden_name(name, TOOL_CLONE_PARTIAL) ||
           left_out_is_hidden_name(name, TOOL_CLONE_LOCK);
}

bool left_out_is_of_storage_move(const char *name, bool is_beside_vm)
{
    char disk[NAME_MAX + 1];
    if (!left_out_is_hidden_name(name, ".clone-1") && !left_out_is_hidden_name(name, ".clone-2"))
        return false;
    text_copy(disk, strlen(name) - strlen(".clone-1"), name + 1);
    return is_beside_vm || vhd_format_of_name(disk) != VHD_FORMAT_AUTO;
}

bool left_out_is_attribute(const char *name)
{
    return strcmp(name, LEFT_OUT_WRITE_BITS) == 0 || strcmp(name, FILE_IDENTITY_MARK_NAME) == 0 ||
           persistent_id_is_attribute(name);
}
